// How the model handles the packets of a connected client, and which answers it then owes. Sources: MQTT 5.0, 3.3 to
// 3.13 and 4.3; docs/delivery/store.md; docs/reference/limits.md;
// docs/operation/message-path.md.
import type { IPublishPacket, ISubscription, Packet } from 'mqtt-packet';
import { isShared, matches, may } from './rights.ts';
import { copyFor, exceedsRetained, excuse, matching, mayWait, messageOf, retain, route } from './routing.ts';
import { close, disconnect } from './sessions.ts';
import type { Link, Message, Model, Session } from './state.ts';

const NOT_AUTHORIZED = 0x87;
export const QUOTA_EXCEEDED = 0x97;

/** Whether a client before 5.0 is owed a refusal. Nothing more is read from it, which would overtake. */
export function isRefusing({ version, answers }: Link): boolean {
  return version < 5 && answers.some(({ codes }) => codes[0] === QUOTA_EXCEEDED);
}

export function request(model: Model, link: Link, session: Session, packet: Packet): void {
  const packetId = packet.messageId ?? 0;
  const modern = link.version === 5;
  if (packet.cmd === 'publish') publish(model, link, session, packet);
  else if (packet.cmd === 'disconnect') disconnect(model, link, session, packet);
  else if (packet.cmd === 'pingreq') link.answers.push({ cmd: 'pingresp', codes: [0], clause: '3.12.4-1' });
  else if (packet.cmd === 'pubrel') {
    const known = session.unreleased.delete(packetId);
    link.answers.push({ cmd: 'pubcomp', packetId, codes: [known || !modern ? 0 : 0x92], clause: '4.3.3-11' });
  } else if (packet.cmd === 'subscribe') {
    const identifier = packet.properties?.subscriptionIdentifier;
    const refused = modern ? QUOTA_EXCEEDED : 0x80;
    const codes = packet.subscriptions.map((one) => (subscribe(model, session, one, identifier) ? one.qos : refused));
    link.answers.push({ cmd: 'suback', packetId, codes, clause: '3.8.4-6' });
  } else if (packet.cmd === 'unsubscribe') {
    const codes = packet.unsubscriptions.map((filter) => (unsubscribe(session, filter) ? 0 : 0x11));
    link.answers.push({ cmd: 'unsuback', packetId, codes: modern ? codes : [0], clause: '3.10.4-5' });
  } else if (packet.cmd === 'puback' || packet.cmd === 'pubrec' || packet.cmd === 'pubcomp') {
    const flight = session.flights.find((one) => one.packetId === packetId);
    if (flight?.awaits !== packet.cmd || flight.due) close(model, link, [0x82], '4.3');
    else if (packet.cmd === 'pubrec' && !packet.reasonCode) Object.assign(flight, { awaits: 'pubcomp', due: true });
    else session.flights = session.flights.filter((one) => one !== flight);
  }
}

function publish(model: Model, link: Link, session: Session, packet: IPublishPacket): void {
  const { qos, messageId: packetId = 0 } = packet;
  const alias = packet.properties?.topicAlias ?? 0;
  const topic = packet.topic || (link.aliasesIn.get(alias) ?? '');
  link.aliasesIn.set(alias, topic);
  const repeated = qos === 2 && session.unreleased.has(packetId);
  const message = messageOf({ ...packet, topic }, session.owner, model.nowMs);
  const outcome = repeated ? 0 : accept(model, link, packet, message);
  if (qos === 0) return;
  const code = link.version < 5 && outcome === NOT_AUTHORIZED ? 0 : outcome;
  // Before 5.0 a refusal closes the connection when its turn has come.
  if (link.version < 5 && code !== 0 && !closesLater(model, link)) close(model, link, [], 'store.md');
  if (qos === 2 && code === 0) session.unreleased.add(packetId);
  link.answers.push({ cmd: qos === 1 ? 'puback' : 'pubrec', packetId, codes: [code], clause: '3.3.4-1' });
}

/** Whether the close for a refusal is deferred. */
function closesLater(model: Model, link: Link): boolean {
  const ahead = model.ahead(link);
  if (ahead.some(({ atMs }) => atMs > model.nowMs)) return true;
  const matters = ahead.some(({ is }) => is === 'sent' || is === 'violated') || ahead.at(-1)?.is !== 'closed';
  return matters && link.answers.some(({ cmd }) => cmd.startsWith('pub')) !== model.perhaps();
}

