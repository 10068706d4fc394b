// What the peers of a gateway of the sweep can see of it, as sentences that two gateways can be compared by.
import { readFileSync } from 'node:fs';
import { get as getHttp } from 'node:http';
import { get as getHttps } from 'node:https';
import { connect as connectSocket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, connectAsync, type IClientOptions, MqttClient } from 'mqtt';
import { testGateway } from '../../harness/gateway.ts';
import { loadBalancer, type Traffic, tlsOf } from './traffic.ts';
import { fill, type Places, type World } from './world.ts';

/** Begins the sights of servers and bridged peers, which come when they come. */
const LATE = 'elsewhere: ';
const LEAST_ROUNDS = 3;

/** Visits the gateway, then sends messages until the late ones among `awaited` have been seen. Sorted. */
export async function look(
  traffic: Traffic,
  world: World,
  places: Places,
  awaited: readonly string[],
  patienceMs: number,
): Promise<string[]> {
  const { visit = [], peer: conf, password = 'pw' } = fill(traffic, places);
  const sights = new Set<string>();
  const peer = conf && (await testGateway(JSON.stringify({ listeners: { tcp: { bind: '127.0.0.1:0' } }, ...conf }), 0));
  const balancer = visit.some((url) => url.includes(`:${places.other}`)) ? loadBalancer(places) : null;
  const main = `mqtt://127.0.0.1:${places.main}`;
  const ann = { username: 'ann', password };
  const others = [places.tcp, ...(peer ? [peer.port] : [])].map((port) => connectAsync(`mqtt://127.0.0.1:${port}`));
  const clients = await Promise.all(others);
  world.calls.clear();
  try {
    for (const [i, url] of [main, ...visit].entries())
      for (const [how, tls] of Object.entries(waysTo(url, places)))
        for (const [who, login] of Object.entries({ ann, nameless: {}, wrong: { username: 'bob', password: 'no' } })) {
          const seen = url.startsWith('http') ? request(url, tls, login) : session(url, { ...tls, ...login });
          sights.add(`${who} at address ${i} ${how}: ${await seen}`);
        }
    const own = connect(main, { ...ann, reconnectPeriod: 0 }).on('error', () => {});
    clients.push(own);
    for (const [i, client] of clients.entries()) {
      client.on('message', (topic, payload) => {
        if (!topic.startsWith('batches/') && String(payload).includes('"n"'))
          sights.add(`${LATE}client ${i} gets ${topic} ${payload}`);
      });
      client.subscribe('#', { qos: 1 }, () => {});
    }
    const endMs = performance.now() + patienceMs;
    const waits = (): boolean => awaited.some((one) => one.startsWith(LATE) && !sights.has(one));
    for (let round = 0; round < LEAST_ROUNDS || (waits() && performance.now() < endMs); round++) {
      for (const [i, client] of clients.entries()) client.publish('a/1', `{"n":${i}}`, { qos: 1 }, () => {});
      await pause(100);
      for (const call of world.calls) sights.add(`${LATE}a request for ${call}`);
    }
  } finally {
    for (const client of clients) client.end(true);
    balancer?.close();
    await peer?.stop();
  }
  return [...sights].map((sight) => sight.replaceAll(String(places.name), '<name>')).sort();
}

/** These clients know only the root authority, as devices do. */
function waysTo(url: string, places: Places): Record<string, object> {
  if (url.endsWith('#psk') || !/^(mqtts|wss|https)/.test(url)) return { plainly: tlsOf(url, places) };
  const [ca, key, cert] = [places.root, places.key, places.chain].map((file) => readFileSync(file));
  const ways = { 'without a certificate': { ca }, 'with a certificate': { ca, key, cert } };
  return Object.fromEntries(Object.entries(ways).map(([how, tls]) => [how, { ...tls, wsOptions: tls }]));
}

function request(url: string, tls: object, { username, password }: IClientOptions): Promise<string> {
  const options = { ...tls, agent: false, auth: username && `${username}:${password}` };
  return new Promise((resolve) => {
    const get = url.startsWith('https') ? getHttps : getHttp;
    get(url, options, (response) => resolve(`${response.resume().statusCode}`)).on('error', () => resolve('closed'));
  });
}

/** The answers to a CONNECT, a SUBSCRIBE and a PUBLISH. */
function session(url: string, given: IClientOptions): Promise<string> {
  const options = { reconnectPeriod: 0, protocolVersion: 5, clientId: 'visitor', ...given } as const;
  const client = url.startsWith('/') ? new MqttClient(() => connectSocket(url), options) : connect(url, options);
  const seen: unknown[] = [];
  return new Promise<string>((resolve) => {
    client.on('error', () => {}).on('close', () => resolve(`${JSON.stringify(seen)}, then closed`));
    client.on('packetreceive', (packet) => {
      if (!/ack$/.test(packet.cmd)) return;
      const { cmd, reasonCode, granted, properties } = packet as unknown as Record<string, unknown>;
      seen.push([cmd, reasonCode, granted, properties]);
      if (cmd === 'suback') client.publish('z/1', 'x', { qos: 1 }, () => {});
      if (cmd === 'puback') resolve(JSON.stringify(seen));
    });
    client.once('connect', () => client.subscribe(['a/#', '$exclusive/b', '$share/g/c'], { qos: 2 }, () => {}));
  }).finally(() => client.end(true));
}
