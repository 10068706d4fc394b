// What a rule does with its messages depends on its kind: forwarder.ts passes them on, alarms.ts reports their
// absence, and windows/ sums them up. rule.ts subscribes for every kind, stops loops, and hands each message over
// through this interface.

import type { DropCause } from '../../base/drops.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { Chain } from './chain.ts';
import type { CompiledRule } from './compiler.ts';
import type { RuleCounts } from './counts.ts';
import type { ResultContent, RuleOutput } from './output.ts';
import type { Provenance } from './repeats.ts';
import type { RuleStatus } from './rules.ts';
import type { SplitInput } from './split.ts';

export interface RuleMessage extends SplitInput {
  /** The rules that it has passed, and this one. */
  readonly chain: Chain;
  readonly provenance: Provenance;
}

/** What every kind gets from its rule. */
export interface KindContext {
  readonly rule: CompiledRule;
  readonly counts: RuleCounts;
  readonly output: RuleOutput;
}

export interface RuleKind {
  /** The memory of its state. */
  readonly bytes: number;
  /** Whether it tells wills, clearings and repeats from live messages (repeats.ts). */
  readonly needsProvenance: boolean;
  start(): void;
  stop(): void;
  /** @param publication what the publisher's acknowledgement waits for; null if a bridge has brought a frame */
  take(message: RuleMessage, publication: Publication | null): void;
  /** Why the message has to be refused before anybody gets it; null if there is no need. Changes nothing. */
  refusal(message: RuleMessage): DropCause | null;
  /** Sees a message that was refused for lack of room. Returns the results that it would have published. */
  takeRefused(message: RuleMessage): ResultContent[];
  /** What only this kind adds to the status of its rule. */
  status(): Partial<RuleStatus>;
}
