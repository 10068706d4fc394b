// Sends a rule's results to a topic and to its other targets. A QoS 1 or 2 publisher is acknowledged only once the
// results are accepted too.
//
// A result is treated as if the device had published it. If its receiver would refuse it, the rule refuses the input
// before that has gone anywhere. Once the input is let in, a result is *promised* if it would be refused after all,
// because the input or an earlier result has taken the last room. A queue then takes it beyond its share.
// If the input cannot come again, nothing is refused or promised: a receiver without room drops its own copy.

import type { DropCause } from '../../core/base/drops.ts';
import type { Flushable, Turn } from '../../core/base/flow/turn.ts';
import { type ChosenTarget, targetsOf } from '../../core/base/receivers.ts';
import type { MessageTimes } from '../../core/broker/broker.ts';
import { type ArrivalTime, UNKNOWN_TIME } from '../../core/mqtt/arrival-time.ts';
import { type Hold, type Origin, Publication, type Trail, UNHURRIED } from '../../core/mqtt/message.ts';
import { failureLabel } from '../../core/mqtt/outcome.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import { ownTime } from '../../core/mqtt/time-property.ts';
import type { Chain, Chains } from './chain.ts';
import type { RuleCounts } from './counts.ts';
import { type ItemTally, topicIn } from './items.ts';
import type { Changes } from './pace.ts';
import type { Provenance, Provenances } from './repeats.ts';
import type { RuleOptions, RuleOutlet, RuleTargets } from './rules.ts';

export interface OutputParts {
  readonly turn: Turn;
  readonly targets: RuleTargets;
  readonly chains: Chains;
  readonly provenances: Provenances;
  readonly times: MessageTimes;
}

export interface ResultContent {
  /** What `changed` remembers it by: the topic of the message it was made from, or an item's stateOf(). */
  readonly state: string;
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly properties: Properties | null;
  /** It stands for a message that could not be read, and so counts as an error. */
  readonly isDeadLetter?: true;
}

/** What all results of one message have in common. */
export interface ResultSource {
  /** The chain that publishes them. */
  readonly chain: Chain;
  readonly qos: Qos;
  readonly provenance: Provenance;
  /** The time of their message, if that has not just come. */
  readonly arrived?: ArrivalTime | null;
  /** As in Publication. What later rules make of a sample is none. */
  readonly isSample?: boolean;
}

/** What a result needs of the message that it was made from. */
type Cause = Pick<Publication, 'origin' | 'qos' | 'expiresAt' | 'promised' | 'unrepeatable'>;

/** A result to publish at the end of the turn, with the publisher's hold. */
interface Pending extends ResultContent, Cause {
  readonly source: ResultSource;
  readonly tally: ItemTally | null;
  readonly hold: Hold | null;
  /** As in Provenances. */
  readonly publisher: Origin;
}

export const NOBODY: Origin = { kind: 'bridge', clientId: '', username: null, bridge: null };
const NO_CAUSE: Cause = { origin: NOBODY, qos: 0, expiresAt: 0, promised: false, unrepeatable: true };

/** The QoS of a stored result. A row of QoS 2 waits for its commit, so that no crash gives it a second job id. */
export function resultQos({ qos, toTable }: RuleOptions): Qos {
  return qos ?? (toTable === '' ? 1 : 2);
}

/** The time that a message has brought along; null if it has just come, or has waited somewhere for an unknown time. */
export function broughtTime(input: Publication | null): ArrivalTime | null {
  if (input === null) return null;
  const time = ownTime(input);
  return (time === input.arrived && input.isStamped) || time?.boot === UNKNOWN_TIME.boot ? null : time;
}

export class RuleOutput implements Flushable {
  dirty = false;
  /** Whether the results go to a topic. */
  readonly publishes: boolean;
  /** What `changed` remembers. A result that does not reach its target is forgotten there. */
  readonly changes: Changes | null;
  readonly options: RuleOutlet;
  readonly counts: RuleCounts;
  private readonly parts: OutputParts;
  private readonly chosen: readonly ChosenTarget[];
  /** Results are published at the end of the turn, so that they never overtake their input message. */
  private pending: Pending[] = [];
  /** Reused for each result that goes to `chosen`. */
  private readonly output: Publication;
  /** See beginItems(). */
  private itemsArrived: ArrivalTime | null = null;

