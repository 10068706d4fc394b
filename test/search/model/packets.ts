// Builds packets from script actions, with defaults for omitted fields. Used by client.ts.
import type { IConnectPacket, IPublishPacket, ISubscription } from 'mqtt-packet';
import { type Content, type Filter, type Login, PASSWORD, type Version } from './script.ts';

const DAY_SECONDS = 86_400;
const SMALL_PACKET_BYTES = 200;
const LARGE_PAYLOAD_BYTES = 300;
const PROPERTIES = {
  payloadFormatIndicator: true,
  contentType: 'text/plain',
  responseTopic: 'reply',
  correlationData: Buffer.from('42'),
  userProperties: { k: ['2', '1'] },
};

/** `{ properties }` without those that are undefined; nothing before 5.0. */
export function withProperties<T extends object>(version: Version, all: T): { properties?: T } {
  if (version < 5) return {};
  return { properties: Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)) as T };
}

/** `label` becomes the payload and identifies the message. */
export function publishPacket(content: Content, label: string, version: Version): IPublishPacket {
  const { topic = 'a', qos = 1, retain = false, size, expiry } = content;
  const payload = size === 'empty' ? '' : label.padEnd(size === 'large' ? LARGE_PAYLOAD_BYTES : 0, '.');
  const properties = { messageExpiryInterval: expiry, ...(content.properties ? PROPERTIES : {}) };
  return { cmd: 'publish', topic, payload, qos, retain, dup: false, ...withProperties(version, properties) };
}

/** `label` becomes the payload of the will. */
export function connectPacket(login: Login, clientId: string, label: string): IConnectPacket {
  const { version = 5, user, will } = login;
  const packet: IConnectPacket = {
    cmd: 'connect',
    protocolId: version === 3 ? 'MQIsdp' : 'MQTT',
    protocolVersion: version,
    clientId,
    clean: login.clean ?? false,
    keepalive: login.keepAlive ?? 0,
    ...(user === undefined ? {} : { username: user, password: Buffer.from(login.wrongPassword ? 'guess' : PASSWORD) }),
    ...withProperties(version, {
      sessionExpiryInterval: login.expiry ?? DAY_SECONDS,
      receiveMaximum: login.receiveMaximum,
      maximumPacketSize: login.small ? SMALL_PACKET_BYTES : undefined,
      topicAliasMaximum: login.aliases,
    }),
  };
  if (will === undefined) return packet;
  const message = publishPacket(will, label, version);
  const properties = withProperties(version, { ...message.properties, willDelayInterval: will.delay });
  return { ...packet, will: { ...message, ...properties } };
}

export function subscription({ filter = '#', qos = 1, ...options }: Filter, version: Version): ISubscription {
  if (version < 5) return { topic: filter, qos };
  const nl = options.noLocal === true && !filter.startsWith('$share/');
  return { topic: filter, qos, nl, rap: options.retainAsPublished ?? false, rh: options.retainHandling ?? 0 };
}
