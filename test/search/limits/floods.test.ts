// The time model (attack.ts) for floods: of each packet over each transport, of frames and records that carry little
// or nothing, of TLS handshakes and of password hashes.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setImmediate as nextRound } from 'node:timers/promises';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createWebSocketStream, WebSocket } from 'ws';
import { PBKDF2 } from '../../../src/core/credentials/hash-formats.ts';
import { BINARY, encodeFrame, PING, PONG } from '../../../src/core/transport/ws/frames.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { freePort } from '../../harness/port.ts';
import { sampled } from '../../harness/rounds.ts';
import { START_LIMIT_MS, startTarget, withstands } from './attack.ts';
import { bytesOf, repeated, spPeer, type WatchedGateway, Wire } from './watch.ts';

const MB = 1024 * 1024;
const TRUSTING = { host: '127.0.0.1', rejectUnauthorized: false };
const CHUNKED = 'Host: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked';
const ports = { tcp: 0, tls: 0, ws: 0, wss: 0, https: 0, metrics: 0, proxy: 0 };
let gateway: WatchedGateway;
let authority: Authority;

async function configuration(): Promise<string> {
  for (const name of Object.keys(ports)) Reflect.set(ports, name, await freePort());
  const { key, cert } = authority.issue({ name: 'localhost' });
  const tls = `keyfile = "${key}", certfile = "${cert}"`;
  // One such hash takes longer than the loop may be blocked.
  const hash = await PBKDF2.create(Buffer.from('right'), 200_000);
  writeFileSync(`${authority.folder}/users`, `user:${hash}\n`, { mode: 0o600 });
  return `
    listeners.tcp { bind = "127.0.0.1:${ports.tcp}", connect_timeout = 60s }
    listeners.ssl { bind = "127.0.0.1:${ports.tls}", ${tls}, connect_timeout = 60s }
    listeners.ws { bind = "127.0.0.1:${ports.ws}" }
    listeners.wss { bind = "127.0.0.1:${ports.wss}", ${tls}, connect_timeout = 60s }
    http_server { port = ${ports.https}, username = admin, password = "${hash}", tls { ${tls} } }
    metrics { bind = "127.0.0.1:${ports.metrics}", auth = none }
    persistence.enable = false
    auth { allow_anonymous = true, password_file = "${authority.folder}/users" }
    proxy.front { enable = true, bind = "127.0.0.1:${ports.proxy}", default = here }
    proxy.front.topics = [{ filter = "#", upstream = here }]
    upstreams.here { servers = [{ addr = "127.0.0.1:${ports.tcp}" }] }
    bridges.nng.sub.in {
      enable = true, sub_url = "tcp://127.0.0.1:0", mode = listen
      subscription = [{ remote_topic = "", local_topic = "nng" }]
    }`;
}

async function webSocket(kind: 'ws' | 'wss'): Promise<{ stream: Duplex; below: Socket }> {
  const socket = new WebSocket(`${kind}://127.0.0.1:${ports[kind]}/mqtt`, 'mqtt', TRUSTING);
  const [response] = await once(socket, 'upgrade');
  return { stream: createWebSocketStream(socket), below: response.socket };
}

const DIAL = {
  tcp: async () => connect(ports.tcp, '127.0.0.1'),
  tls: async () => connectTls(ports.tls, TRUSTING),
  ws: async () => (await webSocket('ws')).stream,
  wss: async () => (await webSocket('wss')).stream,
  'the proxy': async () => connect(ports.proxy, '127.0.0.1'),
};

const ack = (first: number): Buffer => Buffer.of(first, 2, 0, 7);
const publish = (how: Parameters<typeof bytesOf.publish>[2]): Buffer => bytesOf.publish('p', Buffer.of(1), how);
const FLOODS = [
  ...[bytesOf.ping, ...[0x40, 0x50, 0x62, 0x70].map(ack)].map((packet) => repeated(packet, MB / 4)),
  repeated(bytesOf.subscribe(['flood/#']), MB / 4),
  repeated(bytesOf.unsubscribe(['flood/#']), MB / 4),
  repeated(publish({ qos: 1 }), MB / 4),
  repeated(Buffer.concat([publish({ qos: 2, packetId: 7 }), ack(0x62)]), MB / 4),
  repeated(publish({ properties: repeated(Buffer.of(0x26, 0, 1, 97, 0, 1, 98), 7000) }), 4 * MB),
  repeated(publish({ retain: true }), 2 * MB),
];

