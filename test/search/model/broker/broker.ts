// The model broker, one entry of a trace at a time. Start reading here; state.ts says what the model is.
import type { Packet } from 'mqtt-packet';
import type { Entry } from '../trace.ts';
import { VIOLATIONS } from '../violations.ts';
import { checkDelivered, excuseUndeliverable, receivePublish, receivePubrel } from './deliveries.ts';
import { isRefusing, QUOTA_EXCEEDED, request } from './requests.ts';
import { isWelcome } from './rights.ts';
import { loseRecentRetained } from './routing.ts';
import { advance, close, connect, kill, restart } from './sessions.ts';
import { Difference, demand, Link, type Model } from './state.ts';

/** How late a silent client may be disconnected. */
const KEEP_ALIVE_SLACK_MS = 2000;

/** Throws a Difference if a correct broker could not have shown this entry. */
export function follow(model: Model, entry: Entry): void {
  if (entry.atMs > model.nowMs) {
    advance(model, entry.atMs);
    excuseUndeliverable(model);
  }
  if (entry.is === 'opened') model.links.set(entry.link, new Link(entry.link, entry.listener));
  else if ('link' in entry) followLink(model, model.links.get(entry.link) as Link, entry);
  else if (entry.is === 'quiet') checkQuiet(model);
  else if (entry.is === 'disk') model.disk = entry.state;
  else if (entry.is === 'broken') throw new Difference('reliability.md', entry.text);
  else if (entry.is === 'killed' || entry.is === 'stopped') model.state = 'down';
  else if (entry.is === 'started') restart(model);
  else if (entry.is === 'stopping') {
    model.state = 'stopping';
    // A stop first waits for clients that are behind (store.md). Wills and sessions age from the end of that wait,
    // when their connections close (3.1.2-8, 3.1.2-23).
    advance(model, model.future()[0].atMs);
    excuseUndeliverable(model);
    for (const link of model.links.values()) close(model, link, [0x8b], 'store.md');
  } else if (entry.is === 'reloaded') {
    model.access = entry.access;
    for (const link of model.links.values()) {
      if (link.session && !isWelcome(model, link.session.owner)) close(model, link, [0x87], 'users.md');
    }
  }
  if (entry.is === 'killed') {
    kill(model);
    loseRecentRetained(model);
  }
  const asks = entry.is === 'sent' && (entry.packet.cmd === 'connect' || entry.packet.cmd === 'subscribe');
  if (asks || entry.is === 'reloaded') excuseUndeliverable(model);
}

function followLink(model: Model, link: Link, entry: Entry): void {
  if (entry.is === 'received') receive(model, link, entry.packet);
  else if (isRefusing(link) && (entry.is === 'sent' || entry.is === 'violated')) return;
  else if (entry.is === 'violated') close(model, link, VIOLATIONS[entry.how].codes, VIOLATIONS[entry.how].clause);
  else if (entry.is === 'sent') {
    link.heardMs = model.nowMs;
    // An acknowledgement can trigger a pending refusal; later packets are then not read.
    // Another client's will may also have met a full queue before the acknowledgement made room.
    if (/^pub(ack|re|comp)/.test(entry.packet.cmd)) closeUnseen(model);
    if (entry.packet.cmd === 'connect') connect(model, link, entry.packet);
    else if (link.session !== null && link.closing === null) request(model, link, link.session, entry.packet);
  } else {
    if (entry.is === 'dropped') close(model, link, [], '3.1.2-8');
    checkClosing(model, link, null);
    demand(link.answers[0]?.cmd !== 'connack', '3.2.0-1', 'closed without CONNACK');
    model.links.delete(link.name);
  }
}

/** The time at which a client's keep alive ran out. */
const overdueMs = (link: Link): number => link.heardMs + (link.keepAliveMs * 1.5 || Infinity);

/** Why the broker may end a connection at a moment of its own choice: codes and clause. */
function reasonToClose(model: Model, link: Link): [number[], string] | null {
  if (model.nowMs >= overdueMs(link)) return [[0x8d], '3.1.2-22'];
  const unstored = model.disk === 'failing' && link.answers.length > 0;
  return unstored || isRefusing(link) ? [[QUOTA_EXCEEDED], 'store.md'] : null;
}

/** Others may see a client's will before the client sees its connection end. */
function closeUnseen(model: Model, payload?: string): void {
  for (const link of model.links.values()) {
    const reason = link.closing === null ? reasonToClose(model, link) : null;
    if (reason !== null && model.perhaps(payload)) close(model, link, ...reason);
  }
}

/** The broker ends a connection, with DISCONNECT if there is a `code`: it needs a reason. */
function checkClosing(model: Model, link: Link, code: number | null): void {
  const reason = reasonToClose(model, link);
  if (reason !== null) close(model, link, ...reason);
  demand(link.closing, '4.13', 'disconnected without a reason');
  const { codes, clause } = link.closing;
  demand(code === null || (link.version === 5 && codes.includes(code)), clause, `expected one of the codes [${codes}]`);
}

/** In Answer's format. A broker need not distinguish "No matching subscribers" from success. */
export function codesOf(packet: Packet): number[] {
  if (packet.cmd === 'connack') return [packet.reasonCode ?? packet.returnCode ?? 0, Number(packet.sessionPresent)];
  if ('granted' in packet) return packet.granted as number[];
  return ['reasonCode' in packet && packet.reasonCode !== 0x10 ? (packet.reasonCode ?? 0) : 0];
}

function receive(model: Model, link: Link, packet: Packet): void {
  const { session, answers } = link;
  demand(packet.cmd === 'connack' || answers[0]?.cmd !== 'connack', '3.2.0-1', 'a packet before CONNACK');
  if (packet.cmd === 'publish') closeUnseen(model, String(packet.payload));
  if (packet.cmd === 'disconnect') checkClosing(model, link, packet.reasonCode ?? 0);
  else if (session !== null && packet.cmd === 'publish') receivePublish(model, link, session, packet);
  else if (session !== null && packet.cmd === 'pubrel') receivePubrel(session, packet.messageId);
  else {
    const ordered = packet.cmd === 'puback' || packet.cmd === 'pubrec';
    const answer = answers.find(
      ({ cmd, packetId }) => cmd === packet.cmd && (ordered || packetId === packet.messageId),
    );
    demand(answer && answer.packetId === packet.messageId, '4.6.0-2', 'an answer that is not owed, or out of order');
    answers.splice(answers.indexOf(answer), 1);
    const codes = codesOf(packet);
    // After a failed write, an already forwarded message may be refused; at QoS 2 only if no session remains.
    const refusable = packet.cmd === 'puback' || (packet.cmd === 'pubrec' && session?.expiryMs === 0);
    if (model.disk === 'failing' && refusable && codes[0] === QUOTA_EXCEEDED) {
      session?.unreleased.delete(packet.messageId ?? 0);
    } else demand(codes.join() === answer.codes.join(), answer.clause, `expected the codes [${answer.codes}]`);
  }
}

function checkQuiet(model: Model): void {
  for (const link of model.links.values()) {
    const { name, closing, answers } = link;
    if (closing !== null) throw new Difference(closing.clause, `${name} is still open`);
    for (const { cmd, clause } of answers) throw new Difference(clause, `${name} did not get its ${cmd.toUpperCase()}`);
    demand(model.nowMs <= overdueMs(link) + KEEP_ALIVE_SLACK_MS, '3.1.2-22', `${name} is silent and still open`);
  }
  checkDelivered(model);
}
