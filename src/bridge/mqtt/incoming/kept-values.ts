// In an implied session, a bridge gets the retained values that changed during an outage in two ways: the session has
// kept each update, and the new subscription fetches the last. This recognizes what must not be published:
//
//   outdated  NanoMQ sends the kept updates late, with DUP, when the current value has long arrived.
//   repeated  mosquitto and NATS send them first, so the fetched value equals the last of them.
//
// To tell kept updates from fetched values, a ping goes ahead of the subscriptions. One instance serves one connection.
import { createHash } from 'node:crypto';
import { remember } from '../../../base/collections/bounded.ts';
import type { Publication } from '../../../mqtt/message.ts';
import type { RemoteConnection } from '../line/connection.ts';
import type { MqttBridgeOptions } from '../options.ts';

const MAX_TOPICS = 100_000;

export class KeptValues {
  private readonly connection: Pick<RemoteConnection, 'confirmed'>;
  /** Without a fetch, an equal value is a new message. */
  private readonly fetches: boolean;
  /** The topics whose value has come without DUP. */
  private readonly current = new Map<string, true>();
  /** By topic: the digest of the last value before the answer to the ping, until the topic's next message. */
  private readonly kept = new Map<string, string>();

  /** Call before the bridge subscribes. */
  constructor(connection: Pick<RemoteConnection, 'confirmed' | 'mark'>, { subscription }: MqttBridgeOptions) {
    this.connection = connection;
    this.fetches = subscription.every(({ stored, retainHandling }) => stored === true && retainHandling === 0);
    connection.mark();
  }

  /**
   * Call for each message, in the order of arrival.
   * @param isValue it replaces the retained value of its topic
   */
  judge(publication: Publication, isValue: boolean): 'outdated' | 'repeated' | 'new' {
    const { topic, dup, retain, payloadStart, payloadEnd } = publication;
    if (isValue && dup && this.current.has(topic)) return 'outdated';
    if (isValue && !dup) remember(this.current, topic, true, MAX_TOPICS);
    const before = this.kept.get(topic);
    if (before !== undefined) this.kept.delete(topic);
    if (this.connection.confirmed > 0)
      return retain && before !== undefined && before === digestOf(publication) ? 'repeated' : 'new';
    // An empty message removes the value, so nothing will be fetched.
    if (isValue && this.fetches && payloadEnd > payloadStart)
      remember(this.kept, topic, digestOf(publication), MAX_TOPICS);
    return 'new';
  }
}

function digestOf(publication: Publication): string {
  return createHash('sha256').update(publication.payload()).digest('base64');
}
