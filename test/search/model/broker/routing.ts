// Who gets a message in the model: subscriptions, shared subscriptions, retained messages, the limit of a queue.
import type { IConnectPacket, IPublishPacket } from 'mqtt-packet';
import type { Qos } from '../script.ts';
import { isShared, isWelcome, matches, may } from './rights.ts';
import type { Copy, Identity, Message, Model, Offer, Session, Subscription } from './state.ts';

type Published = IPublishPacket | NonNullable<IConnectPacket['will']>;

/** The properties that a broker passes on unchanged, as text. */
export function forwarded({ properties: p = {} }: Pick<Published, 'properties'>): string {
  const all = [p.payloadFormatIndicator, p.contentType, p.responseTopic, p.correlationData, p.userProperties];
  return JSON.stringify(all);
}

export function messageOf(packet: Published, from: Identity, nowMs: number): Message {
  const { topic, qos = 0, retain = false } = packet;
  const expiresMs = nowMs + (packet.properties?.messageExpiryInterval ?? Infinity) * 1000;
  return { topic, payload: String(packet.payload), qos, retain, properties: forwarded(packet), from, expiresMs };
}

/** One copy for all subscriptions of a session that match, at their highest QoS (3.3.4-2, 3.3.4-4). */
export function copyFor(message: Message, subscriptions: readonly Subscription[]): Copy {
  return {
    message,
    qos: Math.min(message.qos, Math.max(...subscriptions.map((one) => one.qos))) as Qos,
    retain: message.retain && subscriptions.some((one) => one.retainAsPublished),
    identifiers: subscriptions.flatMap((one) => one.identifier ?? []),
  };
}

/** Payloads of scripts are either far below a client's Maximum Packet Size or above it. */
export function canTake(model: Model, session: Session, message: Message): boolean {
  const fits = message.payload.length < (session.link?.maxPacketBytes ?? Infinity);
  return fits && may(model, session.owner, 'read', message.topic);
}

/** From now on the broker is not at fault if this copy never arrives. */
export function excuse(copy: Copy): void {
  copy.optional = true;
  if (copy.offer?.state === 'open') copy.offer.state = 'excused';
}

/** Whether a copy may have to wait in the session's queue. */
export function mayWait({ link, flights, waiting }: Session): boolean {
  return link === null || flights.length + waiting.length >= link.window;
}

/** QoS 0 messages of one topic and write go to one subscription after the other, so plain copies pass shared ones. */
function isOfSameRun(shared: Copy, { message, queuedMs }: Copy): boolean {
  const { qos, topic, from } = shared.message;
  const isAlike = qos === 0 && message.qos === 0 && topic === message.topic && from.clientId === message.from.clientId;
  return shared.offer !== undefined && isAlike && shared.queuedMs === queuedMs;
}

/** An absent client keeps 32 KB of its queue in memory. That holds at least this many of a script's messages. */
const KEPT_IN_MEMORY = 40;

export function pageOut(session: Session): void {
  if (session.link === null && session.waiting.length > KEPT_IN_MEMORY) session.pagedOut = true;
}

/**
 * How many messages that a member gave up may have moved into this queue, beyond those known to wait there. They count
 * towards its limit [exception 4].
 */
function mayHaveInherited(model: Model, session: Session, arriving: Copy): number {
  const isKnown = (offer: Offer): boolean => [...session.waiting, arriving].some((one) => one.offer === offer);
  const isHeir = ({ filter, message }: Offer): boolean =>
    session.subscriptions.has(filter) && canTake(model, session, message);
  if (!mayWait(session)) return 0;
  return [...model.handedOver].filter((offer) => offer.state !== 'taken' && isHeir(offer) && !isKnown(offer)).length;
}

export function enqueue(model: Model, session: Session, copy: Copy): void {
  const { max_mqueue_len: limit = Infinity, queue_qos0: keepsQos0 } = model.limits;
  const { link, waiting, flights } = session;
  const room = limit + (link === null ? 0 : link.window - flights.length);
  // Retransmissions that exceed a smaller window wait in the queue, and stay there if the client leaves.
  const due = link === null ? flights.filter((one) => one.due).length : 0;
  const crowded = waiting.length + due + mayHaveInherited(model, session, copy) >= room;
  const alive = waiting.filter((one) => one.qos > 0 && one.message.expiresMs > model.nowMs);
  const certain = alive.filter((one) => !(one.optional || one.maybeSent || one.offer || one.foundBy));
  const dropped = copy.qos === 0 ? link === null && !keepsQos0 : certain.length >= Math.max(limit, room);
  // QoS 0 is written only if it is queued behind messages that are only on disk.
  pageOut(session);
  const isQueued = copy.qos === 0 && keepsQos0 && (link === null || mayWait(session));
  const noRoom = isQueued && model.disk === 'full' && session.pagedOut && waiting.length + flights.length > 0;
  if (dropped || crowded || noRoom) excuse(copy); // [exception 2] [exception 4]
  copy.queuedMs = model.nowMs;
  // Which of several copies of one message finds the queue full is unspecified.
  if (crowded) waiting.filter((one) => one.message === copy.message || isOfSameRun(one, copy)).forEach(excuse);
  // A member that cannot take it is passed over, so that is no excuse for the group.
  if (!canTake(model, session, copy.message)) copy.optional = true;
  if (!dropped) waiting.push(copy);
}

