// The model's checks of messages that clients receive: each one is owed, in its form and order, and none that could be
// sent is missing. Sources: MQTT 5.0, 3.3 and 4.3 to 4.9.
import type { IPublishPacket } from 'mqtt-packet';
import { may } from './rights.ts';
import { canTake, copyFor, excuse, forwarded } from './routing.ts';
import {
  type Copy,
  Difference,
  demand,
  type Link,
  type Message,
  type Model,
  type Offer,
  type Session,
} from './state.ts';

const label = ({ payload, topic }: Message): string => `"${payload}" on ${topic}`;
const asSet = (numbers: readonly number[]): string => [...new Set(numbers)].sort().join();
const formOf = ({ qos, retain, identifiers }: Copy): string => `${qos} ${retain} ${asSet(identifiers)}`;
const underway = (session: Session): number => session.flights.filter((flight) => !flight.due).length;

/** A retained message whose publisher has lost the right to its topic. */
function isWithdrawn(model: Model, { foundBy, message }: Copy): boolean {
  return foundBy !== undefined && !may(model, message.from, 'write', message.topic);
}

function topicOf(link: Link, packet: IPublishPacket): string {
  const alias = packet.properties?.topicAlias;
  if (alias === undefined) return packet.topic;
  demand(alias >= 1 && alias <= link.maxAlias, '3.3.2-11', 'a topic alias beyond the maximum');
  const topic = packet.topic || link.aliasesOut.get(alias);
  demand(topic, '3.3.2-7', 'a topic alias that has not been set');
  link.aliasesOut.set(alias, topic);
  return topic;
}

/** The copies that could match the packet. */
function identify(model: Model, link: Link, packet: IPublishPacket, copies: readonly Copy[]): readonly Copy[] {
  let left = copies;
  const narrow = (clause: string, text: string, fits: (copy: Copy) => boolean | undefined): void => {
    left = left.filter(fits);
    demand(left.length > 0, clause, text);
  };
  const payload = String(packet.payload);
  narrow('3.3.4', 'a message that is not owed', ({ message: m }) => m.topic === packet.topic && m.payload === payload);
  narrow('3.8.4-8', 'wrong QoS', (copy) => copy.qos === packet.qos);
  narrow('3.3.1-12', 'wrong RETAIN', (copy) => copy.retain === packet.retain);
  narrow('3.3.1-3', 'DUP on a first delivery', (copy) => !packet.dup || copy.maybeSent);
  narrow('3.3.2-5', 'an expired message', (copy) => packet.dup || copy.message.expiresMs >= model.nowMs);
  // One that was on its way when the connection ended has been checked. It lacks DUP if it had not been written yet.
  narrow('rights.md', 'its publisher may not write it', (copy) => copy.maybeSent || !isWithdrawn(model, copy));
  if (link.version < 5) return left;
  const { subscriptionIdentifier = [], messageExpiryInterval = Infinity } = packet.properties ?? {};
  const identifiers = asSet([subscriptionIdentifier].flat());
  narrow('3.3.4-4', 'wrong subscription identifiers', (copy) => asSet(copy.identifiers) === identifiers);
  narrow('3.3.2-17', 'changed properties', (copy) => copy.message.properties === forwarded(packet));
  narrow('3.3.2-6', 'wrong Message Expiry Interval', ({ message }) => {
    const seconds = Math.max(0, message.expiresMs - model.nowMs) / 1000;
    return seconds === messageExpiryInterval || Math.abs(seconds - messageExpiryInterval) <= 1;
  });
  return left;
}

/** Whether `earlier` must not arrive after `later`: one publisher and QoS, or a retained value and its successor. */
function precedes(earlier: Copy, later: Copy): boolean {
  if (earlier.qos !== later.qos || earlier.offer || later.offer || later.foundBy) return false;
  if (earlier.foundBy)
    return (
      later.message.retain &&
      earlier.message.topic === later.message.topic &&
      earlier.message.payload !== later.message.payload
    );
  return earlier.message.from.clientId === later.message.from.clientId;
}

/** Before 5.0, copies that differ in their identifiers look alike. A later 5.0 connection may show which it was. */
function preferAsSentAgain(model: Model, session: Session, first: IPublishPacket, candidates: Copy[]): void {
  for (const entry of model.future()) {
    if (entry.is !== 'received' || entry.packet.cmd !== 'publish') continue;
    const { dup, messageId, payload, properties } = entry.packet;
    if (!dup || messageId !== first.messageId || String(payload) !== String(first.payload)) continue;
    if (!entry.link.startsWith(session.owner.clientId) || properties?.subscriptionIdentifier === undefined) continue;
    const shown = asSet([properties.subscriptionIdentifier].flat());
    candidates.sort((a, b) => Number(asSet(b.identifiers) === shown) - Number(asSet(a.identifiers) === shown));
    return;
  }
}