  constructor(options: RuleOutlet, parts: OutputParts, counts: RuleCounts, changes: Changes | null) {
    this.options = options;
    this.parts = parts;
    this.counts = counts;
    this.changes = changes;
    this.chosen = targetsOf(options);
    this.publishes = options.to !== '' && this.chosen.every(({ kind }) => kind.takesCopies);
    this.output = new Publication({ kind: 'api', clientId: `rule:${options.name}`, username: null, bridge: null });
  }

  /** Why this result would be refused; null if it would not. Counts and changes nothing. */
  refusal({ topic, payload, properties }: ResultContent, chain: Chain, qos: Qos): DropCause | null {
    for (const target of qos > 0 ? this.chosen : []) {
      const refusal = this.parts.targets.find(target)?.refusal();
      if (refusal) return refusal;
    }
    return (this.publishes && chain.client.refusal?.(topic, payload, qos, this.options.retain, properties)) || null;
  }

  /** As in RuleTarget. A rule with a table has no other target. */
  get tags(): readonly string[] | null {
    return this.options.toTable === '' ? null : (this.parts.targets.find(this.chosen[0])?.tags ?? null);
  }

  /** Gives all results until endItems() one time, so that a query can tell which rows belong together. */
  beginItems(): void {
    if (!this.publishes) this.itemsArrived = this.parts.times.now();
  }

  endItems(): void {
    this.itemsArrived = null;
  }

  /** The acknowledgement of `input` then waits until the result is safe. */
  send(result: ResultContent, source: ResultSource, input: Publication | null): void {
    const delayMs = input !== null && input.qos > 0 ? input.delayMs : UNHURRIED;
    if (input?.trail) this.note(input.trail, result.topic);
    if (this.publishes) this.defer(result, source, input);
    else if (this.offer(result, source, input ?? NO_CAUSE, delayMs, source.arrived ?? this.arrivalOf(input))) {
      if (result.isDeadLetter) this.counts.count('error');
      else this.counts.passed.value++;
      const { held, stored } = this.output;
      // The publisher waits for a queue's commit or for room in it, as it does without a rule.
      if (input !== null && stored) input.stored = true;
      if (input !== null && input.qos > 0 && held !== null && (held.open || held.outcome >= 0x80))
        input.hold().follow(held);
    }
  }

  /**
   * Sends a result whose messages were answered earlier.
   * @param isOwed they were acknowledged, so a receiver that would refuse the result must take it all the same
   */
  sendLater(result: ResultContent, source: ResultSource, isOwed: boolean): void {
    const cause = new Publication(NOBODY);
    cause.qos = isOwed ? 1 : 0;
    cause.unrepeatable = !isOwed;
    cause.delayMs = UNHURRIED;
    this.send(result, source, cause);
  }

  /** Whether the results stay on their topics as retained values. */
  get retains(): boolean {
    return this.publishes && this.options.retain;
  }

  /** Removes the retained result on this topic, after all pending ones. */
  clearRetained({ client }: Chain, topic: string, qos: Qos): void {
    this.flush();
    client.publish(topic, new Uint8Array(0), 0, 0, qos, true, null, 0, true);
  }

  /** Publishes what is pending: after an input that it follows, and otherwise at the end of the turn. */
  flush(): void {
    const { pending } = this;
    this.pending = [];
    const { chains } = this.parts;
    for (const one of pending) {
      if (one.tally === chains.tally) this.publish(one);
      else chains.within(one.tally, this.publish.bind(this, one));
    }
  }

  private note(trail: Trail, topic: string): void {
    for (const { kind, party } of this.chosen) trail.note(kind.isNamed ? `to ${party}` : `to the ${party}`);
    if (!this.publishes) return;
    trail.note(`to ${topic}`);
    trail.leadsTo(topic);
  }

  private defer(result: ResultContent, source: ResultSource, input: Publication | null): void {
    const { state, topic, properties } = result;
    const { origin, qos, expiresAt, promised, unrepeatable } = input ?? NO_CAUSE;
    const { tally } = this.parts.chains;
    const hold = input !== null && qos > 0 ? input.hold() : null;
    hold?.add();
    // Copy: the input and the `set` buffer are reused before the turn ends.
    const payload = new Uint8Array(result.payload);
    if (input !== null && (hold !== null || tally !== null)) this.follow(input);
    this.pending.push({
      state,
      topic,
      payload,
      properties,
      origin,
      qos,
      expiresAt,
      promised,
      unrepeatable,
      source,
      tally,
      hold,
      publisher: this.parts.provenances.publisher ?? origin,
    });
    this.parts.turn.touch(this);
  }

