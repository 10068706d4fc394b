// Sessions and wills in the model: CONNECT, the end of a connection, expiry, and what a restart keeps.
// Sources: MQTT 5.0, 3.1 and 3.14; docs/delivery/store.md; "Session owner" in docs/reference/rights.md.
import type { IConnectPacket, IDisconnectPacket } from 'mqtt-packet';
import { PASSWORD } from '../script.ts';
import { account, isWelcome, may } from './rights.ts';
import { canTake, exceedsRetained, excuse, handOver, messageOf, pageOut, retain, route } from './routing.ts';
import type { Identity, Link, Model, Session } from './state.ts';

/** After a crash, for the will of a client without keep alive. */
const GRACE_MS = 60_000;

function grantedMs(model: Model, seconds: number): number {
  return Math.min(seconds, model.limits.max_session_expiry ?? Infinity) * 1000;
}

export function expiryMs(model: Model, packet: IConnectPacket): number {
  if (packet.protocolVersion === 5) return grantedMs(model, packet.properties?.sessionExpiryInterval ?? 0);
  return packet.clean ? 0 : grantedMs(model, Infinity);
}

/** Why a CONNECT is refused: the 5.0 code, the pre-5.0 code, the source. */
function refusal(model: Model, who: Identity, packet: IConnectPacket): [number, number, string] | null {
  const old = model.sessions.get(who.clientId);
  const stored = old !== undefined && old.expiryMs > 0;
  if (!isWelcome(model, who) || String(packet.password ?? PASSWORD) !== PASSWORD) return [0x87, 5, 'users.md'];
  if (stored && !model.anyOwner && account(old.owner) !== account(who)) return [0x85, 2, 'rights.md'];
  const tooMany = old === undefined && model.sessions.size >= (model.limits.max_sessions ?? Infinity);
  const noRoom = model.disk === 'full' && expiryMs(model, packet) > 0 && (!stored || packet.clean);
  return tooMany || noRoom ? [0x97, 3, 'limits.md'] : null;
}

export function connect(model: Model, link: Link, packet: IConnectPacket): void {
  const { clientId, will, properties = {} } = packet;
  const owner = { clientId, listener: link.listener, user: packet.username };
  link.version = packet.protocolVersion ?? 4;
  link.keepAliveMs = (packet.keepalive ?? 0) * 1000;
  link.window = Math.min(properties.receiveMaximum ?? Infinity, model.limits.max_inflight_window ?? Infinity);
  link.maxPacketBytes = properties.maximumPacketSize ?? Infinity;
  link.maxAlias = Math.min(properties.topicAliasMaximum ?? 0, model.limits.max_topic_alias_out ?? 0);
  const refused = refusal(model, owner, packet);
  if (refused !== null) {
    link.answers.push({ cmd: 'connack', codes: [refused[link.version === 5 ? 0 : 1], 0], clause: refused[2] });
    close(model, link, [], '3.2.2-7');
    return;
  }
  const old = model.sessions.get(clientId);
  if (old?.link) close(model, old.link, [0x8e], '3.1.4-3');
  if (old !== undefined && packet.clean) endSession(model, old);
  const kept = model.sessions.get(clientId);
  const delayMs = (will?.properties?.willDelayInterval ?? 0) * 1000;
  const graceMs = Math.max(delayMs, link.keepAliveMs * 1.5 || GRACE_MS);
  const connectedMs = model.nowMs;
  link.session = Object.assign(
    kept ?? { subscriptions: new Map(), searches: [], waiting: [], flights: [], unreleased: new Set<number>() },
    { owner, link, expiryMs: expiryMs(model, packet), resumed: kept !== undefined, endsMs: Infinity },
    {
      will: will
        ? { at: (nowMs: number) => messageOf(will, owner, nowMs), delayMs, graceMs, connectedMs, dueMs: Infinity }
        : null,
    },
  );
  model.sessions.set(clientId, link.session);
  settleOrphan(model, link.session);
  for (const flight of link.session.flights) flight.due = true;
  link.answers.push({ cmd: 'connack', codes: [0, kept && link.version > 3 ? 1 : 0], clause: '3.2.2-3' });
}

export function disconnect(model: Model, link: Link, session: Session, packet: IDisconnectPacket): void {
  const seconds = packet.properties?.sessionExpiryInterval;
  if (seconds && session.expiryMs === 0) {
    close(model, link, [0x82], '3.14.2.2.2');
    return;
  }
  if (seconds !== undefined) session.expiryMs = grantedMs(model, seconds);
  if (packet.reasonCode === 0) session.will = null;
  close(model, link, [], '3.14.4');
}

/** The connection is over for the broker: it reads no more of it and has to close it. */
export function close(model: Model, link: Link, codes: readonly number[], clause: string): void {
  if (link.closing !== null) return;
  link.closing = { codes, clause };
  const { session } = link;
  if (session === null) return;
  leave(model, session);
  if (session.expiryMs === 0) endSession(model, session);
  if (session.will === null || model.state === 'stopping') return;
  if (session.will.delayMs === 0) publishWill(model, session);
  else session.will.dueMs = model.nowMs + session.will.delayMs;
}

