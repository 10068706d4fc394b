// Fuzz target: an MQTT bridge against a remote broker that lies. It stops acknowledging, acknowledges twice, with the
// wrong packet or for ids it never got, refuses, closes at any point, and comes back with other limits or a session
// that it does not have. Invariants: the limits of each CONNACK are kept; once the remote behaves, every message has
// been acknowledged by it or is counted as dropped, and the spool is empty. The only exceptions are messages
// that were written at QoS 0 to a connection that then closed. A message is dropped only if it is too large, was
// refused, or has ended as many connections on its own as queue-details.md allows for a dead letter.
import assert from 'node:assert/strict';
import { parser } from 'mqtt-packet';
import type { AckPacket } from '../../../src/core/mqtt/packet.ts';
import {
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBREC,
  PUBREL,
  SUBACK,
} from '../../../src/core/mqtt/packet-type.ts';
import type { Properties } from '../../../src/core/mqtt/property.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import type { FuzzTarget } from '../../harness/fuzz.ts';
import { MqttBench, mqttForward, mqttSubscription, type Received, type RemoteCall } from '../../harness/mqtt-remote.ts';
import { encodeAny } from '../../harness/packets.ts';
import { settled } from '../../harness/proxy-parts.ts';
import type { Random } from '../../harness/random.ts';
import { ACKS, publish, someOf } from './mqtt.ts';

const MOST_STEPS = 50;
const TOO_LARGE = 200;
const ATTEMPTS = { closed: 3, silent: 2 } as const;
const LIMITS: Properties = { receiveMaximum: 2, maximumPacketSize: 150, retainAvailable: false };

/** The remote's records across all its connections. */
interface Memory {
  readonly payloadsById: Map<number, string>;
  /** Payloads that it has acknowledged, or that were written to it at QoS 0. */
  readonly taken: Set<string>;
  /** Payloads that it has refused, or that have used up their attempts. */
  readonly blamed: Set<string>;
  readonly proven: Set<'qos 2' | 'retain'>;
  /** By payload: the attempts that have ended with the connection, while no other message was unanswered. */
  readonly attempts: Map<string, number>;
}

/** The remote's side of one connection. */
class Liar {
  readonly call: RemoteCall;
  /** Its last step was to let time pass, so an end of the connection is a timeout. */
  silent = false;
  /** Unanswered messages and PUBREL ids. */
  private open: Received[] = [];
  private readonly released: number[] = [];
  private readonly limits: Properties | null;
  private readonly memory: Memory;

  constructor(call: RemoteCall, limits: Properties | null, memory: Memory) {
    this.call = call;
    this.limits = limits;
    this.memory = memory;
  }

  async listen(): Promise<void> {
    await settled(4);
    const { call, limits, open } = this;
    const { publishes, packets } = call.drain();
    for (const packet of packets) {
      if (packet.type === PUBREL) this.released.push(packet.packetId);
      if (packet.type === PINGREQ) call.send(encodeAny(call.version, { type: PINGRESP }));
    }
    for (const message of publishes) {
      const first = open.find(({ packetId }) => packetId === message.packetId);
      // Before 5.0, an overdue QoS 1 message may be sent again on the same connection.
      if (call.version < 5 && message.dup && message.qos === 1 && first?.payload === message.payload) continue;
      assert(first === undefined, 'a packet id is in use twice');
      if (message.qos > 0) {
        this.memory.payloadsById.set(message.packetId, message.payload);
        open.push(message);
      }
      assert(open.length <= (limits?.receiveMaximum ?? Infinity), 'above Receive Maximum');
      assert(message.qos <= (limits?.maximumQos ?? 2), 'above Maximum QoS');
      assert(message.payload.length < (limits?.maximumPacketSize ?? Infinity), 'above Maximum Packet Size');
      assert(!message.retain || limits?.retainAvailable !== false, 'RETAIN is not available');
    }
  }

  /** Any acknowledgement. PUBACK and PUBREC answer a message of either QoS, PUBREL and PUBCOMP none. */
  ack(type: AckPacket['type'], packetId: number, reasonCode = 0): void {
    const payload = this.memory.payloadsById.get(packetId);
    if (payload !== undefined && (type === PUBACK || type === PUBREC)) {
      const message = reasonCode < 0x80 ? this.open.find((one) => one.packetId === packetId) : undefined;
      if (message?.qos === 2) this.memory.proven.add('qos 2');
      if (message?.retain) this.memory.proven.add('retain');
      this.open = this.open.filter((message) => message.packetId !== packetId);
      this.memory[reasonCode < 0x80 ? 'taken' : 'blamed'].add(payload);
    }
    this.call.ack(type, packetId, reasonCode);
  }

