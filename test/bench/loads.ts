// Loads that `tidegate bench` cannot generate: messages with a payload of a given format, and logins. Used by
// features.ts.
import { once } from 'node:events';
import net from 'node:net';
import { connectAsync, type IClientOptions } from 'mqtt';
import { encodeConnect } from '../../src/core/mqtt/codec/connect.ts';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { encodeSubscribe } from '../../src/core/mqtt/codec/subscribe.ts';
import { CONNECT, SUBSCRIBE } from '../../src/core/mqtt/packet-type.ts';
import type { Server } from './server.ts';

/** Runs for about that long; returns the number of messages or logins. */
export type Load = (server: Server, seconds: number) => Promise<number>;

/** CONNACK and SUBACK of MQTT 3.1.1. */
const GREETING_BYTES = 9;
const LOGINS_AT_ONCE = 8;

export function packet(topic: string, payload: Buffer): Buffer {
  return encodePublish(4, { topic, payload, qos: 0, retain: false, dup: false, packetId: 0, properties: null });
}

/** One client sends these payloads on `sentOn`, waits until all have come back on `topic`, and begins again. */
export function echo(
  topic: string,
  payloads: readonly Buffer[],
  first: Buffer = Buffer.alloc(0),
  sentOn = topic,
): Load {
  return async ({ port }, seconds) => {
    const block = Buffer.concat(payloads.map((payload) => packet(sentOn, payload)));
    const blockBack = payloads.reduce((sum, payload) => sum + packet(topic, payload).length, 0);
    const socket = net.connect({ port, host: '127.0.0.1', noDelay: true }).resume();
    socket.setTimeout(30_000, () => socket.destroy(new Error(`messages on ${topic} are missing`)));
    const session = { clientId: 'echo', cleanStart: true, keepAlive: 0, bridge: false, will: null, properties: null };
    socket.write(encodeConnect({ type: CONNECT, version: 4, username: null, password: null, ...session }));
    const request = {
      topicFilter: topic,
      qos: 0,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
    } as const;
    socket.write(encodeSubscribe(4, { type: SUBSCRIBE, packetId: 1, subscriptions: [request], properties: null }));
    socket.write(first);
    let blocks = 0;
    for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; ) {
      socket.write(block);
      blocks++;
      while (socket.bytesRead < GREETING_BYTES + blocks * blockBack) await once(socket, 'data');
    }
    socket.destroy();
    return blocks * payloads.length;
  };
}

/** Clients connect and leave; a refusal is an error. */
export function logins(options: (server: Server) => IClientOptions): Load {
  return async (server, seconds) => {
    const endMs = performance.now() + seconds * 1000;
    const all = { host: '127.0.0.1', port: server.port, reconnectPeriod: 0, ...options(server) };
    let count = 0;
    const repeat = async (): Promise<void> => {
      for (; performance.now() < endMs; count++) await (await connectAsync({ ...all })).endAsync();
    };
    await Promise.all(Array.from({ length: LOGINS_AT_ONCE }, repeat));
    return count;
  };
}