function leave(model: Model, session: Session): void {
  const { link, flights } = session;
  const couldSend = link !== null && flights.filter((flight) => !flight.due).length < link.window;
  for (const copy of session.waiting) {
    // QoS 0 ends with its connection [exception 2], and a SUBSCRIBE without an answer promises nothing.
    if (copy.qos === 0 || (copy.foundBy && link?.answers.some(({ cmd }) => cmd === 'suback'))) excuse(copy);
    if (copy.qos > 0 && couldSend) copy.maybeSent = true;
  }
  session.link = null;
  pageOut(session);
  session.endsMs = model.nowMs + session.expiryMs;
}

/** A device that returns after a crash is known by its client id or its will. Source: store-details.md. */
function settleOrphan(model: Model, arrived: Session): void {
  const keyOf = ({ will }: Session): string | undefined => {
    const message = will?.at(0);
    return message && `${message.topic} ${message.retain || message.payload}`;
  };
  const orphans = model.orphans.filter(({ will }) => will !== null);
  const sameId = orphans.find(({ owner }) => owner.clientId === arrived.owner.clientId);
  const orphan = sameId ?? orphans.findLast((one) => keyOf(one) === keyOf(arrived));
  if (orphan !== undefined && account(orphan.owner) === account(arrived.owner)) orphan.will = null;
  else if (sameId !== undefined) publishWill(model, sameId);
}

function publishWill(model: Model, session: Session): void {
  const message = session.will?.at(model.nowMs);
  session.will = null;
  if (!message || !isWelcome(model, message.from) || !may(model, message.from, 'write', message.topic)) return;
  if (!exceedsRetained(model, message, false)) retain(model, message);
  route(model, message);
}

function endSession(model: Model, session: Session): void {
  if (!model.sessions.delete(session.owner.clientId)) return;
  // The will and the messages that are handed on may be queued in either order, which shows at a full queue.
  const handsOn = [...session.waiting, ...session.flights.map(({ copy }) => copy)].some(({ offer }) => offer);
  const willFirst = handsOn && model.limits.max_mqueue_len !== undefined && model.perhaps();
  if (willFirst) publishWill(model, session);
  // Shared messages go to another member, except those of QoS 2 that have been sent (4.8.2-5).
  for (const { copy, awaits } of session.flights) {
    // One that could not be resent for lack of read permission may already be gone.
    const state = copy.optional ? 'excused' : 'open';
    if (copy.offer && awaits === 'puback') handOver(model, { ...copy.offer, state });
  }
  for (const copy of session.waiting) {
    if (copy.offer === undefined) continue;
    const hasLeft = copy.maybeSent && model.wasWritten(session.owner.clientId, copy.message.payload);
    if (copy.qos === 2 && (hasLeft || copy.maybeRecorded)) excuse(copy); // [exception 7]
    handOver(model, copy.offer);
  }
  if (!willFirst) publishWill(model, session);
}

/** Lets time pass: wills become due and sessions expire, the earliest first. */
export function advance(model: Model, toMs: number): void {
  const dueMs = (session: Session): number => Math.min(session.endsMs, session.will?.dueMs ?? Infinity);
  while (model.state === 'running') {
    const due = [...model.sessions.values(), ...model.orphans]
      .filter((one) => dueMs(one) <= toMs)
      .sort((a, b) => dueMs(a) - dueMs(b));
    if (due.length === 0) break;
    model.nowMs = Math.max(model.nowMs, dueMs(due[0]));
    const session = model.anyOf(due.filter((one) => dueMs(one) <= model.nowMs));
    if (session.endsMs <= model.nowMs) endSession(model, session);
    else publishWill(model, session);
  }
  model.nowMs = toMs;
}

/** The broker is killed. It records a QoS 2 message as sent before it sends it. */
export function kill(model: Model): void {
  for (const session of model.sessions.values())
    for (const copy of session.waiting)
      copy.maybeRecorded ||= session.link === null ? copy.maybeSent : canTake(model, session, copy.message);
}

/** The broker restarts from its stored state. */
export function restart(model: Model): void {
  model.state = 'running';
  model.links.clear();
  model.replaced = [];
  const ended = [...model.sessions.values()].filter((one) => one.expiryMs === 0 && one.resumed);
  for (const [clientId, session] of model.sessions) {
    const { link, will } = session;
    session.searches = [];
    session.pagedOut = true;
    // None of these is stored [exception 1] [exception 2] [exception 15].
    for (const copy of session.waiting) if (copy.qos === 0 || copy.foundBy || session.expiryMs === 0) excuse(copy);
    // Its will is journaled after a second, and committed a little later.
    const lasted = will !== null && model.nowMs - will.connectedMs >= 1000;
    if (session.expiryMs === 0 && lasted && !model.perhaps()) model.orphans.push(session);
    if (session.expiryMs === 0) model.sessions.delete(clientId);
    else if (link !== null) leave(model, session);
    if (will?.dueMs === Infinity) will.dueMs = model.nowMs + will.graceMs;
  }
  // Shared messages that are still in the store go to other members.
  for (const { flights, waiting } of ended) {
    for (const { copy, awaits } of flights)
      if (copy.offer && awaits === 'puback') handOver(model, { ...copy.offer, state: 'excused' });
    for (const { offer } of waiting) if (offer) handOver(model, offer);
  }
}
