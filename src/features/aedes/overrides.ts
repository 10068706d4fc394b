// Overrides and event listeners for aedes and its persistence. The router takes over subscriptions and retained
// messages, publishing.ts takes over publishing. Applied by engine.ts once, before the first client.
import { Readable } from 'node:stream';
import { errorText } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { BrokerEvent } from '../../core/broker/broker.ts';
import { releasable } from '../../core/broker/session/origin.ts';
import type { Core } from '../../core/broker/session/session.ts';
import type { Front } from './front.ts';
import { asBuffer } from './packets.ts';
import type { AedesInstance, EngineClient, EnginePacket, EngineSubscription, Persistence } from './parts.ts';
import type { Publishing } from './publishing.ts';
import type { AedesRouter } from './router.ts';
import type { AedesSessions } from './sessions.ts';
import { willFields } from './whose.ts';

/** Marks a queue entry for removal; no packet has this id. */
const NO_PACKET_ID = -1;

export interface Overriding {
  readonly core: Core & { readonly router: AedesRouter };
  readonly sessions: AedesSessions;
  readonly publishing: Publishing;
  /** At most one line a second. */
  readonly refusals: Log;
  readonly stopping: () => boolean;
  readonly emit: (event: BrokerEvent) => void;
}

/**
 * Client subscriptions live in the router. Only the persistence's own, made before the returned function is called,
 * stay in aedes.
 */
export function overrideBroker(aedes: AedesInstance, parts: Overriding): () => void {
  let open = false;
  const { publishing } = parts;
  aedes.publish = (packet, client, done) => publishing.published(packet, client, done);
  const [subscribe, unsubscribe] = [aedes.subscribe.bind(aedes), aedes.unsubscribe.bind(aedes)];
  aedes.subscribe = (topic, handler, done) => {
    if (open) setImmediate(done, null);
    else subscribe(topic, handler, done);
  };
  aedes.unsubscribe = (topic, handler, done) => {
    if (!open) unsubscribe(topic, handler, done);
    else if (done !== undefined) setImmediate(done, null);
  };
  return () => {
    open = true;
  };
}

/** Counts and reports client events. */
export function listenTo(aedes: AedesInstance, { core, sessions, refusals, stopping, emit }: Overriding): void {
  aedes.on('client', (client) => {
    const { session } = client.conn as Front;
    if (session === null || session.client !== client) return;
    sessions.entered(session);
  });
  const failed = (client: EngineClient, error: Error): void => {
    const front = client.conn as Front;
    if (front.why === '') front.why = errorText(error);
    if (front.session !== null && !stopping()) core.stats.protocolErrors++;
  };
  aedes.on('clientError', failed);
  aedes.on('connectionError', failed);
  aedes.on('error', (error) => refusals('error', 'BRK-SHARE', { error: errorText(error) }));
  aedes.on('clientReady', ({ conn }) => (conn as Front).session?.caughtUp());
  aedes.on('ack', (_, client) => (client.conn as Front).session?.acknowledged());
  aedes.on('subscribe', (subscriptions, client) => {
    for (const { topic, qos } of subscriptions)
      if (qos <= 2) emit({ kind: 'subscribed', clientId: client.id, topicFilter: topic });
  });
  aedes.on('unsubscribe', (filters, client) => {
    const { session } = client.conn as Front;
    if (client.closed || session === null) return;
    for (const topicFilter of filters) {
      if (!session.subscriptions.delete(topicFilter)) continue;
      core.router.unsubscribe(session, topicFilter);
      emit({ kind: 'unsubscribed', clientId: client.id, topicFilter });
    }
  });
}

