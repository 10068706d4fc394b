// Fuzz target: the proxy's filter and the broker's decoder as a pair. Client and server talk at once, in pieces; the
// proxy's output is read with the broker's decoder. Invariants: no topic leaves the prefix or passes `deny`; of a
// client that sends whole packets only whole packets arrive, payloads unchanged; the client gets CONNACK first.
import assert from 'node:assert/strict';
import { ProtocolError } from '../../../src/core/base/errors.ts';
import { parseDelayed } from '../../../src/core/broker/policy/delayed-topic.ts';
import type { Version } from '../../../src/core/mqtt/packet.ts';
import { CONNACK, PUBLISH, SUBACK, SUBSCRIBE } from '../../../src/core/mqtt/packet-type.ts';
import { EXCLUSIVE_PREFIX, matches, parseShare } from '../../../src/core/mqtt/topic.ts';
import { ClientFilter, compileFilter } from '../../../src/features/proxy/inspect/filter.ts';
import { FilterGuard } from '../../../src/features/proxy/inspect/guard.ts';
import { FakeClock } from '../../harness/clock.ts';
import { type FuzzTarget, pieces, unless } from '../../harness/fuzz.ts';
import { type AnyPacket, encodeAny } from '../../harness/packets.ts';
import { connectBytes, facts, OPEN_FILTER } from '../../harness/proxy-parts.ts';
import type { Random } from '../../harness/random.ts';
import { clientPacket, FILLING, publish, reader } from './mqtt.ts';

const RULES = { allow: [], deny: ['secret/#'] };

/** The topics and filters of a packet as the broker acts on them. */
function meant(packet: AnyPacket): string[] {
  if (packet.type === PUBLISH) return packet.topic === '' ? [] : [parseDelayed(packet.topic)?.topic ?? packet.topic];
  if (packet.type !== SUBSCRIBE) return [];
  return packet.subscriptions.map(({ topicFilter }) =>
    topicFilter.startsWith(EXCLUSIVE_PREFIX)
      ? topicFilter.slice(EXCLUSIVE_PREFIX.length)
      : (parseShare(topicFilter)?.topicFilter ?? topicFilter),
  );
}

function assertPayload(packet: AnyPacket): void {
  if (packet.type === PUBLISH)
    assert(
      packet.payload.every((byte) => byte === FILLING),
      'a payload has changed',
    );
}

/** The proxy's output on both sides. */
function relay(
  version: Version,
  prefix: string,
  damaged: boolean,
  random: Random,
): Record<'server' | 'client', Buffer[]> {
  const out = { server: [] as Buffer[], client: [] as Buffer[] };
  const connect = connectBytes({ version });
  const options = { ...OPEN_FILTER, prefix, publish: RULES, subscribe: RULES };
  const guard = new FilterGuard({
    client: { write: (_, done) => done() },
    filter: new ClientFilter(compileFilter(options, {}), facts({ version })),
    version,
    keepAlive: 60,
    connectBytes: connect.length,
    cells: { publishDenied: { value: 0 }, subscribeDenied: { value: 0 }, foreign: { value: 0 } },
    clock: new FakeClock(),
    toServer: (bytes) => out.server.push(bytes),
    toClient: (bytes) => out.client.push(bytes),
    hold: () => {},
    onBroken: (error) => assert(damaged, error),
  });
  const ofClient = (): Buffer => {
    const bytes = encodeAny(version, clientPacket(version, random));
    return damaged && random.below(3) === 1 ? random.mutated(bytes) : bytes;
  };
  const ofServer = (): AnyPacket =>
    random.below(4) === 1
      ? { type: SUBACK, packetId: 1 + random.below(8), reasonCodes: [0], properties: null }
      : publish(version, random);
  const up = [connect];
  // CONNACK comes whole: connack.ts waits for its end.
  const down = [encodeAny(version, { type: CONNACK, sessionPresent: false, reasonCode: 0, properties: null })];
  for (let side = 1; side !== 0; side = random.below(40)) {
    if (up.length === 0) up.push(...pieces(Buffer.concat([ofClient(), ofClient()]), random));
    if (down.length === 0) down.push(...pieces(encodeAny(version, ofServer()), random));
    if (side % 2 === 1) guard.fromClient(up.shift() ?? Buffer.alloc(0));
    else guard.fromServer(down.shift()!);
  }
  return out;
}

export const target: FuzzTarget = {
  once(random) {
    const version = random.pick([4, 5] as const);
    const prefix = random.pick(['', 't/']);
    const damaged = random.below(3) === 1;
    const out = relay(version, prefix, damaged, random);
    const broker = reader(version, 'client', (packet) => {
      if (!damaged) assertPayload(packet);
      for (const topic of meant(packet)) {
        // The broker refuses a share that is malformed.
        assert(topic.startsWith(prefix) || topic.startsWith('$share/'), `${topic} is outside of the prefix`);
        assert(!matches(topic, `${prefix}secret/a`), `${topic} has passed`);
      }
    });
    if (damaged) unless(ProtocolError, () => out.server.forEach(broker));
    else out.server.forEach(broker);
    let count = 0;
    const client = reader(version, 'server', (packet) => {
      assert.equal(packet.type === CONNACK, count++ === 0, 'CONNACK is not the first packet');
      assert(packet.type !== PUBLISH || !packet.topic.startsWith('secret/'), 'a denied topic was delivered');
      assertPayload(packet);
    });
    out.client.forEach(client);
  },
};
