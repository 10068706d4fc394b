// Keeps the local copies of a remote's retained values. Source: docs/reference/mqtt-bridges.md, "Retained values".
//
// A message that comes with RETAIN is retained. Before MQTT 5, a remote may strip that flag from a live message, and
// nothing tells whether it had one. So on a topic that has had a value, a message without the flag
//  - updates the value if the remote strips the flag (line/terms.ts);
//  - removes the copy if that is unknown, since no value is better than a wrong one;
//  - clears the value in both cases if it is empty.
// A rule's `retain` overrides all of this. But nothing replaces a newer value of the gateway (outgoing/own-values.ts).

import type { Traced } from '../../../core/bridge/trace.ts';
import type { LocalClient } from '../../../core/broker/broker.ts';
import { type ArrivalTime, FETCHED_ONCE_TIME, FETCHED_TIME, UNKNOWN_TIME } from '../../../core/mqtt/arrival-time.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { PublishOutcome } from '../../../core/mqtt/outcome.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import type { Terms } from '../line/terms.ts';
import type { Echoes } from '../loops/echoes.ts';
import type { MqttParts, MqttSubscription } from '../options.ts';
import type { OwnValues } from '../outgoing/own-values.ts';
import { Crossings } from './crossings.ts';
import { isEmpty, RemoteValues, type ValueKind, type ValueRoute } from './values.ts';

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

/** The values that were set here, by local topic. */
export type LocalValues = Pick<OwnValues, 'owes' | 'defends'>;

export class Retainer {
  readonly values: RemoteValues;
  readonly crossings = new Crossings();
  private readonly broker: MqttParts['broker'];
  /** As in Origin.bridge. */
  private readonly source: string;
  private readonly own: LocalValues;
  private readonly echoes: Pick<Echoes, 'isBitIgnored'>;

  constructor({ clock, broker }: MqttParts, source: string, own: LocalValues, echoes: Pick<Echoes, 'isBitIgnored'>) {
    this.values = new RemoteValues(clock);
    this.broker = broker;
    this.source = source;
    this.own = own;
    this.echoes = echoes;
  }

  /** Publishes a message. Returns null if it is a fetched value that is out of date, which subscribers do not get. */
  publish(
    client: LocalClient,
    from: Publication,
    to: LocalForm,
    asked: RetainOptions,
    terms: Terms,
  ): PublishOutcome | null {
    const { values, own } = this;
    const isStripped = terms.retainFlag === 'exact' ? !asked.retainAsPublished : this.echoes.isBitIgnored;
    const retainFlag = isStripped ? 'stripped' : terms.retainFlag;
    const isSurelyPlain = !from.retain && !(asked.retain ?? retainFlag !== 'exact');
    if (isSurelyPlain) return deliver(client, from, to, false, null);
    const held = client.retainedAt?.(to.topic) ?? null;
    const isCopy = held?.origin.bridge === this.source;
    this.crossings.arriving(from.topic, to.topic, held);
    const isOverwritten = !isCopy && (own.owes(to.topic) || values.isChanged(from.topic));
    // Until the fetch is complete, a message may be one that has waited at the remote.
    const mayRetain = values.isComplete || isCopy || !own.defends(to.topic);
    if (!from.retain) {
      const isUpdate = retainFlag === 'stripped' ? isCopy || values.hasValue(from.topic) : isCopy && isEmpty(from);
      const retain = (asked.retain ?? isUpdate) && mayRetain;
      const outcome = deliver(client, from, to, retain, null);
      if (outcome.kind !== 'accepted') return outcome;
      if (retain) values.brought(to.topic, held !== null);
      else if (isCopy) this.broker.forgetRetained?.(held.topic);
      return outcome;
    }
    const fetchesNothing = asked.retainHandling === 2 && terms.carriesProperties;
    const route: ValueRoute = { filter: asked.remoteTopic ?? null, localTopic: to.topic, retainFlag, fetchesNothing };
    const kind = values.kindOf(from, route);
    const retain = (asked.retain ?? true) && mayRetain;
    const arrived = kind === 'fetched' && asked.retainHandling !== 0 ? FETCHED_ONCE_TIME : (TIMES[kind] ?? null);
    const outcome = kind === 'fetched' && isOverwritten ? null : deliver(client, from, to, retain, arrived);
    if (outcome !== null && outcome.kind !== 'accepted') return outcome;
    values.taken(from, route, kind);
    values.brought(to.topic, held !== null);
    return outcome;
  }

  /** Takes back a value of the remote that is older than the echoed one. Subscribers have had both already. */
  echoed(client: LocalClient, echo: Publication): void {
    const crossed = this.crossings.echoed(echo);
    if (crossed === null) return;
    const held = client.retainedAt?.(crossed.localTopic) ?? null;
    if (held !== null && held.origin.bridge !== this.source) return;
    if (crossed.value !== null) this.broker.restoreRetained?.(crossed.value);
    else if (held !== null) this.broker.forgetRetained?.(held.topic);
  }
}

function deliver(
  client: LocalClient,
  { qos, delayMs }: Publication,
  { topic, payload: { bytes, start, end }, properties }: LocalForm,
  retain: boolean,
  arrived: ArrivalTime | null,
): PublishOutcome {
  return client.publish(topic, bytes, start, end, qos, retain, properties, delayMs, false, arrived);
}
