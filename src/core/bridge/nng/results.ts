// Where the result of a job is published. A queued job names its `work` rule in its label, so that a change of the
// rules never gives it the topic of another: it follows its rule if that was edited, and keeps it if it was removed.

import { BoundedCache } from '../../base/collections/bounded.ts';
import { parseJson } from '../../base/text/json.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { capturesOf, fillTemplate, parseTemplate, type Template, wildcardCount } from '../../mqtt/template.ts';
import { matches } from '../../mqtt/topic.ts';
import type { Entry } from '../../queue/queue.ts';
import type { WorkOptions } from '../bridge.ts';
import { withoutStamp } from '../stamps.ts';

/** Distinct labels kept parsed. */
const LABELS = 1024;

export type ResultRule = Pick<WorkOptions, 'localTopic' | 'resultTopic' | 'resultQos' | 'resultRetain'>;

/** The last field of a job's label: its rule, the number of rules with that filter, and its place among them. */
type RuleNote = [
  localTopic: string,
  resultTopic: string,
  resultQos: Qos,
  resultRetain: boolean,
  count: number,
  place: number,
];

export class ResultTopic {
  readonly rule: ResultRule;
  private readonly template: Template;

  constructor(rule: ResultRule) {
    this.rule = rule;
    this.template = parseTemplate(rule.resultTopic, wildcardCount(rule.localTopic), ['topic']);
  }

  /** The topic for the result of a job on `topic`; empty if the rule publishes none. */
  of(topic: string): string {
    const { rule, template } = this;
    return template.plain ? rule.resultTopic : fillTemplate(template, topic, '', capturesOf(rule.localTopic, topic));
  }
}

export class ResultTopics {
  private readonly rules: readonly WorkOptions[];
  private readonly byLabel = new BoundedCache<string | null, ResultTopic>(LABELS);

  constructor(rules: readonly WorkOptions[]) {
    this.rules = rules;
  }

  noteOf(rule: WorkOptions): RuleNote {
    const alike = this.withFilter(rule.localTopic);
    return [rule.localTopic, rule.resultTopic, rule.resultQos, rule.resultRetain, alike.length, alike.indexOf(rule)];
  }

  /** null for a job from a release that noted no rule, if none matches it now. */
  of({ label: stamped, tag, message }: Entry): ResultTopic | null {
    const label = withoutStamp(stamped);
    const known = this.byLabel.get(label);
    if (known !== undefined) return known;
    const fields = parseJson(label ?? '');
    const note: unknown = Array.isArray(fields) ? fields.at(-1) : null;
    if (!Array.isArray(note)) {
      const fitting = this.rules.filter(({ localTopic }) => matches(localTopic, message.topic));
      const rule = fitting.includes(this.rules[tag]) ? this.rules[tag] : fitting.at(0);
      return rule === undefined ? null : new ResultTopic(rule);
    }
    const [localTopic, resultTopic, resultQos, resultRetain, count, place] = note as RuleNote;
    const alike = this.withFilter(localTopic);
    const now =
      alike.find((rule) => rule.resultTopic === resultTopic) ?? (alike.length === count ? alike[place] : null);
    const found = new ResultTopic(now ?? { localTopic, resultTopic, resultQos, resultRetain });
    this.byLabel.set(label, found);
    return found;
  }

  private withFilter(topicFilter: string): WorkOptions[] {
    return this.rules.filter(({ localTopic }) => localTopic === topicFilter);
  }
}
