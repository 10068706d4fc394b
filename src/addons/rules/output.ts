// Sends a rule's results to its targets: a topic, an NNG bridge, the webhook or a table. A QoS 1 or 2 publisher is
// acknowledged only once the results are accepted too.
//
// A result is treated as if the device had published it. If its receiver would refuse it, rule.ts refuses the input
// before that has gone anywhere. Once the input is let in, a result is *promised* if it would be refused after all,
// because the input or an earlier result has taken the last room. A queue then takes it beyond its share.

import type { DropCause } from '../../base/drops.ts';
import type { Flushable, Turn } from '../../base/flow/turn.ts';
import type { MessageTimes } from '../../broker/broker.ts';
import { type ArrivalTime, UNKNOWN_TIME } from '../../mqtt/arrival-time.ts';
import { type Hold, type Origin, Publication, type Taker, type Trail, UNHURRIED } from '../../mqtt/message.ts';
import { failureLabel } from '../../mqtt/outcome.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { Chain, Chains } from './chain.ts';
import type { RuleCounts } from './counts.ts';
import { type ItemTally, topicIn } from './items.ts';
import type { Changes } from './pace.ts';
import type { Provenance, Provenances } from './repeats.ts';
import type { RuleOptions } from './rules.ts';

/** Sources and targets other than the broker. */
export interface RuleTargets {
  /** Sends through the named NNG bridge, which may hold the publication; false if no such sending bridge exists. */
  nng(name: string, output: Publication): boolean;
  /** Sends to the webhook; false if there is none. */
  webhook(output: Publication): boolean;
  /** Queues a row (formats/row.ts) for the named table, which copies it; false if there is no such table. */
  table(name: string, output: Publication): boolean;
  /** Why the named NNG bridge, the webhook or the named table would refuse a message of QoS 1 or 2. */
  refusal(nng: string, webhook: boolean, table: string): DropCause | null;
  /** False while the store has so much room that no receiver needs to be asked. */
  mayRefuse(): boolean;
  /** Makes `hold` wait until what has just been queued is stored. */
  barrier(hold: Hold): void;
  /** Calls `taker` for each message that an NNG bridge receives; returns a function that removes it. */
  tap(name: string, taker: Taker): () => void;
}

export interface OutputParts {
  readonly turn: Turn;
  readonly targets: RuleTargets;
  readonly chains: Chains;
  readonly provenances: Provenances;
  readonly times: Pick<MessageTimes, 'now'>;
}

/** A deferred message and the chain that publishes it. */
export interface KeptResult {
  /** What `changed` remembers it by: the topic of the message it was made from, or an item's stateOf(). */
  readonly from: string;
  readonly chain: Chain;
  readonly tally: ItemTally | null;
  readonly provenance: Provenance;
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly properties: Properties | null;
}

/** Output to publish at the end of the turn, with the publisher's hold. */
interface Pending extends KeptResult {
  readonly hold: Hold | null;
  /** Those of the message that it was made from. */
  readonly origin: Origin;
  readonly expiresAt: number;
  readonly promised: boolean;
}

export const NOBODY: Origin = { kind: 'bridge', clientId: '', username: null, bridge: null };

export class RuleOutput implements Flushable {
  dirty = false;
  /** That of the message whose results are being sent. */
  provenance: Provenance = null;
  private readonly options: RuleOptions;
  private readonly parts: OutputParts;
  private readonly counts: RuleCounts;
  private readonly changes: Changes | null;
  /** Output is published at the end of the turn, so that it never overtakes its input message. */
  private pending: Pending[] = [];
  /** Reused for output to a bridge, the webhook or a table. */
  private readonly output: Publication;
  /** See beginItems(). */
  private itemsArrived: ArrivalTime | null = null;

  constructor(options: RuleOptions, parts: OutputParts, counts: RuleCounts, changes: Changes | null) {
    this.options = options;
    this.parts = parts;
    this.counts = counts;
    this.changes = changes;
    this.output = new Publication({ kind: 'api', clientId: `rule:${options.name}`, username: null, bridge: null });
  }