  /**
   * Has the results published right after their input. Items need that at QoS 0 too, so that the work of later rules
   * counts towards their publisher's slice. Admission does not see a run of QoS 0, so the next input takes its place.
   */
  private follow(publication: Publication): void {
    if (publication.derivers?.includes(this)) return;
    if (publication.qos === 0) this.flush();
    (publication.derivers ??= []).push(this);
  }

  private publish(result: Pending): void {
    const { state, topic, payload, properties, hold, source } = result;
    const { qos, chain, arrived = null } = source;
    const { retain } = this.options;
    const { targets, provenances } = this.parts;
    const delayMs = hold?.delayMs ?? UNHURRIED;
    const isAwaited = hold !== null && qos > 0 && !result.unrepeatable;
    // Only where a refusal is due: a promise would also bypass a spool that makes its publishers wait.
    const promised =
      result.promised ||
      (isAwaited && targets.mayRefuse() && Boolean(chain.client.refusal?.(topic, payload, qos, retain, properties)));
    const { current: outer, publisher: outerPublisher } = provenances;
    provenances.publisher = result.publisher;
    provenances.current = source.provenance;
    const outcome = chain.client.publish(
      topic,
      payload,
      0,
      payload.length,
      qos,
      retain,
      properties,
      delayMs,
      promised,
      arrived,
      !isAwaited,
      source.isSample,
    );
    provenances.current = outer;
    provenances.publisher = outerPublisher;
    // A result that fails a check reaches nobody. One that only finds no room may still be of use as a copy.
    if (this.chosen.length > 0 && outcome.kind !== 'rejected' && this.offer(result, source, result, delayMs, arrived)) {
      if (this.output.stored && hold !== null) targets.barrier(this.output.hold());
      if (this.output.held !== null) hold?.follow(this.output.held);
    }
    if (outcome.kind !== 'accepted') {
      // Admission has reported it. The same value must pass `changed` again.
      this.changes?.forget(state);
      this.counts.count(failureLabel(outcome));
    } else {
      this.counts.passed.value++;
      const waits = qos > 0 ? outcome.hold : null;
      this.forgetIfRefused(state, waits);
      if (waits !== null) hold?.follow(waits);
    }
    hold?.done(isAwaited && outcome.kind === 'later' ? outcome.reasonCode : 0);
  }

  /** Gives the result to `chosen`; `output` then says what to wait for. False if its main target is missing. */
  private offer(
    result: ResultContent,
    { qos, isSample = false }: ResultSource,
    cause: Cause,
    delayMs: number,
    arrived: ArrivalTime | null,
  ): boolean {
    const { output } = this;
    output.reset();
    output.topic = result.topic;
    output.qos = qos;
    output.retain = this.options.retain;
    output.properties = result.properties;
    output.arrived = arrived;
    output.expiresAt = cause.expiresAt;
    output.unrepeatable = cause.unrepeatable;
    output.isSample = isSample;
    output.delayMs = delayMs;
    output.buffer = result.payload;
    output.payloadStart = 0;
    output.payloadEnd = result.payload.length;
    for (const one of this.chosen) {
      const target = this.parts.targets.find(one);
      if (target !== undefined) {
        output.promised =
          cause.promised || (cause.qos > 0 && qos > 0 && !cause.unrepeatable && target.refusal() !== null);
        target.take(output, arrived);
        continue;
      }
      this.counts.drop(one.kind.missing, topicIn(result.state), cause.origin);
      if (one.kind.takesCopies) continue;
      this.changes?.forget(result.state);
      return false;
    }
    this.forgetIfRefused(result.state, output.held);
    return true;
  }

  /** A message that has waited somewhere for an unknown time counts as new. */
  private arrivalOf(input: Publication | null): ArrivalTime | null {
    const arrived = input?.arrived ?? UNKNOWN_TIME;
    return arrived.boot === UNKNOWN_TIME.boot ? this.itemsArrived : arrived;
  }

  private forgetIfRefused(state: string, hold: Hold | null): void {
    const { changes } = this;
    if (changes === null) return;
    hold?.whenDone((reasonCode) => {
      if (reasonCode >= 0x80) changes.forget(state);
    });
  }
}
