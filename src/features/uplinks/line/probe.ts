// Tests a bridge's settings against the remote broker over a separate connection. Collects CONNACK, SUBACK for each
// filter and, optionally, PUBACK for one message. Sources: MQTT 5.0 sections 3.1.2.4, 3.2, 3.9, 3.4; 3.1.1 section
// 3.2.2.
//
// The test has a client id of its own, unless a preset binds rights to the id. That does not keep it away from the
// bridge's session, because a remote may replace every id with the user name. Nor do the settings say whether such a
// session exists, since they may come from an old copy of the file. Invariants, for any settings:
//   1. It asks for a clean session only after the remote has said that it has no stored one for this login.
//   2. A stored session loses neither time nor a QoS 1 or 2 message: see resuming().
//   3. It acknowledges no message, and has no will.
//   4. It subscribes only in a clean session, so a test that is cut short leaves no subscription.
// MQTT has no way to ask without logging in, which disconnects the session's client and cancels its delayed will.

import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../../core/base/errors.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import type { RemoteWindow } from '../../../core/bridge/bridge.ts';
import { encodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { PacketCutter } from '../../../core/mqtt/codec/cutter.ts';
import { foreignServer } from '../../../core/mqtt/codec/hint.ts';
import { decodePacket, encodePacket } from '../../../core/mqtt/codec/packet.ts';
import { encodePublish } from '../../../core/mqtt/codec/publish.ts';
import { encodeDisconnect } from '../../../core/mqtt/codec/session.ts';
import { encodeSubscribe } from '../../../core/mqtt/codec/subscribe.ts';
import type { AckPacket, ConnackPacket, ControlPacket, Version } from '../../../core/mqtt/packet.ts';
import {
  CONNACK,
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBLISH,
  SUBACK,
  SUBSCRIBE,
} from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import * as codes from '../../../core/mqtt/reason.ts';
import { isShared } from '../../../core/mqtt/topic.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { MqttBridgeOptions } from '../options.ts';
import { connectPacket, NEVER_EXPIRES, refusesVersion, remoteTarget, standInId, unansweredText } from './connect.ts';
import { PUBLISH_IDS } from './connection.ts';
import { certificateDoubt } from './lockout.ts';
import { connectForms } from './opening.ts';
import { credentialsOf, dialectOf } from './presets.ts';
import { remoteWindow } from './window-watch.ts';

/** Bytes read before giving up: subscribing may trigger retained messages. */
const MAX_READ_BYTES = 16 * 1024 * 1024;
/** Limit on filters tested. */
const MAX_FILTERS = 64;
/** AWS IoT Core takes one CONNECT a second for a client id. */
const BOUND_ID_PAUSE_MS = 1100;
/** The bridge's session may hold any lower id for a message that it has not released yet. */
const FIRST_ID = PUBLISH_IDS + 1;

export interface FilterAnswer {
  /** Index in `subscription`. */
  readonly index: number;
  readonly filter: string;
  /**
   * shared: not tested, as that would take messages from other subscribers. stored: not tested, as that would change
   * the bridge's session. closes: the broker hung up on it.
   */
  readonly code: number | 'shared' | 'stored' | 'closes';
}

export interface MqttAnswers {
  readonly clientId: string;
  /** The version in which the broker has answered. */
  readonly version: Version;
  readonly connack: number;
  /** The login asked for a stored session although the bridge does not, so a refusal may not apply to the bridge. */
  readonly asksMore: boolean;
  /** The broker was asked again without the bridge bit. */
  readonly withoutBit: boolean;
  /** null unless the broker has announced a Receive Maximum. */
  readonly window: RemoteWindow | null;
  readonly filters: readonly FilterAnswer[];
  /** Reason code of the acknowledgement; null: nothing was published. */
  readonly publish: number | null;
}

/** Waits for packets by their type. */
class Answers {
  /** The broker has ended the connection. */
  closed = false;
  /** What has answered, if it speaks another protocol. */
  foreign: string | null = null;
  private readonly connection: Connection;
  private readonly version: 3 | 4 | 5;
  private readonly cutter = new PacketCutter(MAX_READ_BYTES);
  private readonly waiting: {
    type: number;
    resolve: (packet: ControlPacket) => void;
    reject: (error: Error) => void;
  }[] = [];
  private error: Error | null = null;
  private readBytes = 0;

  constructor(connection: Connection, version: 3 | 4 | 5) {
    this.connection = connection;
    this.version = version;
    connection.onClose((reason) => {
      this.closed ||= this.error === null;
      this.fail(new Error(reason.error === undefined ? PHRASES.closed : phrase('closedWith', { code: reason.error })));
    });
    connection.onData((chunk) => this.take(chunk));
  }

  next(type: number): Promise<ControlPacket> {
    if (this.error !== null) return Promise.reject(this.error);
    return new Promise((resolve, reject) => this.waiting.push({ type, resolve, reject }));
  }

  fail(error: Error): void {
    this.error ??= error;
    for (const one of this.waiting.splice(0)) one.reject(this.error);
    this.connection.destroy();
  }

  private take(chunk: Buffer): void {
    if (this.readBytes === 0) this.foreign = foreignServer(chunk);
    this.readBytes += chunk.length;
    if (this.readBytes > MAX_READ_BYTES) {
      this.fail(new Error('the broker sent too much data for a connection test'));
      return;
    }
    try {
      this.cutter.feed(chunk, (buffer) => this.packet(buffer));
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)));
    }
  }

  private packet(buffer: Buffer): boolean {
    const { frame } = this.cutter;
    if (frame.type === PUBLISH) return true;
    const reasonCode = this.version === 5 ? codes.UNSUPPORTED_PROTOCOL_VERSION : 1;
    const packet: ControlPacket = refusesVersion(buffer, frame)
      ? { type: CONNACK, sessionPresent: false, reasonCode, properties: null }
      : decodePacket(this.version, buffer, frame, 'server');
    if (packet.type === DISCONNECT) {
      this.closed = true;
      this.fail(new Error(`disconnected by the broker, reason code 0x${packet.reasonCode.toString(16)}`));
      return false;
    }
    const at = this.waiting.findIndex(({ type }) => type === packet.type);
    if (at >= 0) this.waiting.splice(at, 1)[0].resolve(packet);
    return true;
  }
}