describe.skipIf(!hasOpenssl())('floods (needs openssl)', () => {
  beforeAll(async () => {
    authority = new Authority();
    gateway = await startTarget(await configuration());
  }, START_LIMIT_MS);

  afterAll(async () => {
    await gateway.stop();
    authority.remove();
  });

  test.each(sampled(Object.entries(DIAL), 3))('of every packet of a session over %s', (name, dial) =>
    withstands(gateway, async () => {
      for (const flood of FLOODS) {
        const wire = await new Wire(await dial()).login('flood');
        wire.send(flood);
        wire.send(Buffer.of(0xe0, 0));
        await wire.until(() => false);
        // The proxy closes a connection that repeats a packet identifier.
        if (name !== 'the proxy') expect(wire.came[14]).toBe(0);
      }
      return [];
    }),
  );

  test.each(['ws', 'wss'] as const)('of frames without payload over %s', (kind) =>
    withstands(gateway, async () => {
      const { stream, below } = await webSocket(kind);
      const wire = await new Wire(stream).login('frames');
      for (const opcode of [BINARY, PING, PONG]) below.write(repeated(encodeFrame(opcode, Buffer.of(), true), 8 * MB));
      await wire.ping();
      return [wire];
    }),
  );

  test('of TLS records of one byte', () =>
    withstands(gateway, async () => {
      const wire = await new Wire(await DIAL.tls()).login('records');
      // The buffers of both sockets grow with a large packet.
      wire.send(bytesOf.publish('p', Buffer.alloc(8 * MB)));
      await wire.ping();
      await gateway.atOnce(async () => {
        for (const byte of bytesOf.publish('p', Buffer.alloc(60_000))) await wire.sent(Buffer.of(byte));
      });
      await wire.ping();
      return [wire];
    }));

  test('of SP frames of one byte', () =>
    withstands(gateway, async () => {
      const peer = spPeer(gateway.nng[0]);
      await once(peer.end(repeated(Buffer.of(0, 0, 0, 0, 0, 0, 0, 1, 97), 32 * MB)), 'close');
      return [];
    }));

  test('of CONNECT, AUTH and DISCONNECT, with one client id and a will', () =>
    withstands(gateway, async () => {
      const login = bytesOf.connect('same', { will: { topic: 'will', payload: Buffer.of(1) } });
      const endings = [login, Buffer.of(0xf0, 0), Buffer.of(0xe0, 0)].map((packet) => repeated(packet, 10_000));
      const visit = async (ending: Buffer): Promise<void> => {
        const wire = await Wire.open(ports.tcp);
        wire.send(Buffer.concat([login, ending]));
        await wire.until(() => false);
      };
      for (let n = 0; n < 200; n++) await Promise.all(endings.map(visit));
      return [];
    }));

  test.each(['tls', 'wss', 'https'] as const)('of 400 %s handshakes at the same moment', (kind) =>
    withstands(gateway, async () => {
      const sockets = Array.from({ length: 400 }, () => connect(ports[kind], '127.0.0.1'));
      // Connections are accepted in order.
      const last = connectTls(ports[kind], TRUSTING);
      await once(last, 'secureConnect');
      let secured: TLSSocket[] = [];
      await gateway.atOnce(async () => {
        secured = sockets.map((socket) => connectTls({ ...TRUSTING, socket }).resume());
        await nextRound();
      });
      await Promise.all(secured.map((socket) => once(socket, 'session').then(() => socket.destroy())));
      return [{ drop: () => last.destroy() }];
    }),
  );

  test('of passwords to hash, for known and unknown users', () =>
    withstands(gateway, async () => {
      const logins = ['user', 'nobody'].flatMap((username) =>
        ['right', 'wrong', 'x'.repeat(60_000)].map((password) => ({ username, password })),
      );
      const wires = await Promise.all([...logins, ...logins].map((how, n) => Wire.client(ports.tcp, `c${n}`, how)));
      expect(wires.filter((wire) => wire.codes.has(0))).toHaveLength(2);
      const web = connectTls(ports.https, TRUSTING);
      web.write(`GET /api/v4/clients HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic ${btoa('admin:no')}\r\n\r\n`);
      expect(String(await once(web, 'data'))).toMatch(/^HTTP\/1.1 401/);
      return [...wires, { drop: () => web.destroy() }];
    }));

  describe.each(['https', 'metrics', 'ws'] as const)('to the %s port', (kind) => {
    test.each([
      ['of pipelined requests', '', 'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n'],
      ['of requests without a host', '', 'GET / HTTP/1.1\r\n\r\n'],
      ['of chunks of one byte', `POST /api/v4/login HTTP/1.1\r\n${CHUNKED}\r\n\r\n`, '1\r\n \r\n'],
    ])('%s', (_, head, unit) =>
      withstands(gateway, async () => {
        const socket = kind === 'https' ? connectTls(ports.https, TRUSTING) : connect(ports[kind], '127.0.0.1');
        socket.write(head);
        socket.end(repeated(Buffer.from(unit), 4 * MB)).resume();
        await new Promise((resolve) => socket.on('error', () => {}).on('close', resolve));
        return [];
      }),
    );
  });
});
