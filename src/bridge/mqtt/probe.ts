// Tests a bridge's settings against the remote broker over a separate connection. Collects CONNACK, SUBACK for each
// filter and, optionally, PUBACK for one message. Uses its own client id, so a running bridge keeps its session, unless
// a preset binds rights to the id. Must not acknowledge messages, since it discards them. Sources: MQTT 5.0 sections
// 3.2, 3.9, 3.4; 3.1.1 section 3.2.2.3.

import { randomBytes } from 'node:crypto';
import { errorText } from '../../base/errors.ts';
import { cutText } from '../../base/text/cut.ts';
import { PHRASES, phrase } from '../../base/text/phrases.ts';
import { encodeConnect } from '../../mqtt/codec/connect.ts';
import { PacketCutter } from '../../mqtt/codec/cutter.ts';
import { decodePacket } from '../../mqtt/codec/packet.ts';
import { encodePublish } from '../../mqtt/codec/publish.ts';
import { encodeDisconnect } from '../../mqtt/codec/session.ts';
import { encodeSubscribe } from '../../mqtt/codec/subscribe.ts';
import type { AckPacket, ControlPacket } from '../../mqtt/packet.ts';
import { CONNACK, DISCONNECT, PUBACK, PUBLISH, SUBACK, SUBSCRIBE } from '../../mqtt/packet-type.ts';
import { UNSUPPORTED_PROTOCOL_VERSION } from '../../mqtt/reason.ts';
import { isShared } from '../../mqtt/topic.ts';
import type { Connection } from '../../transport/transport.ts';
import { connectPacket, refusesVersion, remoteTarget, unansweredText, wantsBridgeBit } from './connect.ts';
import { certificateDoubt } from './lockout.ts';
import type { MqttBridgeOptions } from './options.ts';
import { credentialsOf, dialectOf } from './presets.ts';

/** Bytes read before giving up: subscribing may trigger retained messages. */
const MAX_READ_BYTES = 16 * 1024 * 1024;
const MAX_PACKET_BYTES = 8 * 1024 * 1024;
/** Limit on filters tested. */
const MAX_FILTERS = 64;

export interface FilterAnswer {
  /** Index in `subscription`. */
  readonly index: number;
  readonly filter: string;
  /** shared: not tested, as that would take messages from other subscribers. closes: the broker hung up on it. */
  readonly code: number | 'shared' | 'closes';
}

export interface MqttAnswers {
  readonly clientId: string;
  readonly connack: number;
  /** The broker's Maximum QoS; 2 if it advertises none. */
  readonly maximumQos: number;
  /** The broker was asked again without the bridge bit. */
  readonly withoutBit: boolean;
  readonly filters: readonly FilterAnswer[];
  /** Reason code of the acknowledgement; null: nothing was published. */
  readonly publish: number | null;
}

/** Waits for packets by their type. */
class Answers {
  /** The broker has ended the connection. */
  closed = false;
  private readonly connection: Connection;
  private readonly version: 3 | 4 | 5;
  private readonly cutter = new PacketCutter(MAX_PACKET_BYTES);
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
    const reasonCode = this.version === 5 ? UNSUPPORTED_PROTOCOL_VERSION : 1;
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

/** A client id distinct from any bridge's, and short enough for the protocol version. */
function probeClientId({ clientId, protoVer }: Pick<MqttBridgeOptions, 'clientId' | 'protoVer'>): string {
  const end = `-test-${randomBytes(3).toString('hex')}`;
  const begin = clientId ?? 'tidegate';
  return `${protoVer < 5 ? cutText(begin, 23 - end.length) : begin}${end}`;
}

/**
 * Runs the test, and once more without the bridge bit if the broker does not take it. Rejects if a connection fails or
 * `signal` aborts.
 * @param dial opens a connection to `server`
 * @param publishTo topic for one empty, non-retained message; null = send none
 */
export async function askBroker(
  dial: () => Promise<Connection>,
  server: string,
  options: MqttBridgeOptions,
  publishTo: string | null,
  signal: AbortSignal,
): Promise<MqttAnswers> {
  const dialect = dialectOf(options);
  const version = options.protoVer;
  const own = dialect.boundId ? options.clientId : null;
  const clientId = own ?? probeClientId(options);
  // Under an id of its own, a session that ends with the connection.
  const connProperties = { ...options.connProperties, sessionExpiryIntervalSeconds: 0 };
  const session = own === null ? { connProperties, cleanStart: true } : {};
  const { username, password } = credentialsOf(options, server, Date.now());
  const asked = { ...options, ...session, username, password };
  const bit = wantsBridgeBit(options);
  for (let bridge = bit; ; bridge = false) {
    const connection = await dial();
    const answers = new Answers(connection, version);
    const onAbort = (): void => answers.fail(new Error(PHRASES.timedOut));
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      send(connection, encodeConnect({ ...connectPacket(asked, clientId, MAX_PACKET_BYTES, bridge), will: null }));
      const connack = await answers.next(CONNACK).catch((error: unknown) => {
        if (bridge && !signal.aborted) return null;
        const reason = errorText(error);
        const doubt = certificateDoubt(remoteTarget(server, options), reason, Date.now());
        throw new Error(unansweredText({ kind: 'closed', reason }, version, false, doubt));
      });
      if (connack?.type !== CONNACK || (bridge && connack.reasonCode === 1)) continue;
      const found = { clientId, maximumQos: connack.properties?.maximumQos ?? 2, withoutBit: bit && !bridge };
      if (connack.reasonCode !== 0) return { ...found, connack: connack.reasonCode, filters: [], publish: null };
      const filters = await askFilters(connection, answers, options);
      if (filters.some(({ code }) => code === 'closes')) return { ...found, connack: 0, filters, publish: null };
      const topic = publishTo === null ? null : dialect.topic(publishTo, clientId);
      const publish = topic === null ? null : await askPublish(connection, answers, version, topic);
      send(connection, encodeDisconnect(version, { type: DISCONNECT, reasonCode: 0, properties: null }));
      return { ...found, connack: 0, filters, publish };
    } finally {
      signal.removeEventListener('abort', onAbort);
      connection.end();
    }
  }
}

/** One filter at a time, so that the one on which a broker closes the connection is known. */
async function askFilters(
  connection: Connection,
  answers: Answers,
  { subscription, protoVer: version, maxQos }: MqttBridgeOptions,
): Promise<FilterAnswer[]> {
  const found: FilterAnswer[] = [];
  for (const [index, rule] of subscription.slice(0, MAX_FILTERS).entries()) {
    const { remoteTopic: filter, noLocal, retainAsPublished } = rule;
    if (isShared(filter)) found.push({ index, filter, code: 'shared' });
    if (filter === '' || isShared(filter)) continue;
    const qos = rule.qos < maxQos ? rule.qos : maxQos;
    // No retained messages: only the SUBACK matters.
    const subscriptions = [{ topicFilter: filter, qos, noLocal, retainAsPublished, retainHandling: 2 as const }];
    send(
      connection,
      encodeSubscribe(version, { type: SUBSCRIBE, packetId: 3 + index, subscriptions, properties: null }),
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
  const message = { topic, payload: Buffer.alloc(0), qos: 1 as const, retain: false, dup: false, packetId: 2 };
  send(connection, encodePublish(version, { ...message, properties: null }));
  const { reasonCode } = (await answers.next(PUBACK)) as AckPacket;
  return reasonCode;
}