function send(connection: Connection, bytes: Buffer): void {
  connection.write(bytes, () => {});
}

/** The refusals of MQTT 5 that the test reports at once, since each further login may count as a wrong password. */
const FINAL_REFUSALS: ReadonlySet<number> = new Set([
  codes.BAD_USER_NAME_OR_PASSWORD,
  codes.NOT_AUTHORIZED,
  codes.SERVER_UNAVAILABLE,
  codes.SERVER_BUSY,
  codes.BANNED,
  codes.QUOTA_EXCEEDED,
  codes.CONNECTION_RATE_EXCEEDED,
]);

export interface BrokerQuestion {
  /** Opens a connection to `server`. */
  readonly dial: () => Promise<Connection>;
  readonly server: string;
  readonly options: MqttBridgeOptions;
  /** Topic for one empty, non-retained message; null = send none. */
  readonly publishTo: string | null;
  readonly signal: AbortSignal;
}

type LoginOptions = MqttBridgeOptions & { readonly protoVer: Version };

/** A connection on which the remote has answered CONNECT. */
interface Login {
  readonly connection: Connection;
  readonly answers: Answers;
  readonly connack: ConnackPacket;
  /** The time from CONNECT to CONNACK. */
  readonly tookMs: number;
  readonly options: LoginOptions;
  readonly clientId: string;
  readonly withoutBit: boolean;
}

