// Payload validation by topic: size, UTF-8, JSON, JSON Schema. Decides what happens to an invalid message and counts
// the outcomes. Built by gateway/; topics.ts finds the checks for a topic. The size is checked before the content.
// Schemas are compiled by json-schema.ts, which is loaded only when needed.
import { isUtf8 } from 'node:buffer';
import type { ValidationConfig } from '../../../gateway/config/config.ts';
import type { Cell, Metrics } from '../../base/metrics.ts';
import { hasMoreValues, parseJson } from '../../base/text/json.ts';
import { matches } from '../../mqtt/topic.ts';
import type { PayloadChecks, PayloadVerdict } from './policy.ts';

/** Whether a value conforms to a schema. Never throws. */
export type SchemaCheck = (value: unknown, maxValues?: number) => boolean;

export type PayloadRuleOptions = Omit<ValidationConfig, 'enable' | 'schema' | 'source'> & {
  /** Only with content json. */
  readonly schema: SchemaCheck | null;
};

export const PAYLOAD_CHECKS = {
  name: 'tidegate_payload_checks_total',
  text: 'Messages checked by a validation rule, by outcome',
  type: 'counter',
  unit: 'messages',
} as const;

const PASS: PayloadVerdict = { kind: 'pass' };
const REFUSE: PayloadVerdict = { kind: 'refuse' };
const DROP: PayloadVerdict = { kind: 'drop' };
const OUTCOMES = { refuse: 'refused', drop: 'dropped', tag: 'tagged' } as const;

class Rule {
  readonly options: PayloadRuleOptions;
  private readonly passed: Cell;
  private readonly failed: Cell;

  constructor(options: PayloadRuleOptions, metrics: Metrics) {
    this.options = options;
    const cell = (outcome: string): Cell => metrics.cell(PAYLOAD_CHECKS, { check: options.name, outcome });
    this.passed = cell('passed');
    this.failed = cell(OUTCOMES[options.action]);
  }

  passes(payload: Uint8Array): boolean {
    const passes = this.fits(payload);
    (passes ? this.passed : this.failed).value++;
    return passes;
  }

  private fits(payload: Uint8Array): boolean {
    const { content, schema, maxSize, maxValues } = this.options;
    if (maxSize > 0 && payload.length > maxSize) return false;
    if (content === 'any') return true;
    if (!isUtf8(payload)) return false;
    if (content === 'utf8') return true;
    if (hasMoreValues(payload, maxValues)) return false;
    const value = parseJson(Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString(), false);
    return value !== undefined && (schema === null || schema(value, maxValues));
  }
}

class Checks implements PayloadChecks {
  private readonly rules: readonly Rule[];

  constructor(rules: readonly Rule[]) {
    this.rules = rules;
  }

  judge(payload: Uint8Array): PayloadVerdict {
    let tags: (readonly [string, string])[] | null = null;
    for (const rule of this.rules) {
      if (rule.passes(payload)) continue;
      const { action, tag, name } = rule.options;
      if (action === 'refuse') return REFUSE;
      if (action === 'drop') return DROP;
      tags ??= [];
      tags.push([tag, name]);
    }
    return tags === null ? PASS : { kind: 'tag', tags };
  }
}

export class PayloadRules {
  private readonly rules: readonly Rule[];

  constructor(options: readonly PayloadRuleOptions[], metrics: Metrics) {
    this.rules = options.map((one) => new Rule(one, metrics));
  }

  /** The checks of a topic, in the order of the configuration; null = none. O(filters). */
  of(topic: string): PayloadChecks | null {
    const rules = this.rules.filter(({ options }) => options.topics.some((filter) => matches(filter, topic)));
    return rules.length === 0 ? null : new Checks(rules);
  }
}
