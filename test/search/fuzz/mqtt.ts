// Well-formed MQTT packets over few topics and packet ids, so that they interact, and a strict reader of streams. Used
// by the targets that hold conversations.
import type { SendingSide } from '../../../src/core/mqtt/codec/codec.ts';
import { PacketCutter } from '../../../src/core/mqtt/codec/cutter.ts';
import type { Qos, Version } from '../../../src/core/mqtt/packet.ts';
import * as types from '../../../src/core/mqtt/packet-type.ts';
import type { Properties } from '../../../src/core/mqtt/property.ts';
import { type AnyPacket, decodeFrame, type PublishPacket } from '../../harness/packets.ts';
import type { Random } from '../../harness/random.ts';

const TOPICS = ['a', 'a/b', 'b', 't/a', 'secret/a', 't/secret/a', '$delayed/1/secret/a', '$SYS/a', '/'];
const FILTERS = [...TOPICS, '#', 'a/#', '+/b', '$share/g/a/#', '$share/g/secret/a', '$exclusive/secret/a'];
export const ACKS = [types.PUBACK, types.PUBREC, types.PUBREL, types.PUBCOMP] as const;
/** Every byte of every payload. */
export const FILLING = 0x78;

/** About a third of these properties; none before 5.0. */
export function someOf(version: Version, random: Random, all: Properties): Properties | null {
  return version < 5 ? null : Object.fromEntries(Object.entries(all).filter(() => random.below(3) === 1));
}

export function publish(version: Version, random: Random): PublishPacket {
  const qos = random.below(3) as Qos;
  const properties = someOf(version, random, {
    topicAlias: 1 + random.below(2),
    messageExpiryInterval: 2,
    responseTopic: 't/r',
    userProperties: [['k', 'v']],
  });
  return {
    type: types.PUBLISH,
    topic: properties?.topicAlias !== undefined && random.below(4) === 1 ? '' : random.pick(TOPICS),
    payload: Buffer.alloc(random.pick([8, 0, 120, 3000]), FILLING),
    qos,
    dup: qos > 0 && random.below(8) === 1,
    retain: random.below(4) === 1,
    packetId: qos === 0 ? 0 : 1 + random.below(8),
    properties,
  };
}

/** Any packet that a client may send after CONNECT, though not necessarily in this state. */
export function clientPacket(version: Version, random: Random): AnyPacket {
  const kind = random.below(16);
  if (kind < 7) return publish(version, random);
  const packetId = 1 + random.below(8);
  if (kind === 7) return { type: random.pick(ACKS), packetId, reasonCode: 0, properties: null };
  if (kind === 8) return { type: types.PINGREQ };
  if (kind === 9) return { type: types.DISCONNECT, reasonCode: 0, properties: null };
  const topicFilters = Array.from({ length: 1 + random.below(3) }, () => random.pick(FILTERS));
  if (kind === 10) return { type: types.UNSUBSCRIBE, packetId, topicFilters, properties: null };
  const subscriptions = topicFilters.map((topicFilter) => ({
    topicFilter,
    qos: random.below(3) as Qos,
    noLocal: version === 5 && !topicFilter.startsWith('$share') && random.below(4) === 1,
    retainAsPublished: version === 5 && random.below(2) === 1,
    retainHandling: version === 5 ? random.pick([0, 1, 2] as const) : 0,
  }));
  const properties = someOf(version, random, { subscriptionIdentifiers: [packetId] });
  return { type: types.SUBSCRIBE, packetId, subscriptions, properties };
}

/**
 * A function that takes chunks and throws ProtocolError at the first wrong packet. Topic Aliases are resolved; the
 * topic of an unknown one is empty.
 */
export function reader(
  version: Version,
  from: SendingSide,
  take: (packet: AnyPacket) => void,
  maxBytes = 1 << 20,
): (chunk: Buffer) => void {
  const cutter = new PacketCutter(maxBytes);
  const aliases = new Map<number, string>();
  return (chunk) => {
    cutter.feed(chunk, (bytes) => {
      const packet = decodeFrame(version, bytes, cutter.frame, from);
      if (packet.type === types.PUBLISH && packet.properties?.topicAlias !== undefined) {
        packet.topic ||= aliases.get(packet.properties.topicAlias) ?? '';
        aliases.set(packet.properties.topicAlias, packet.topic);
      }
      take(packet);
      return true;
    });
  };
}
