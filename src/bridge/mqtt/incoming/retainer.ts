// Keeps the local copies of a remote's retained values. Source: docs/concepts/mqtt-bridges.md, "Retained values".
//
// Only what came with RETAIN is retained. If the remote may have stripped the flag from a message, the bridge asks it
// again, and the answer updates the copy without reaching a subscriber. values.ts says what each message is, and
// refetches.ts when to ask.
import type { Clock } from '../../../base/clock.ts';
import type { LocalClient } from '../../../broker/broker.ts';
import { type ArrivalTime, FETCHED_TIME, UNKNOWN_TIME } from '../../../mqtt/arrival-time.ts';
import type { Message, Publication } from '../../../mqtt/message.ts';
import { accepted, type PublishOutcome } from '../../../mqtt/outcome.ts';
import type { Properties } from '../../../mqtt/property.ts';
import type { Traced } from '../../trace.ts';
import type { Terms } from '../line/terms.ts';
import type { MqttSubscription } from '../options.ts';
import { Refetches } from './refetches.ts';
import { isHeld, RemoteValues, type ValueKind, type ValueRoute } from './values.ts';

const NOTHING = new Uint8Array(0);
const UNCHANGED = accepted(false, null);
const TIMES: Readonly<Partial<Record<ValueKind, ArrivalTime>>> = { fetched: FETCHED_TIME, old: UNKNOWN_TIME };

/** What a rule, or a filter of `transparent`, asks of retained messages. */
export type RetainOptions = Pick<MqttSubscription, 'retain' | 'retainAsPublished' | 'retainHandling'> & {
  readonly remoteTopic?: string;
};

/** A message of the remote, as it is to be published. */
export interface LocalForm {
  readonly topic: string;
  readonly payload: Pick<Traced, 'bytes' | 'start' | 'end'>;
  readonly properties: Properties | null;
}

export class Retainer {
  readonly values: RemoteValues;
  private readonly refetches: Refetches;
  /** As in Origin.bridge. */
  private readonly source: string;
  /** Whether a value that was set here is still on its way to the remote. */
  private readonly isOwed: (localTopic: string) => boolean;
  /** A topic with a value has got a message without RETAIN. Only MQTT 5 surely tells that from an update. */
  private readonly onMixed: () => void;

  constructor(clock: Clock, source: string, isOwed: (localTopic: string) => boolean, onMixed: () => void) {
    this.onMixed = onMixed;
    this.values = new RemoteValues(clock);
    this.refetches = new Refetches(clock.mono());
    this.source = source;
    this.isOwed = isOwed;
  }

  detach(): void {
    for (const filter of this.values.detach()) this.refetches.want(filter, true);
  }

  /** Call periodically while connected. Returns the filters and topics for which the bridge is to subscribe again. */
  tick(client: LocalClient, nowMs: number, mayAsk: boolean): string[] {
    for (const { localTopic, held } of this.values.tick(nowMs))
      if (held !== null && client.retainedAt?.(localTopic) === held) client.retain?.(localTopic, NOTHING, 0, null);
    return mayAsk && this.values.isComplete ? this.refetches.due(nowMs) : [];
  }

  /** Publishes a message. Returns null if it is a value that subscribers do not get. */
  publish(
    client: LocalClient,
    from: Publication,
    to: LocalForm,
    asked: RetainOptions,
    terms: Terms,
  ): PublishOutcome | null {
    const retainFlag = terms.retainFlag === 'exact' && !asked.retainAsPublished ? 'stripped' : terms.retainFlag;
    const fetchesNothing = asked.retainHandling === 2 && terms.carriesProperties;
    if (!from.retain) {
      const outcome = deliver(client, from, to, asked, null);
      if (outcome.kind !== 'accepted' || asked.retain !== null || fetchesNothing) return outcome;
      if (retainFlag !== 'exact' || this.values.hasStrippedLeft)
        this.doubt(client, from, to.topic, asked, retainFlag === 'stripped');
      else if (this.values.hasValue(from.topic)) this.onMixed();
      return outcome;
    }
    const route: ValueRoute = { filter: asked.remoteTopic ?? null, localTopic: to.topic, retainFlag, fetchesNothing };
    const held = client.retainedAt?.(to.topic) ?? null;
    const kind = this.values.kindOf(from, route, held);
    const isReplaced = this.isOwed(to.topic) || this.values.isCleared(from.topic);
    const isOutdated = (kind === 'fetched' || kind === 'known') && !this.isCopy(held) && isReplaced;
    const isQuiet = kind === 'known' || isOutdated;
    let outcome: PublishOutcome = UNCHANGED;
    if (!isQuiet) outcome = deliver(client, from, to, asked, TIMES[kind] ?? null);
    else if (!isOutdated && asked.retain === null) outcome = this.update(client, from, to, held);
    if (outcome.kind !== 'accepted') return outcome;
    if (kind === 'known')
      this.refetches.answered(from.topic.length + from.payload().length, !this.values.hasValue(from.topic));
    this.values.taken(from, route, kind, held);
    return isQuiet ? null : outcome;
  }

  private isCopy(held: Message | null): boolean {
    return held?.origin.bridge === this.source;
  }

  /** A value that was set here gives way only if a later message of the remote may have replaced it. */
  private update(client: LocalClient, from: Publication, to: LocalForm, held: Message | null): PublishOutcome {
    const { bytes, start, end } = to.payload;
    const isOwn = held !== null && !this.isCopy(held) && !this.values.isDoubted(from.topic, held);
    if (isOwn || isHeld(from, held)) return UNCHANGED;
    return client.retain?.(to.topic, bytes.subarray(start, end), from.qos, to.properties) ?? UNCHANGED;
  }

  /**
   * A message has come without RETAIN, which the remote may have stripped. If the remote may also keep the flag, a
   * topic without a value causes no question: its first live value could not be told from an answer.
   */
  private doubt(
    client: LocalClient,
    from: Publication,
    topic: string,
    asked: RetainOptions,
    isStripped: boolean,
  ): void {
    const held = client.retainedAt?.(topic) ?? null;
    const hasValue = held !== null || this.values.hasValue(from.topic);
    if (hasValue) this.values.doubted(from, topic, held);
    if (hasValue || !isStripped || this.values.isChangeNear) this.values.seen(from);
    if (hasValue || isStripped) this.refetches.want(asked.remoteTopic ?? from.topic, hasValue);
  }
}

function deliver(
  client: LocalClient,
  { qos, retain, delayMs }: Publication,
  { topic, payload: { bytes, start, end }, properties }: LocalForm,
  asked: RetainOptions,
  arrived: ArrivalTime | null,
): PublishOutcome {
  return client.publish(topic, bytes, start, end, qos, asked.retain ?? retain, properties, delayMs, false, arrived);
}
