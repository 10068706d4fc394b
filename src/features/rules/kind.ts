// What a rule does with its messages depends on its kind, and kinds.ts lists them. rule.ts subscribes for every kind,
// stops loops, and hands each message to a RuleKind. engine.ts tells a KindManager what concerns all rules of a kind:
// a change of the configuration, and the start and stop of the gateway.

import type { DropCause } from '../../core/base/drops.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import type { Chain } from './chain.ts';
import type { CompiledRule } from './compiler.ts';
import type { RuleCounts } from './counts.ts';
import type { ResultOutbox, ResultOutboxParts } from './outbox.ts';
import type { ResultContent, RuleOutput } from './output.ts';
import type { Provenance } from './repeats.ts';
import type { RuleOptions, RuleSample, RuleStatus, RuleTrial, SilentTopic, TopicAlarm } from './rules.ts';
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

/** What all kinds share. */
export interface KindParts extends ResultOutboxParts {
  readonly outbox: ResultOutbox;
  readonly log: Log;
}

export interface RuleKind {
  /** The memory of its state. */
  readonly bytes: number;
  /** Whether it tells wills, clearings and repeats from live messages (repeats.ts). */
  readonly needsProvenance: boolean;
  /** Whether a message that is refused for lack of room matters to it. */
  readonly hearsRefused?: boolean;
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
  /** Sees the values that are retained when it starts. */
  takeRetained?(message: RuleMessage): void;
  /** The topics that it has reported as silent. */
  silent?(): Iterable<SilentTopic>;
  /** Its raised alarms, and then those that wait. */
  alarms?(): Iterable<TopicAlarm>;
  /** Forgets what it keeps for a topic; false if there is nothing. */
  forget?(topic: string): boolean;
  /** Reads the rows that it has got from a rule which has left the configuration (succession.ts). */
  inherit?(): void;
  /** Sends now what it would send later. */
  release?(): void;
  /** The gateway no longer listens, so the absence of messages means nothing. */
  suspend?(): void;
  /** Called after stop() if the whole gateway stops: stores what is only in memory. */
  save?(): void;
}

/** What can be asked of a rule even while it is switched off. */
export type RuleAlarms = Pick<RuleKind, 'status' | 'silent' | 'alarms'>;

/** Makes the rules of one kind, and keeps what outlasts them. Its lists have the rules of all kinds. */
export interface KindManager {
  /** @param earlier the rule of the same name that it replaces, which has stopped */
  create(context: KindContext, earlier: RuleKind | null): RuleKind;
  /** The alarms that a rule has raised before it was switched off. */
  keptAlarms?(name: string): RuleAlarms;
  /** Dry-runs a rule; nothing is published or kept. */
  trial(rule: CompiledRule, sample: RuleSample, properties: Properties | null): RuleTrial;
  /** Warnings of what a change to these rules would do. */
  forecast?(rules: readonly RuleOptions[]): string[];
  /** Gives the state of renamed rules to their heirs. Called after the old rules stop, before the new ones start. */
  passOn?(rules: readonly RuleOptions[]): void;
  /** Gives up the state of all other rules. Called after the new ones have started. */
  keepOnly?(rules: readonly RuleOptions[]): void;
  /** The receivers are there, so timers may run. Called again after each reload. */
  resume?(): void;
  /** As in RuleKind. */
  suspend?(): void;
  save?(): void;
}