/** Runs the test. Rejects if a connection fails or the signal aborts. */
export async function askBroker(question: BrokerQuestion): Promise<MqttAnswers> {
  const { options, signal } = question;
  const boundId = dialectOf(options).boundId ? options.clientId : null;
  const clientId = boundId ?? standInId(options);
  const stored = await askStoredSession(question, clientId);
  if (stored !== null) return stored;
  if (boundId !== null) await sleep(BOUND_ID_PAUSE_MS, null, { signal });
  // Before MQTT 5, only this ends the empty session that the first login has made.
  const connProperties = { ...options.connProperties, sessionExpiryIntervalSeconds: 0 };
  return logIn(question, { ...options, connProperties, cleanStart: true }, clientId, (one) => ask(question, one));
}

/**
 * Each login replaces the session's expiry, and the remote does not reveal the previous one. So this asks for the
 * longest, until the bridge connects again. One message at a time is enough, since the bridge must fetch it again.
 */
function resuming(options: MqttBridgeOptions): MqttBridgeOptions {
  const connProperties = { ...options.connProperties, sessionExpiryIntervalSeconds: NEVER_EXPIRES, receiveMaximum: 1 };
  return { ...options, connProperties, cleanStart: false };
}

/** Session Present proves that the session is the bridge's. Returns null if the remote has none. */
async function askStoredSession(question: BrokerQuestion, clientId: string): Promise<MqttAnswers | null> {
  const options = resuming(question.options);
  // MQTT 3.1 has no Session Present. A broker that speaks nothing newer does not replace ids either.
  const isOldest = options.protoVer === 3;
  const asked = logIn(question, isOldest ? { ...options, protoVer: 4 } : options, clientId, async (login) => {
    const { reasonCode, sessionPresent } = login.connack;
    if (isOldest && reasonCode === 1) return null;
    if (reasonCode !== 0 || sessionPresent) return ask(question, login, sessionPresent);
    leave(login, { sessionExpiryInterval: 0 });
    return null;
  });
  return asked.catch((error: unknown) => {
    if (isOldest && error instanceof UnansweredLogin && !question.signal.aborted) return null;
    throw error;
  });
}

/** The remote has sent no CONNACK. */
class UnansweredLogin extends Error {}

/** Logs in with the first form of CONNECT that the broker takes, and closes after `use`. */
async function logIn<Result>(
  { dial, server, signal }: BrokerQuestion,
  options: MqttBridgeOptions,
  clientId: string,
  use: (login: Login) => Promise<Result>,
): Promise<Result> {
  const { username, password } = credentialsOf(options, server, Date.now());
  const forms = connectForms(options);
  for (let index = 0; ; index++) {
    const form = forms[index];
    const { version, bridgeBit } = form;
    const hasLowerForm = index < forms.length - 1;
    const connection = await dial();
    const answers = new Answers(connection, version);
    const onAbort = (): void => answers.fail(new Error(PHRASES.timedOut));
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      // No Maximum Packet Size, since a remote discards a waiting message that exceeds it [MQTT-3.1.2-25].
      const connect = connectPacket({ ...options, username, password }, clientId, 0, form);
      const sentMs = performance.now();
      send(connection, encodeConnect({ ...connect, will: null }));
      const connack = await answers.next(CONNACK).catch((error: unknown) => {
        if (answers.foreign !== null) throw new Error(answers.foreign);
        if (hasLowerForm && !signal.aborted) return null;
        const reason = errorText(error);
        const doubt = certificateDoubt(remoteTarget(server, options), reason, Date.now());
        throw new UnansweredLogin(unansweredText({ kind: 'closed', reason }, options, form, doubt));
      });
      if (connack?.type !== CONNACK) continue;
      const code = connack.reasonCode;
      if (hasLowerForm && (version === 5 ? code !== 0 && !FINAL_REFUSALS.has(code) : code === 1)) continue;
      const withoutBit = version < 5 && !bridgeBit && forms.some((one) => one.bridgeBit);
      return await use({
        connection,
        answers,
        connack,
        tookMs: performance.now() - sentMs,
        options: { ...options, protoVer: version },
        clientId,
        withoutBit,
      });
    } finally {
      signal.removeEventListener('abort', onAbort);
      connection.end();
    }
  }
}