/** The broker's choice for a message that it may accept or refuse. */
function isRefused(model: Model, link: Link, packetId: number): boolean {
  for (const entry of model.ahead(link)) {
    if (entry.is !== 'received' || entry.packet.messageId !== packetId) continue;
    if (entry.packet.cmd === 'puback' || entry.packet.cmd === 'pubrec')
      return entry.packet.reasonCode === QUOTA_EXCEEDED;
  }
  return !model.perhaps();
}

/** Whether the message has to be written to the disk for a receiver. */
function needsStore(model: Model, message: Message, inDoubt: () => boolean): boolean {
  let doubtful = false;
  for (const session of model.sessions.values()) {
    const stored = session.expiryMs > 0;
    if (!(stored || (session.resumed && mayWait(session))) || !may(model, session.owner, 'read', message.topic))
      continue;
    const filters = matching(session, message).filter(([, { qos }]) => qos > 0);
    const mayDrop = model.limits.max_mqueue_len !== undefined && mayWait(session);
    if (stored && !mayDrop && filters.some(([filter]) => !isShared(filter))) return true;
    doubtful ||= filters.length > 0;
  }
  return doubtful && inDoubt();
}

/** Returns the reason code. */
function accept(model: Model, link: Link, { dup, messageId = 0 }: IPublishPacket, message: Message): number {
  if (!may(model, message.from, 'write', message.topic)) return NOT_AUTHORIZED;
  const full = model.disk === 'full';
  const exceeds = exceedsRetained(model, message, full);
  if (message.qos > 0) {
    if (exceeds && (full || link.version === 5 || closesAtLimit(model, message, dup))) return QUOTA_EXCEEDED;
    if (full && needsStore(model, message, () => isRefused(model, link, messageId))) return QUOTA_EXCEEDED;
  }
  if (message.retain && !exceeds) retain(model, message);
  route(model, message);
  return 0;
}

/** Before 5.0, a client is closed at the limit once. It is spared for ten minutes, unless the broker restarts. */
function closesAtLimit(model: Model, { from }: Message, dup: boolean): boolean {
  if (dup || (model.closedAtLimit.has(from.clientId) && !model.perhaps())) return false;
  model.closedAtLimit.add(from.clientId);
  return true;
}

/** False if a limit refuses it. */
function subscribe(model: Model, session: Session, wanted: ISubscription, identifier: number | undefined): boolean {
  const { topic: filter, qos, nl = false, rap = false, rh = 0 } = wanted;
  const { max_subscriptions: most = Infinity, max_total_subscriptions: mostOfAll = Infinity } = model.limits;
  const subscription = { qos, noLocal: nl, retainAsPublished: rap, retainHandling: rh, identifier };
  const old = session.subscriptions.get(filter);
  // The suspended shares of a removed user count too: they return with the user.
  const total = [...model.sessions.values()].reduce((sum, one) => sum + one.subscriptions.size, 0);
  if (old === undefined && (session.subscriptions.size >= most || total >= mostOfAll)) return false;
  const changed = JSON.stringify(old) !== JSON.stringify(subscription);
  if (model.disk === 'full' && session.expiryMs > 0 && changed) return false;
  session.subscriptions.set(filter, subscription);
  if (isShared(filter) || rh === 2 || (rh === 1 && old !== undefined)) return true;
  forgetFound(session, filter);
  session.searches.push([filter, subscription]);
  for (const message of model.retained.values()) {
    if (!matches(filter, message.topic)) continue;
    session.waiting.push({ ...copyFor(message, [subscription]), retain: true, foundBy: filter });
  }
  return true;
}

function unsubscribe(session: Session, filter: string): boolean {
  forgetFound(session, filter);
  return session.subscriptions.delete(filter);
}

/** Retained messages that an earlier SUBSCRIBE of this filter found need not be sent any more (3.10.4). */
function forgetFound(session: Session, filter: string): void {
  for (const copy of session.waiting) if (copy.foundBy === filter) excuse(copy);
}