  /** Why this result would be refused; null if it would not. Counts and changes nothing. */
  refusal(chain: Chain, result: Pick<KeptResult, 'topic' | 'payload' | 'properties'>, qos: Qos): DropCause | null {
    const { toNng, toWebhook, toTable, to, retain } = this.options;
    const refusal = qos > 0 ? this.parts.targets.refusal(toNng, toWebhook, toTable) : null;
    if (refusal !== null || toNng !== '' || toTable !== '' || (toWebhook && to === '')) return refusal;
    return chain.client.refusal?.(result.topic, result.payload, qos, retain, result.properties) ?? null;
  }

  /** Gives all rows until endItems() one time, so that a query can tell which values belong together. */
  beginItems(): void {
    if (this.options.toTable !== '') this.itemsArrived = this.parts.times.now();
  }

  endItems(): void {
    this.itemsArrived = null;
  }

  note(trail: Trail, topic: string): void {
    const { toNng, toWebhook, toTable, to } = this.options;
    if (toWebhook) trail.note('to the webhook');
    if (toTable !== '') trail.note(`to table:${toTable}`);
    else if (toNng !== '') trail.note(`to nng:${toNng}`);
    else if (to !== '' || !toWebhook) {
      trail.note(`to ${topic}`);
      trail.leadsTo(topic);
    }
  }

  /** The payload is bytes[start, end). The acknowledgement of `publication` then waits until the result is safe. */
  send(
    from: string,
    chain: Chain,
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    properties: Properties | null,
    publication: Publication | null,
  ): void {
    const { toNng, toWebhook, toTable, to } = this.options;
    const expiresAt = publication?.expiresAt ?? 0;
    if (toNng !== '' || toTable !== '' || (toWebhook && to === '')) {
      this.fillOutput(topic, bytes, start, end, qos, properties, expiresAt);
      if (this.sendElsewhere(from, publication)) this.counts.passed.value++;
      return;
    }
    const hold = publication !== null && publication.qos > 0 ? publication.hold() : null;
    hold?.add();
    // Copy: the input and the `set` buffer are reused before the turn ends.
    const payload = Uint8Array.from(bytes.subarray(start, end));
    const origin = publication?.origin ?? NOBODY;
    const promised = publication?.promised === true;
    const { tally } = this.parts.chains;
    if (publication !== null && (hold !== null || tally !== null)) this.follow(publication);
    this.pending.push({
      from,
      chain,
      tally,
      provenance: this.provenance,
      topic,
      payload,
      qos,
      properties,
      hold,
      expiresAt,
      origin,
      promised,
    });
    this.parts.turn.touch(this);
  }

  /** Whether the results stay on their topics as retained values. */
  get retains(): boolean {
    const { retain, to, toNng, toTable } = this.options;
    return retain && to !== '' && toNng === '' && toTable === '';
  }

