// A stub broker for bridges: keeps subscriptions in order, matches naively and records publishes. It has no sessions,
// and its permissions are a simple list.

import type { Broker, LocalClient, LocalOptions, LocalSubscription } from '../../src/core/broker/broker.ts';
import { type Hold, Message, type Origin, Publication } from '../../src/core/mqtt/message.ts';
import { accepted, type PublishOutcome } from '../../src/core/mqtt/outcome.ts';
import type { Qos } from '../../src/core/mqtt/packet.ts';
import type { Properties } from '../../src/core/mqtt/property.ts';
import { isTopicName, matches } from '../../src/core/mqtt/topic.ts';
import { Conditions } from './wait.ts';

export interface Published {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly by: string;
}

export const CLIENT: Origin = { kind: 'client', clientId: 'c1', username: null, bridge: null };

export class StubBroker implements Pick<Broker, 'attach'> {
  /** Publishes count as accepted earlier, like a will. */
  promised = false;
  /** When publishes expire. */
  expiresAt = 0;
  /** If set, the outcome of every publish of a local client. */
  failure: PublishOutcome | null = null;
  readonly attached: LocalOptions[] = [];
  readonly published: Published[] = [];
  readonly denied = new Set<string>();
  readonly retained = new Map<string, Message>();
  /** If set, every QoS 1 and 2 publish of a local client is held until these are done. */
  holds: Hold[] | null = null;
  /** If set, the store is making room until it resolves. */
  lag: Promise<void> | null = null;
  readonly subscriptions: LocalSubscription[] = [];
  private readonly conditions = new Conditions();

  attach(options: LocalOptions): LocalClient {
    this.attached.push(options);
    const origin: Origin = {
      kind: options.kind,
      clientId: options.clientId,
      username: options.username,
      bridge: options.bridge,
    };
    const own = new Set<LocalSubscription>();
    const unsubscribe = (subscription: LocalSubscription): void => {
      own.delete(subscription);
      const at = this.subscriptions.indexOf(subscription);
      if (at >= 0) this.subscriptions.splice(at, 1);
    };
    const client: LocalClient = {
      subscribe: (subscription) => {
        own.add(subscription);
        this.subscriptions.push(subscription);
        if (subscription.retainHandling === 2) return;
        for (const message of this.retained.values()) {
          if (!matches(subscription.topicFilter, message.topic)) continue;
          const view = new Publication(message.origin);
          view.load(message);
          (subscription.stored ?? subscription.receiver).receive(view, message.qos);
        }
        subscription.stored?.done();
      },
      unsubscribe,
      publish: (topic, bytes, start, end, qos, retain): PublishOutcome => {
        if (this.failure !== null) return this.failure;
        if (!isTopicName(topic)) return { kind: 'rejected', reason: 'invalid-topic', reasonCode: 0x90 };
        if (this.denied.has(topic)) return { kind: 'rejected', reason: 'denied', reasonCode: 0x87 };
        const payload = Buffer.from(bytes.subarray(start, end));
        this.published.push({ topic, payload: payload.toString('latin1'), qos, retain, by: options.clientId });
        const publication = this.deliver(origin, topic, payload, qos, retain);
        if (this.holds !== null && qos > 0) {
          const hold = publication.hold();
          hold.add();
          this.holds.push(hold);
        }
        this.conditions.check();
        return accepted(true, publication.held);
      },
      deniedTopic: () => null,
      lag: () => this.lag,
      relieve: () => {},
      relieved: () => {},
      close: () => {
        for (const subscription of [...own]) unsubscribe(subscription);
      },
    };
    return client;
  }

  /** A publish from outside; returns the hold that its acknowledgement waits for. */
  publish(
    topic: string,
    payload: string,
    qos: Qos = 0,
    retain = false,
    origin: Origin = CLIENT,
    properties: Properties | null = null,
  ): Hold | null {
    return this.deliver(origin, topic, Buffer.from(payload, 'latin1'), qos, retain, properties).held;
  }

  store(topic: string, payload: string): void {
    this.retained.set(topic, new Message(topic, Buffer.from(payload), 0, true, null, 0, CLIENT));
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  /** Topic and payload of all publishes so far. */
  seen(): string[] {
    return this.published.map(({ topic, payload }) => `${topic} ${payload}`);
  }

  private deliver(
    origin: Origin,
    topic: string,
    payload: Buffer,
    qos: Qos,
    retain: boolean,
    properties: Properties | null = null,
  ): Publication {
    const publication = new Publication(origin);
    publication.properties = properties;
    publication.promised = this.promised;
    publication.expiresAt = this.expiresAt;
    publication.topic = topic;
    publication.qos = qos;
    publication.retain = retain;
    // Embedded in a larger chunk, as on the wire: offsets must be respected, and the chunk is invalid afterwards.
    const chunk = Buffer.concat([Buffer.from('##'), payload, Buffer.from('##')]);
    publication.buffer = chunk;
    publication.payloadStart = 2;
    publication.payloadEnd = 2 + payload.length;
    for (const { topicFilter, qos: most, receiver } of [...this.subscriptions])
      if (matches(topicFilter, topic)) receiver.receive(publication, qos < most ? qos : most);
    chunk.fill(0x3f);
    return publication;
  }
}
