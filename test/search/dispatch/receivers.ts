// The far ends of the dispatch contract: a remote broker, an HTTP service, a pull0 peer and a rep0 worker that all
// follow one behaviour. They speak their protocols over memory connections; the service replaces HttpClient.send().

import type { Clock } from '../../../src/core/base/clock.ts';
import { encodeAck } from '../../../src/core/mqtt/codec/ack.ts';
import { type BatchedMessage, decodeBatch, isChained } from '../../../src/core/mqtt/codec/batch.ts';
import { newFrame } from '../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../src/core/mqtt/codec/frame.ts';
import { decodePacket, encodePacket } from '../../../src/core/mqtt/codec/packet.ts';
import { decodePublish, newScan } from '../../../src/core/mqtt/codec/publish.ts';
import { Publication } from '../../../src/core/mqtt/message.ts';
import type { Version } from '../../../src/core/mqtt/packet.ts';
import * as types from '../../../src/core/mqtt/packet-type.ts';
import type { HttpCall, HttpResult } from '../../../src/core/outbound/http.ts';
import { memoryPair } from '../../../src/core/transport/memory.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

/** ignores: it does not answer the message. mute: from then on it answers nothing on that connection. */
export type Fault = 'none' | 'away' | 'slow' | 'ignores' | 'mute' | 'closes' | 'refuses';

export interface Behaviour {
  readonly fault: Fault;
  /** marked: the messages whose payload has the mark, on one topic or on many. */
  readonly on: 'all' | 'marked';
  /** The MQTT reason code or HTTP status of a refusal. */
  readonly code?: number;
}

export const WELL: Behaviour = { fault: 'none', on: 'all' };
/** A payload is its number, the mark or not, and padding. */
export const MARK = '!';
const SLOW_MS = 300;
/** A topic on which the remote broker allows nothing. */
export const FORBIDDEN = 'typo/';
/** The topic on which it unpacks batches, as a hub does. */
export const BATCHES = 'batches';

export class FarEnd {
  behaviour = WELL;
  /** The numbers of the messages that it has taken, in order. */
  readonly taken: number[] = [];
  /** Its behaviour at each attempt of each message. */
  readonly attempts = new Map<number, Behaviour[]>();
  connectionCount = 0;
  /** If set, it judges each request by the numbers of its messages, in place of `behaviour`. */
  decide: ((numbers: number[]) => Omit<Behaviour, 'on'>) | null = null;
  /** The delay of the remote broker's and the service's answers. */
  roundTripMs = 0;
  /** If set, it is asked for each answer of the remote broker, of whatever type. */
  dropsAnswer: (() => boolean) | null = null;
  private delayed = { sinceMs: -1, steps: [] as (() => void)[] };
  /** The stamps of the messages that it has taken out of batches. */
  private readonly stamps = new Set<string>();
  private readonly clock: Clock;
  private readonly connections = new Set<Connection>();
  /** The QoS 2 messages of the remote broker's session that are not released; null = it has no session. */
  private session: Map<number, string> | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  hangUp(): void {
    for (const connection of this.connections) connection.destroy();
    this.connections.clear();
  }

  private answerTo(...payloads: string[]): Omit<Behaviour, 'on'> {
    const { behaviour, attempts } = this;
    const numbers = payloads.map((payload) => Number.parseInt(payload, 10));
    if (this.decide !== null) return this.decide(numbers);
    for (const number of numbers) attempts.set(number, [...(attempts.get(number) ?? []), behaviour]);
    return behaviour.on === 'all' || payloads.some((payload) => payload.includes(MARK)) ? behaviour : WELL;
  }

  /** Runs `then` after a round trip. All of one moment share a timer, since the fake clock searches its timers. */
  private later(then: () => void): void {
    const nowMs = this.clock.mono();
    if (this.roundTripMs === 0) then();
    else if (this.delayed.sinceMs === nowMs) this.delayed.steps.push(then);
    else {
      const steps = [then];
      this.delayed = { sinceMs: nowMs, steps };
      this.clock.after(this.roundTripMs, () => {
        for (const step of steps) step();
      });
    }
  }

  take(payload: string): void {
    this.taken.push(Number.parseInt(payload, 10));
  }

  private unpack(batch: readonly BatchedMessage[]): void {
    for (const { stream, serial, payload } of batch) {
      if (!this.stamps.has(stream + serial)) this.take(String(payload));
      this.stamps.add(stream + serial);
    }
  }

  async dial(protocol: 'mqtt' | 'pull0' | 'rep0'): Promise<Connection> {
    if (this.behaviour.fault === 'away') throw new Error('connection refused');
    const [ours, theirs] = memoryPair();
    this.connectionCount++;
    this.connections.add(theirs);
    theirs.onClose(() => this.connections.delete(theirs));
    if (protocol === 'mqtt') this.serveMqtt(theirs);
    else this.serveSp(theirs, protocol);
    // SP sockets trust a memory connection to lose nothing.
    return Object.assign(ours, { kind: 'tcp' });
  }

