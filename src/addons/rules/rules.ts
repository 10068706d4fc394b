// SEAM of rules/: rules that filter, change and route messages inside the gateway. Built by gateway/ when rules are
// configured.
//   expression.ts  CEL: compiled once, bounded          compiler.ts  options of a rule -> what runs, with every problem
//   transform.ts   one message through one rule, pure: running and trying are the same
//   rule.ts        one rule that runs                    engine.ts    all of them: checked, applied, tried
//   pace.ts        on change only, at most every N s     chain.ts     the rules a message has been through: no loops
//   output.ts      results to their targets              counts.ts    what is counted
//   split.ts       `each`: one result for each item      alarms.ts    `silent_for`: reports instead of results

import type { RuleConfig } from '../../config/config.ts';
import type { Qos } from '../../mqtt/packet.ts';

/** One rule; the configuration's RuleConfig is compatible. */
export type RuleOptions = Omit<RuleConfig, 'places' | 'source'>;

/** A rule's statistics since its creation. */
export interface RuleStatus {
  readonly name: string;
  readonly enabled: boolean;
  readonly from: readonly string[];
  readonly to: string;
  readonly matched: number;
  readonly passed: number;
  readonly dropped: Readonly<Record<string, number>>;
  /** Columns that were left NULL by a failure; only for a rule with a table or with `silent_for`. */
  readonly failedColumns?: number;
  readonly lastError: { readonly atMs: number; readonly topic: string; readonly text: string } | null;
  /** Only with `silent_for`: the topics that it watches, and how many of them are silent. */
  readonly watched?: number;
  readonly silent?: number;
}

/** A topic that a rule has reported as silent. */
export interface SilentTopic {
  readonly topic: string;
  /** The wall-clock time of its last message; null if it is unknown. */
  readonly lastMs: number | null;
}

/** A sample message for testing a rule. */
export interface RuleSample {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly clientId: string;
  readonly username: string | null;
}

/** A rule's output for a sample, or the reason there is none. */
export type RuleTrial = OneTrial & {
  /** With `each`: the outcomes of the items. The trial itself is that of the first that passes, or else the first. */
  readonly items?: readonly (OneTrial & { readonly key: string })[];
  /** With `silent_for`: the sample is a sign of life, and the result is the alarm that follows if no other comes. */
  readonly afterMs?: number;
};

export type OneTrial =
  | {
      readonly outcome: 'passed';
      readonly topic: string;
      readonly payload: Uint8Array;
      readonly qos: Qos;
      readonly retain: boolean;
      /** The table of which the payload is a row, and why a column of it is NULL. */
      readonly table?: string;
      readonly reason?: string;
    }
  | { readonly outcome: 'filtered' | 'error'; readonly reason: string };

/** Decodes topic-specific payload formats (Sparkplug B), for rules with `payload = auto`. */
export interface PayloadDecoder {
  /** Returns undefined for other topics. Throws if the payload cannot be decoded. */
  values(topic: string, payload: Uint8Array): object | undefined;
}