  /** Call once, when the connection has ended. */
  ended(): void {
    const { open, memory } = this;
    if (open.length !== 1) return;
    const [{ payload, qos, retain }] = open;
    // One attempt is enough for a feature that the remote has not accepted yet.
    const isUnproven = (qos === 2 && !memory.proven.has('qos 2')) || (retain && !memory.proven.has('retain'));
    const attempts = (memory.attempts.get(payload) ?? 0) + 1;
    memory.attempts.set(payload, attempts);
    if (this.silent ? attempts >= ATTEMPTS.silent : isUnproven || attempts >= ATTEMPTS.closed)
      memory.blamed.add(payload);
  }

  behave(): void {
    for (const { qos, packetId } of [...this.open]) this.ack(qos === 1 ? PUBACK : PUBREC, packetId);
    for (const packetId of this.released.splice(0)) this.ack(PUBCOMP, packetId);
  }

  lie(random: Random): void {
    const { call } = this;
    const { version } = call;
    const packetId = [...this.memory.payloadsById.keys()].at(-1 - random.below(8)) ?? 1;
    const kind = random.below(12);
    if (kind < 7) {
      const type = random.pick(ACKS);
      const codes = type === PUBACK || type === PUBREC ? [0, 0x10, 0x87, 0x97] : [0, 0x92];
      const reasonCode = version === 5 ? random.pick(codes) : 0;
      for (let left = random.pick([1, 2]); left > 0; left--) this.ack(type, packetId, reasonCode);
    } else if (kind === 7) call.send(encodeAny(version, publish(version, random)));
    else if (kind === 8)
      call.send(encodeAny(version, { type: SUBACK, packetId, reasonCodes: [2, 0x80], properties: null }));
    else if (kind === 9) call.send(encodeAny(version, { type: DISCONNECT, reasonCode: 0, properties: null }));
    else if (kind === 10) call.accept();
    else call.drop();
  }
}

/** Adds the payloads that the bridge writes at QoS 0, whether or not the connection lasts until they are read. */
function noteQos0(connection: Connection, protocolVersion: 4 | 5, taken: Set<string>): void {
  const written = parser({ protocolVersion }).on('packet', (packet) => {
    if (packet.cmd === 'publish' && packet.qos === 0) taken.add(packet.payload.toString());
  });
  const write = connection.write.bind(connection);
  connection.write = (bytes, done) => {
    written.parse(Buffer.from(bytes));
    write(bytes, done);
  };
}

export const target: FuzzTarget = {
  async once(random) {
    const protoVer = random.pick([4, 5] as const);
    const rules = { forwards: [mqttForward('up/#')], subscription: [mqttSubscription('a/#')] };
    const bench = new MqttBench(
      { protoVer, cleanStart: random.below(3) === 1, backoffMaxMs: 1000, ...rules },
      [],
      true,
    );
    const taken = new Set<string>();
    const memory: Memory = {
      taken,
      blamed: new Set(),
      proven: new Set(),
      attempts: new Map(),
      payloadsById: new Map(),
    };
    bench.onDial = (connection) => noteQos0(connection, protoVer, taken);
    const answer = async (honest: boolean, before?: Liar): Promise<Liar> => {
      before?.ended();
      await bench.clock.advanceAsync(1000);
      const limits = honest ? null : someOf(protoVer, random, { ...LIMITS, maximumQos: random.below(2) });
      const liar = new Liar(await bench.call(), limits, memory);
      liar.call.accept(limits, !honest && random.below(2) === 0);
      await liar.listen();
      return liar;
    };
    bench.bridge.take();
    void bench.bridge.start();
    let liar = await answer(false);
    const sent: string[] = [];
    for (let step = 0, kind = 1; kind !== 0 && step < MOST_STEPS; step++, kind = random.below(40)) {
      if (liar.call.closed) liar = await answer(false, liar);
      else if (kind < 16) {
        const payload = `${sent.length}`.padEnd(random.pick([1, 1, TOO_LARGE]));
        sent.push(payload);
        bench.publish('up/a', payload, random.pick([1, 2] as const), kind === 2);
      } else if (kind < 32) liar.lie(random);
      else if (kind < 37) liar.behave();
      else await bench.clock.advanceAsync(random.pick([1100, 6000]));
      liar.silent = kind >= 37;
      await liar.listen();
    }
    for (let turn = 0; turn < 4 * MOST_STEPS && bench.spool.entries.length > 0; turn++) {
      if (liar.call.closed) liar = await answer(true, liar);
      liar.behave();
      await bench.clock.advanceAsync(500);
      await liar.listen();
    }
    assert.equal(bench.spool.entries.length, 0, 'messages are stuck');
    const dropped = bench.dropped('refused-by-remote') + bench.dropped('too-large');
    const missing = sent.filter((payload) => !taken.has(payload));
    assert(missing.length <= dropped, `${missing.length} are missing, ${dropped} counted as dropped`);
    const lost = missing.filter((payload) => !memory.blamed.has(payload) && payload.length < TOO_LARGE);
    assert.deepEqual(lost, [], 'dropped, though neither refused, nor closed on, nor too large');
    await Promise.all([bench.bridge.stop(0, false), bench.clock.advanceAsync(10)]);
  },
};