  post({ body, timeoutMs }: HttpCall): Promise<HttpResult> {
    const result = (status: number | null, failure: HttpResult['failure'] = null): HttpResult => {
      return { status, failure, why: `${failure ?? status}`, headers: {}, body: Buffer.alloc(0) };
    };
    if (this.behaviour.fault === 'away') return Promise.resolve(result(null, 'unreachable'));
    const payloads: string[] = [JSON.parse(Buffer.from(body ?? []).toString())].flat().map((event) => event.payload);
    const { fault, code = 403 } = this.answerTo(...payloads);
    const after = (ms: number, answer: HttpResult): Promise<HttpResult> =>
      new Promise((resolve) => this.clock.after(Math.max(ms, this.roundTripMs), () => resolve(answer)));
    if (fault === 'refuses') return after(1, result(code));
    if (fault === 'closes') return after(1, result(null, 'cut'));
    if (fault === 'ignores' || fault === 'mute') return after(timeoutMs, result(null, 'cut'));
    for (const payload of payloads) this.take(payload);
    return after(fault === 'slow' ? SLOW_MS : 1, result(200));
  }

  /** Passes the input to `handle`, which returns how much of it it has used, or -1 to read no more. */
  private read(connection: Connection, handle: (input: Buffer) => number): void {
    let input: Buffer | null = Buffer.alloc(0);
    connection.onData((chunk) => {
      if (input !== null) input = Buffer.concat([input, chunk]);
      for (let used = 1; input !== null && used > 0; input = used < 0 ? null : input.subarray(used))
        used = handle(input);
    });
  }

  private serveMqtt(connection: Connection): void {
    const [frame, scan, publication] = [newFrame(), newScan(), new Publication(CLIENT)];
    let version: Version = 4;
    let previous: Omit<Behaviour, 'on'> = WELL;
    const write = (bytes: Buffer): void => {
      if (this.dropsAnswer?.() !== true) this.later(() => connection.write(bytes, () => {}));
    };
    const published = (): boolean => {
      const { qos, packetId, topic } = publication;
      const payload = Buffer.from(publication.payload()).toString();
      const type = qos === 1 ? types.PUBACK : types.PUBREC;
      const forbidden = { ...this.behaviour, fault: 'refuses' } as const;
      const batch =
        topic === BATCHES ? (decodeBatch(Buffer.from(publication.payload()), 1 << 24) as BatchedMessage[]) : null;
      const messages = batch ?? [{ topic, payload }];
      const follows =
        batch !== null && isChained(publication.payload()) && ['refuses', 'ignores'].includes(previous.fault);
      if (messages.some((one) => one.topic.startsWith(FORBIDDEN))) previous = forbidden;
      else if (!follows) previous = this.answerTo(...messages.map((one) => String(one.payload)));
      const { fault, code = 0x87 } = previous;
      if (!follows && messages.length === 1) previous = WELL;
      if (fault === 'closes' || (fault === 'refuses' && version < 5)) this.later(() => connection.destroy());
      else if (fault === 'refuses' && qos > 0) write(encodeAck(5, type, packetId, code));
      if (fault !== 'none' && fault !== 'slow') return fault === 'ignores' || (fault === 'refuses' && version === 5);
      if (batch !== null) this.unpack(batch);
      else if (qos < 2) this.take(payload);
      else if (this.session?.has(packetId) === false) this.session.set(packetId, payload);
      const acknowledge = (): void => write(encodeAck(version, type, packetId, 0));
      if (qos > 0 && fault === 'slow') this.clock.after(SLOW_MS, acknowledge);
      else if (qos > 0) acknowledge();
      return true;
    };
    this.read(connection, (input) => {
      if (readFrame(input, 0, input.length, frame, 1 << 28) !== 1) return 0;
      if (frame.type === types.PUBLISH) {
        decodePublish(input, frame, version, scan, publication);
        return published() ? frame.end : -1;
      }
      const packet = decodePacket(version, input, frame, 'client');
      if (packet.type === types.CONNECT) {
        const sessionPresent = !packet.cleanStart && this.session !== null;
        version = packet.version;
        if (!sessionPresent) this.session = new Map();
        write(encodePacket(version, { type: types.CONNACK, sessionPresent, reasonCode: 0, properties: null }));
      } else if (packet.type === types.PINGREQ) write(encodePacket(version, { type: types.PINGRESP }));
      else if (packet.type === types.PUBREL) {
        const payload = this.session?.get(packet.packetId);
        if (payload !== undefined) this.take(payload);
        this.session?.delete(packet.packetId);
        write(encodeAck(version, types.PUBCOMP, packet.packetId, 0));
      }
      return frame.end;
    });
  }

  private serveSp(connection: Connection, protocol: 'pull0' | 'rep0'): void {
    const write = (bytes: Buffer): void => connection.write(bytes, () => {});
    let greeted = false;
    write(Buffer.from([0, 0x53, 0x50, 0, 0, protocol === 'pull0' ? 0x51 : 0x31, 0, 0]));
    this.read(connection, (input) => {
      if (input.length < 8) return 0;
      if (!greeted) {
        greeted = true;
        return 8;
      }
      const end = 8 + input.readUInt32BE(4);
      if (input.length < end) return 0;
      const payload = input.toString('utf8', protocol === 'pull0' ? 8 : 12, end);
      const { fault } = this.answerTo(payload);
      // A worker has no way to refuse: it is the result that is denied.
      const answers = fault === 'none' || fault === 'slow' || (fault === 'refuses' && protocol === 'rep0');
      if (!answers && protocol === 'rep0' && fault !== 'closes') return end;
      if (!answers) {
        connection.destroy(true);
        return -1;
      }
      const echo = Buffer.from(input.subarray(0, end));
      if (protocol === 'pull0') this.take(payload);
      else if (fault === 'slow') this.clock.after(SLOW_MS, () => write(echo));
      else write(echo);
      return end;
    });
  }
}