/** Serves retained messages from the router, within its limits, and stores only granted subscriptions. */
export function overridePersistence(persistence: Persistence, { core, sessions, refusals }: Overriding): void {
  const add = persistence.addSubscriptions.bind(persistence);
  // aedes calls this for each filter of a SUBSCRIBE, with all of them. Over Redis, a call never returns if another
  // with the same first filter begins before it ends, so each filter is stored once and a client's calls take turns.
  const taken = new WeakSet<EngineSubscription>();
  const storing = new WeakMap<object, Promise<unknown>>();
  persistence.addSubscriptions = (client, subscriptions) => {
    const session = sessions.get(client.id);
    const granted = subscriptions.filter((one) => !taken.has(one) && session?.subscriptions.has(one.topic));
    for (const one of granted) taken.add(one);
    const before = storing.get(client);
    if (granted.length === 0) return before ?? Promise.resolve();
    const stored = before === undefined ? add(client, granted) : before.then(() => add(client, granted));
    storing.set(client, stored);
    const forget = (): unknown => storing.get(client) === stored && storing.delete(client);
    stored.then(forget, forget);
    return stored;
  };
  const { delWill } = persistence;
  const putWill = persistence.putWill.bind(persistence);
  // If this gateway dies, another one needs the will's owner to authorize and publish it.
  persistence.putWill = (client, packet) => {
    const origin = sessions.get(client.id)?.origin;
    if (origin === undefined) return putWill(client, packet);
    return putWill(client, Object.assign(packet, willFields(origin)));
  };
  // aedes ignores the result, so a rejection would crash the process.
  persistence.delWill = (client) =>
    delWill.call(persistence, client).catch((error: unknown) => {
      refusals('error', 'BRK-SHARE', { error: errorText(error) });
    });
  const clear = persistence.outgoingClearMessageId.bind(persistence);
  const clearSent: typeof clear = async (client, packet) => {
    const session = sessions.get(client.id);
    const cleared = await clear(client, packet);
    if (cleared !== undefined) session?.dequeued();
    return cleared;
  };
  // aedes also clears a denied message, which has no packet id yet. That would match the first unsent entry instead.
  persistence.outgoingClearMessageId = async (client, packet) => {
    if (packet.messageId !== undefined) return clearSent(client, packet);
    // A retained message is never queued.
    if (packet.retain) return undefined;
    const marked = { ...packet, messageId: NO_PACKET_ID };
    return persistence.outgoingUpdate(client as EngineClient, marked).then(
      () => clearSent(client, marked),
      () => undefined,
    );
  };
  const outgoing = persistence.outgoingStream.bind(persistence);
  persistence.outgoingStream = (client) => Readable.from(sentBefore(outgoing(client)));
  persistence.createRetainedStreamCombi = (filters) => Readable.from(retainedPackets(core, filters));
}

/** For a shared broker: exchanges and queues belong to each connection's inbox and outbox. */
export function overrideExchanges(aedes: AedesInstance): void {
  const { persistence } = aedes;
  // The inbox detects duplicates when aedes publishes them.
  const unknown = new Error('no such packet');
  persistence.incomingGetPacket = (_, packet) =>
    packet.cmd === 'publish' ? Promise.reject(unknown) : Promise.resolve(packet);
  persistence.incomingStorePacket = async () => {};
  persistence.incomingDelPacket = async ({ conn }, { messageId = 0 }) => {
    const front = conn as Front;
    // aedes would send PUBCOMP whatever the outcome.
    await front.inbox?.release(messageId).catch((error: unknown) => front.refuse(errorText(error)));
  };
  persistence.outgoingStream = () => Readable.from([]);
  persistence.outgoingUpdate = async ({ conn }, { messageId = 0 }) => (conn as Front).outbox?.received(messageId);
  persistence.outgoingClearMessageId = async (client, { messageId = 0 }) =>
    ((client as EngineClient).conn as Front).outbox?.completed(messageId);
  aedes.on('clientReady', ({ conn }) => (conn as Front).outbox?.start());
  aedes.on('client', (client) => {
    const { outbox, session } = client.conn as Front;
    if (outbox === null || session === null) return;
    // aedes itself delivers only retained messages.
    client.deliverQoS = (packet, done) => {
      if (packet.qos > 0 && session.qosOf(packet.topic) > 0) outbox.offer(packet.topic, done);
      else client.deliver0(packet, done);
    };
  });
}

async function* retainedPackets(core: Overriding['core'], filters: readonly string[]): AsyncIterable<object> {
  const sent = new Set<string>();
  for (const filter of filters) {
    for (const message of core.router.retained(filter)) {
      if (filters.length > 1 && sent.has(message.topic)) continue;
      if (filters.length > 1) sent.add(message.topic);
      const verdict = releasable(core, message, 'client');
      if (!(typeof verdict === 'boolean' ? verdict : await verdict)) continue;
      // A newer value has been delivered live meanwhile.
      if (verdict !== true && !core.router.isRetained(message)) continue;
      const { topic, qos } = message;
      yield { cmd: 'publish', topic, qos, payload: asBuffer(message.payload), retain: true };
    }
  }
}

/** Sets DUP on messages that already have a packet id [MQTT-3.3.1-1]. */
async function* sentBefore(packets: AsyncIterable<EnginePacket>): AsyncIterable<EnginePacket> {
  for await (const packet of packets) {
    if (packet.cmd === 'publish' && packet.messageId !== undefined) packet.dup = true;
    yield packet;
  }
}