/** Shared copies like an earlier one go last: the judge tries choices in order, and would tire of them. */
function distinctFirst(candidates: readonly Copy[]): Copy[] {
  const keys = candidates.map((copy) => copy.offer && JSON.stringify(copy));
  const repeats = candidates.filter((_, i) => keys[i] !== undefined && keys.indexOf(keys[i]) < i);
  return [...candidates.filter((copy) => !repeats.includes(copy)), ...repeats];
}

export function receivePublish(model: Model, link: Link, session: Session, raw: IPublishPacket): void {
  const packet = { ...raw, topic: topicOf(link, raw) };
  const { qos, messageId: packetId = 0 } = packet;
  demand(may(model, session.owner, 'read', packet.topic), 'rights.md', 'a message that it may not read');
  demand((packet.length ?? 0) < link.maxPacketBytes, '3.1.2-24', 'beyond its Maximum Packet Size');
  demand(qos === 0 || underway(session) < link.window, '3.3.4-9', 'beyond its Receive Maximum');
  demand(qos === 0 || packetId > 0, '2.2.1-4', 'packet identifier 0');
  const next = session.flights.find(
    ({ due, awaits, copy }) => due && awaits !== 'pubcomp' && !copy.optional && !copy.passedQueue,
  );
  const flight = session.flights.find((one) => one.packetId === packetId);
  // The identifier of a discarded message is free, also for one whose first delivery the client never saw.
  const isRepeat = packet.dup && flight?.copy.message.payload === String(packet.payload);
  if (flight !== undefined && (isRepeat || !flight.copy.optional)) {
    demand(flight.due && flight.awaits !== 'pubcomp', '2.2.1-4', 'a packet identifier that is in use');
    demand(packet.dup, '3.3.1-1', 'sent again without DUP');
    demand(flight === next || flight.copy.optional || flight.copy.passedQueue, '4.6.0-1', 'sent again out of order');
    identify(model, link, packet, [flight.copy]);
    flight.due = false;
    flight.copy.optional = false;
    return;
  }
  session.flights = session.flights.filter((one) => one !== flight);
  for (const other of model.sessions.values()) passOn(model, other, String(packet.payload));
  for (const offer of model.handedOver)
    if (offer.state !== 'taken' && offer.message.payload === String(packet.payload)) inherit(session, offer);
  const isTooEarly = (copy: Copy): boolean => overtakenBy(session, copy).some(({ optional }) => !optional);
  const doubt = (copy: Copy): number => (isTooEarly(copy) ? 4 : 0) + (copy.optional ? 2 : 0) + (copy.offer ? 1 : 0);
  const candidates = [...identify(model, link, packet, session.waiting)].sort((a, b) => doubt(a) - doubt(b));
  if (link.version < 5 && qos > 0 && candidates.length > 1) preferAsSentAgain(model, session, packet, candidates);
  // A choice that overtakes other messages rules them out, and unacknowledged state holds them up.
  const concernsOthers = candidates.some((one) => overtakenBy(session, one).length > 0 || (qos > 0 && one.foundBy));
  const copy = model.anyOf(distinctFirst(candidates), concernsOthers ? undefined : candidates[0].message.payload);
  demand(next?.copy.qos !== qos, '4.6.0-5', 'a new message before those that are sent again');
  const earlier = session.waiting.slice(0, session.waiting.indexOf(copy));
  const passedQos2 = qos === 1 && model.disk === 'failing' && earlier.some((one) => one.qos === 2);
  take(model, session, copy);
  if (qos === 0) return;
  const passedQueue = copy.foundBy !== undefined && session.waiting.some((one) => one.qos > 0 && !one.foundBy);
  const sent = { ...copy, optional: false, maybeSent: true, passedQueue, passedQos2 };
  // Sent before a kill already, it keeps its place ahead of those that have yet to be sent again.
  const place = packet.dup && next ? session.flights.indexOf(next) : session.flights.length;
  session.flights.splice(place, 0, { copy: sent, packetId, awaits: qos === 1 ? 'puback' : 'pubrec', due: false });
}