/** @param isBridgesSession a subscription would stay in the session, so no filter is tried */
async function ask(question: BrokerQuestion, login: Login, isBridgesSession = false): Promise<MqttAnswers> {
  const { publishTo } = question;
  const { connection, answers, connack, options, clientId, withoutBit } = login;
  const asksMore = question.options.cleanStart && !options.cleanStart;
  const found = { clientId, version: options.protoVer, withoutBit, asksMore, connack: connack.reasonCode };
  if (connack.reasonCode !== 0) return { ...found, window: null, filters: [], publish: null };
  const window = await askWindow(login);
  const filters = isBridgesSession ? untriedFilters(options) : await askFilters(connection, answers, options);
  if (filters.some(({ code }) => code === 'closes')) return { ...found, window, filters, publish: null };
  const topic = publishTo === null ? null : dialectOf(options).topic(publishTo, clientId);
  const publish = topic === null ? null : await askPublish(connection, answers, options.protoVer, topic);
  leave(login, null);
  return { ...found, window, filters, publish };
}

/** CONNACK may have waited for a password hash, so a ping measures the round trip, unless it takes even longer. */
async function askWindow({ connection, answers, connack, tookMs }: Login): Promise<RemoteWindow | null> {
  const receiveMaximum = connack.properties?.receiveMaximum;
  if (receiveMaximum === undefined) return null;
  const sentMs = performance.now();
  send(connection, encodePacket(5, { type: PINGREQ }));
  // The next question reports a connection that has ended.
  await Promise.race([answers.next(PINGRESP).catch(() => null), sleep(tookMs)]);
  return remoteWindow(receiveMaximum, Math.min(tookMs, performance.now() - sentMs));
}

function leave({ connection, options: { protoVer } }: Login, properties: Properties | null): void {
  const packet = { type: DISCONNECT, reasonCode: 0, properties: protoVer === 5 ? properties : null } as const;
  send(connection, encodeDisconnect(protoVer, packet));
}

function untriedFilters({ subscription }: MqttBridgeOptions): FilterAnswer[] {
  return subscription
    .slice(0, MAX_FILTERS)
    .map(({ remoteTopic: filter }, index) => ({ index, filter, code: 'stored' }));
}

/** One filter at a time, so that the one on which a broker closes the connection is known. */
async function askFilters(connection: Connection, answers: Answers, options: LoginOptions): Promise<FilterAnswer[]> {
  const { subscription, protoVer: version, maxQos } = options;
  const { subscribeIntervalMs } = dialectOf(options);
  const found: FilterAnswer[] = [];
  for (const [index, rule] of subscription.slice(0, MAX_FILTERS).entries()) {
    const { remoteTopic: filter, noLocal, retainAsPublished } = rule;
    if (isShared(filter)) found.push({ index, filter, code: 'shared' });
    if (filter === '' || isShared(filter)) continue;
    if (index > 0 && subscribeIntervalMs > 0) await sleep(subscribeIntervalMs);
    const qos = rule.qos < maxQos ? rule.qos : maxQos;
    // No retained messages: only the SUBACK matters.
    const subscriptions = [{ topicFilter: filter, qos, noLocal, retainAsPublished, retainHandling: 2 as const }];
    send(
      connection,
      encodeSubscribe(version, { type: SUBSCRIBE, packetId: FIRST_ID + 1 + index, subscriptions, properties: null }),
    );
    const suback = await answers.next(SUBACK).catch((error: unknown) => {
      if (answers.closed) return null;
      throw error;
    });
    found.push({ index, filter, code: suback?.type === SUBACK ? (suback.reasonCodes[0] ?? 0x80) : 'closes' });
    if (suback === null) break;
  }
  return found;
}

async function askPublish(
  connection: Connection,
  answers: Answers,
  version: 3 | 4 | 5,
  topic: string,
): Promise<number> {
  const message = { topic, payload: Buffer.alloc(0), qos: 1 as const, retain: false, dup: false, packetId: FIRST_ID };
  send(connection, encodePublish(version, { ...message, properties: null }));
  const { reasonCode } = (await answers.next(PUBACK)) as AckPacket;
  return reasonCode;
}
