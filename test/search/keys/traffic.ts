// Clients and peers that make a gateway of the sweep use its settings.
import { readFileSync } from 'node:fs';
import { connect as connectSocket, createServer, type Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, type IClientOptions, MqttClient } from 'mqtt';
import { testGateway } from '../../harness/gateway.ts';
import { fill, type Places, PSK } from './world.ts';

export interface Traffic {
  /** URLs for MQTT clients beside the main listener, or for HTTP. The port <other> adds a PROXY header. */
  readonly visit?: readonly string[];
  /** The configuration of a second gateway, as the peer of an NNG bridge. */
  readonly peer?: object;
  /** The password of the user ann. */
  readonly password?: string;
}

const PAUSE_MS = 20;

/**
 * Clients log in rightly and wrongly, subscribe, publish and leave, again and again until `isDone`. That gets the
 * sum of the pauses, so a slow processor, or another mode that keeps this process busy, uses up no patience.
 */
export async function exercise(traffic: Traffic, places: Places, isDone: (pausedMs: number) => boolean): Promise<void> {
  let pausedMs = 0;
  if (isDone(pausedMs)) return;
  const { visit = [], peer: conf, password = 'pw' } = fill(traffic, places);
  const peer = conf && (await testGateway(JSON.stringify({ listeners: { tcp: { bind: '127.0.0.1:0' } }, ...conf }), 0));
  const balancer = visit.some((url) => url.includes(`:${places.other}`)) ? loadBalancer(places) : null;
  const ports = [places.main, places.tcp, ...(peer ? [peer.port] : [])];
  const urls = [...ports.map((port) => `mqtt://127.0.0.1:${port}`), ...visit];
  for (let round = 0; !isDone(pausedMs); round++) {
    const clients = urls.flatMap((url, i) => {
      if (url.startsWith('http')) return request(url);
      const id = (who: string): string => `${who}-${places.name}-${i}`;
      const logins: IClientOptions[] = [
        { clientId: id('kept'), username: 'ann', password, clean: false },
        { clientId: '', username: 'ann', password, protocolVersion: round % 2 ? 4 : 5 },
        { clientId: id('wrong'), username: 'bob', password: 'wrong' },
        { clientId: id('nameless') },
      ];
      return logins.map((login) => visitor(url, places, login));
    });
    for (let i = 0; i < 10 + 5 * round && !isDone(pausedMs); i++) {
      await pause(PAUSE_MS);
      pausedMs += PAUSE_MS;
    }
    for (const client of clients) client.end(true);
  }
  balancer?.close();
  await peer?.stop();
}

export function loadBalancer({ own, other }: Places): Server {
  return createServer((client) => {
    const server = connectSocket(Number(own), '127.0.0.1');
    server.write(`PROXY TCP4 127.0.0.1 127.0.0.1 9 ${own}\r\n`);
    for (const [from, to] of [
      [client, server],
      [server, client],
    ])
      from
        .on('error', () => {})
        .on('close', () => to.destroy())
        .pipe(to);
  }).listen(Number(other), '127.0.0.1');
}

function request(url: string): [] {
  const headers = { authorization: `Basic ${btoa('ann:pw')}` };
  void fetch(url, { headers, signal: AbortSignal.timeout(2000) }).catch(() => {});
  return [];
}

export function tlsOf(url: string, places: Places): object {
  if (!/^(mqtts|wss)/.test(url)) return {};
  const [ca, key, cert] = [places.ca, places.key, places.cert].map((file) => readFileSync(file));
  const psk = {
    ciphers: 'PSK',
    maxVersion: 'TLSv1.2',
    pskCallback: () => ({ identity: 'ann', psk: Buffer.from(PSK, 'hex') }),
  };
  const tls = { rejectUnauthorized: false, ...(url.endsWith('#psk') ? psk : { ca, key, cert }) };
  return { ...tls, wsOptions: tls };
}

const TOPICS = ['a/1', 'z/1', '$delayed/1/a/2', 'batches/1', 'spBv1.0/g/NBIRTH/n', 'spBv1.0/g/NDATA/m'];

function visitor(url: string, places: Places, login: IClientOptions): MqttClient {
  const options = { reconnectPeriod: 0, ...tlsOf(url, places), ...login };
  const client = url.startsWith('/') ? new MqttClient(() => connectSocket(url), options) : connect(url, options);
  return client
    .on('error', () => {})
    .once('connect', () => {
      client.subscribe(['a/#', '$exclusive/b', '$share/g/a/1'], { qos: 1 }, () => {});
      for (const topic of TOPICS)
        for (const payload of ['{"n":1}', '{"n":9}', 'text'])
          client.publish(topic, payload, { qos: 1, retain: topic === 'a/1' && login.clean === false }, () => {});
    });
}