/** A message that a member cannot take may go to another one, unless it has been sent at QoS 2 (3.1.2-25, 4.8.2-5). */
function passOn(model: Model, session: Session, payload?: string): void {
  const unsent = session.flights.filter(({ due, awaits }) => due && awaits === 'puback').map(({ copy }) => copy);
  for (const { message, offer, optional } of [...session.waiting, ...unsent]) {
    if (!offer || !optional || (payload ?? message.payload) !== message.payload) continue;
    if (model.limits.max_mqueue_len !== undefined) model.handedOver.add(offer);
    for (const heir of model.sessions.values()) if (heir !== session) inherit(heir, offer);
  }
}

/** The heir gets it under the subscription that it has now, which may have changed since the publication. */
function inherit(heir: Session, offer: Offer): void {
  const subscription = heir.subscriptions.get(offer.filter);
  if (subscription === undefined) return;
  const copy = { ...copyFor(offer.message, [subscription]), offer, optional: true };
  if (!heir.waiting.some((one) => one.offer === offer && formOf(one) === formOf(copy))) heir.waiting.push(copy);
}

function overtakenBy({ waiting }: Session, copy: Copy): Copy[] {
  return waiting.slice(0, waiting.indexOf(copy)).filter((one) => precedes(one, copy));
}

/** The copy has arrived: messages it has overtaken, and the copies of other members, can no longer arrive. */
function take(model: Model, session: Session, copy: Copy): void {
  const overtaken = overtakenBy(session, copy);
  for (const { optional, message } of overtaken) demand(optional, '4.6.0-5', `it overtakes ${label(message)}`);
  session.waiting = session.waiting.filter((one) => one !== copy && !overtaken.includes(one));
  const { offer } = copy;
  // Messages that reached a session just before it ended were never acknowledged: QoS 1 ones went to another member.
  if (offer === undefined || (copy.qos === 1 && model.sessions.get(session.owner.clientId) !== session)) return;
  offer.state = 'taken';
  for (const other of model.sessions.values()) other.waiting = other.waiting.filter((one) => one.offer !== offer);
}

export function receivePubrel(session: Session, packetId: number | undefined): void {
  const flight = session.flights.find((one) => one.packetId === packetId);
  demand(flight?.awaits === 'pubcomp' && flight.due, '4.3.3-4', 'a PUBREL that is not owed');
  flight.due = false;
}

/** Excuses messages that have expired, are too large for their receiver (3.1.2-25), or may no longer be read. */
export function excuseUndeliverable(model: Model): void {
  for (const session of model.sessions.values()) {
    for (const copy of session.waiting) {
      if (copy.optional) continue;
      const { message } = copy;
      if (message.expiresMs <= model.nowMs || isWithdrawn(model, copy) || !canTake(model, session, message))
        excuse(copy); // [exception 4] [exception 5]
    }
    for (const { copy, due, awaits } of session.flights) {
      if (due && awaits !== 'pubcomp' && !canTake(model, session, copy.message)) excuse(copy); // [exception 5]
    }
  }
}

/** The broker is idle: a message waits only for an absent client, a full window, or what has gone ahead of it. */
export function checkDelivered(model: Model): void {
  const sessions = [...model.sessions.values()];
  for (const session of sessions) {
    const { link } = session;
    if (link === null || underway(session) >= link.window) continue;
    const stuck = session.flights.find(({ due, copy }) => due && !copy.optional);
    if (stuck) throw new Difference('4.4.0-1', `${label(stuck.copy.message)} to ${link.name} is left unfinished`);
    // A message that is too large need not wait its turn to be discarded (3.1.2-25).
    passOn(model, session);
    if (session.flights.some(({ copy }) => copy.foundBy !== undefined || copy.passedQos2)) continue;
    const missing = session.waiting.find(({ optional, offer }) => !optional && !offer);
    if (missing) throw new Difference('4.5.0-1', `${link.name} did not get ${label(missing.message)}`);
    session.flights = session.flights.filter((flight) => !flight.due);
    session.waiting = [];
    session.searches = [];
  }
  model.offers = model.offers.filter((offer) => offer.state === 'open');
  if (model.offers.length === 0) return;
  const waiting = new Set(sessions.flatMap((session) => session.waiting.map((copy) => copy.offer)));
  const lost = model.offers.find((offer) => !waiting.has(offer));
  if (lost) throw new Difference('4.8.2', `no member of ${lost.filter} got ${label(lost.message)}`);
}