/** Gives each present member of a shared subscription a copy. */
export function offerToMembers(model: Model, offer: Offer): void {
  const { message, filter } = offer;
  let takers = 0;
  for (const session of model.sessions.values()) {
    const subscription = session.subscriptions.get(filter);
    // The shared subscriptions of a removed user are suspended.
    if (subscription === undefined || !isWelcome(model, session.owner)) continue;
    if (canTake(model, session, message)) takers++;
    enqueue(model, session, { ...copyFor(message, [subscription]), offer });
  }
  if (takers === 0) offer.state = 'excused';
  model.offers.push(offer);
}

/** Offers a message again that a member has given up. Source: "Shared subscriptions" in queue-details.md. */
export function handOver(model: Model, offer: Offer): void {
  const members = [...model.sessions.values()].filter((one) => one.subscriptions.has(offer.filter));
  const busy = members.some(mayWait);
  offerToMembers(model, offer);
  // A member at QoS 0 has no room while it gets retained messages [exception 15]. The group is still owed the message.
  if (members.some((one) => one.subscriptions.get(offer.filter)?.qos === 0 && one.searches.length > 0))
    model.handedOver.add(offer);
  if (!busy || model.limits.max_mqueue_len === undefined) return;
  model.handedOver.add(offer);
  if (offer.state === 'open') offer.state = 'excused';
}

/** The subscriptions of a session that a message matches, as [filter, subscription]. */
export function matching(session: Session, message: Message): [string, Subscription][] {
  const own = session.owner.clientId === message.from.clientId;
  return [...session.subscriptions].filter(([filter, one]) => matches(filter, message.topic) && !(own && one.noLocal));
}

export function route(model: Model, message: Message): void {
  const groups = new Set<string>();
  for (const session of model.sessions.values()) {
    const plain: Subscription[] = [];
    for (const [filter, subscription] of matching(session, message)) {
      if (isShared(filter)) groups.add(filter);
      else plain.push(subscription);
    }
    if (plain.length > 0) enqueue(model, session, copyFor(message, plain));
  }
  for (const filter of groups) offerToMembers(model, { message, filter, state: 'open' });
}

/** Whether the message would be one retained message too many. */
export function exceedsRetained(model: Model, { retain, payload, topic }: Message, diskFull: boolean): boolean {
  if (!retain || payload === '') return false;
  const most = diskFull ? 0 : (model.limits.max_retained_messages ?? Infinity);
  const exceeds = (kept: Message[]): boolean => kept.length >= most && kept.every((one) => one.topic !== topic);
  const all = [...model.retained.values()];
  const alive = all.filter((one) => one.expiresMs > model.nowMs);
  // Expired messages take up space until the broker notices.
  const worst = all.filter((one) => one.topic !== topic || alive.includes(one));
  const best = all.filter((one) => one.topic === topic || alive.includes(one));
  if (exceeds(worst) === exceeds(best)) return exceeds(best);
  return exceeds(alive) !== model.perhaps();
}

/** A crash may lose the retained QoS 0 values of the last second [exception 2]. */
export function loseRecentRetained(model: Model): void {
  const firstLost = model.replaced.findIndex(({ atMs }) => model.nowMs - atMs <= 1000 && model.perhaps());
  if (firstLost < 0) return;
  for (const { topic, value } of model.replaced.slice(firstLost).reverse()) {
    if (value === undefined) model.retained.delete(topic);
    else model.retained.set(topic, value);
  }
}

export function retain(model: Model, message: Message): void {
  if (!message.retain) return;
  const { topic } = message;
  if (message.qos === 0) model.replaced.push({ topic, value: model.retained.get(topic), atMs: model.nowMs });
  else model.replaced = model.replaced.filter((one) => one.topic !== topic);
  if (message.payload === '') model.retained.delete(message.topic);
  else model.retained.set(message.topic, message);
  // A search that is under way may miss the old value. It may find the new one, unless that would duplicate QoS 2
  // [exception 15].
  for (const session of model.sessions.values()) {
    for (const copy of session.waiting) if (copy.foundBy && copy.message.topic === message.topic) excuse(copy);
    for (const [foundBy, subscription] of session.searches) {
      if (!session.subscriptions.has(foundBy)) continue;
      const copy = { ...copyFor(message, [subscription]), retain: true, foundBy, optional: true };
      if (copy.qos < 2 && message.payload !== '' && matches(foundBy, message.topic)) session.waiting.push(copy);
    }
  }
}