  /** Removes the retained result on this topic, after all pending ones. */
  clearRetained({ client }: Chain, topic: string, qos: Qos): void {
    this.flush();
    client.publish(topic, new Uint8Array(0), 0, 0, qos, true, null, 0, true);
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

  private publish(result: Pending): void {
    const { from, chain, topic, payload, qos, properties, hold } = result;
    const { retain } = this.options;
    const { targets, provenances } = this.parts;
    const { client } = chain;
    const delayMs = hold?.delayMs ?? UNHURRIED;
    const isAwaited = hold !== null && qos > 0;
    // Only where a refusal is due: a promise would also bypass a spool that makes its publishers wait.
    const promised =
      result.promised ||
      (isAwaited && targets.mayRefuse() && Boolean(client.refusal?.(topic, payload, qos, retain, properties)));
    const outer = provenances.current;
    provenances.current = result.provenance;
    const outcome = client.publish(topic, payload, 0, payload.length, qos, retain, properties, delayMs, promised);
    provenances.current = outer;
    // A result that fails a check reaches nobody. One that only finds no room may still be of use to the webhook.
    if (this.options.toWebhook && outcome.kind !== 'rejected') this.copyToWebhook(result, delayMs);
    if (outcome.kind !== 'accepted') {
      this.lose(from, failureLabel(outcome));
      hold?.done(isAwaited && outcome.kind === 'later' ? outcome.reasonCode : 0);
      return;
    }
    this.counts.passed.value++;
    const waits = qos > 0 ? outcome.hold : null;
    this.forgetIfRefused(from, waits);
    if (waits !== null) hold?.follow(waits);
    hold?.done();
  }

  private copyToWebhook(result: Pending, delayMs: number): void {
    const { from, origin, topic, payload, qos, properties, hold, expiresAt } = result;
    const { output } = this;
    const { targets } = this.parts;
    this.fillOutput(topic, payload, 0, payload.length, qos, properties, expiresAt);
    output.delayMs = delayMs;
    output.promised = result.promised || (hold !== null && targets.refusal('', true, '') !== null);
    if (!targets.webhook(output)) this.counts.drop('no-webhook', topicIn(from), origin);
    if (output.stored && hold !== null) targets.barrier(output.hold());
    const waits = output.held;
    this.forgetIfRefused(from, waits);
    if (waits !== null) hold?.follow(waits);
  }

  private fillOutput(
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    qos: Qos,
    properties: Properties | null,
    expiresAt: number,
  ): void {
    const { output } = this;
    output.reset();
    output.topic = topic;
    output.qos = qos;
    output.retain = this.options.retain;
    output.properties = properties;
    output.expiresAt = expiresAt;
    output.buffer = bytes;
    output.payloadStart = start;
    output.payloadEnd = end;
  }

  /** Sends `output` to the table, or to the bridge and the webhook; false if the table or bridge is missing. */
  private sendElsewhere(from: string, publication: Publication | null): boolean {
    const { toNng, toWebhook, toTable } = this.options;
    const { output } = this;
    const { targets } = this.parts;
    const isAwaited = publication !== null && publication.qos > 0 && output.qos > 0;
    const promise = (nng: string, webhook: boolean, table: string): void => {
      output.promised = publication?.promised === true || (isAwaited && targets.refusal(nng, webhook, table) !== null);
    };
    promise('', toWebhook, toTable);
    if (toWebhook && !targets.webhook(output))
      this.counts.drop('no-webhook', topicIn(from), publication?.origin ?? NOBODY);
    if (toTable !== '') {
      output.arrived = this.arrivalOf(publication);
      if (!targets.table(toTable, output)) return this.miss('no-table', from, publication);
    }
    promise(toNng, false, '');
    if (toNng !== '' && !targets.nng(toNng, output)) return this.miss('no-bridge', from, publication);
    // The publisher waits for a queue's commit or for room in it, as it does without a rule.
    if (publication !== null && output.stored) publication.stored = true;
    this.forgetIfRefused(from, output.held);
    this.waitFor(output.held, publication);
    return true;
  }

  /** A message that has waited somewhere for an unknown time counts as new. */
  private arrivalOf(input: Publication | null): ArrivalTime | null {
    const arrived = input?.arrived ?? UNKNOWN_TIME;
    return arrived.boot === UNKNOWN_TIME.boot ? this.itemsArrived : arrived;
  }

  private miss(reason: 'no-bridge' | 'no-table', from: string, publication: Publication | null): false {
    this.changes?.forget(from);
    this.counts.drop(reason, topicIn(from), publication?.origin ?? NOBODY);
    return false;
  }

  private waitFor(hold: Hold | null, publication: Publication | null): void {
    if (hold === null || publication === null || publication.qos === 0) return;
    if (!hold.open && hold.outcome < 0x80) return;
    publication.hold().follow(hold);
  }

  /** Counts a result that admission has refused and reported. The same value must pass `changed` again. */
  private lose(from: string, reason: string): void {
    this.changes?.forget(from);
    this.counts.count(reason);
  }

  private forgetIfRefused(from: string, hold: Hold | null): void {
    const { changes } = this;
    if (changes === null) return;
    hold?.whenDone((reasonCode) => {
      if (reasonCode >= 0x80) changes.forget(from);
    });
  }
}
