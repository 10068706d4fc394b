// Gives each key that takes a topic template or an address the notations of all its neighbours, of nng and of NanoMQ.
// A value must work in a running gateway, or `check` must point it out.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connectAsync, type MqttClient } from 'mqtt';
import { type Doc, documentOf } from './changes.ts';
import { COMMON } from './modes.ts';
import { Run, type Subject } from './subject.ts';
import { tryLoad } from './sweep.ts';
import { fill, type Places, type World } from './world.ts';

type Conf = Readonly<Record<string, unknown>>;

export interface Trial {
  readonly key: string;
  readonly values: readonly string[];
  conf(value: string): Conf;
  /** Prepares the peers, and returns what to try on the running gateway until it holds. */
  begin(places: Places, atEnd: (() => unknown)[]): Promise<() => Promise<boolean>>;
}

// ---- templates

const PLACEHOLDERS = `{1}/{2} {3} {0} +/+ # {topic} {suffix} {json:n} %c %u \${clientid} \${username} {clientid} $1`;
const TEMPLATES = PLACEHOLDERS.split(' ').map((form) => `<name>/${form}`);
const FILTER = 'a/+/+';
const REMOTE = { server: 'mqtt://127.0.0.1:<tcp>' };

function nng(type: string, keys: object): Conf {
  return { [`bridges.nng.${type}.x`]: { enable: true, [`${type}_url`]: 'inproc://x', ...keys } };
}
const SHOW_FRAMES = nng('sub', { mode: 'dial', subscription: [{ frame: 'payload', local_topic: 'frames' }] });
const MAKE_FRAMES = nng('pub', { mode: 'dial', forwards: [{ local_topic: FILTER, nng_delimiter: ':', from: 'mqtt' }] });
const ANSWER = nng('rep', { mode: 'dial', topics: ['z'] });
const proxy = (keys: object): Conf => ({
  'proxy.x': { bind: '127.0.0.1:<own>', default: 'p', inspect: true, ...keys },
  'upstreams.p.servers': [{ addr: '127.0.0.1:<tcp>' }],
});

const TARGETS: Readonly<Record<string, (value: string) => Conf>> = {
  'bridges.mqtt forwards remote_topic': (to) => ({
    'bridges.mqtt.x': { ...REMOTE, forwards: [{ local_topic: FILTER, remote_topic: to }] },
  }),
  'bridges.mqtt forwards prefix': (to) => ({
    'bridges.mqtt.x': { ...REMOTE, forwards: [{ local_topic: FILTER, prefix: `${to}/` }] },
  }),
  'bridges.mqtt subscription local_topic': (to) => ({
    'bridges.mqtt.x': { ...REMOTE, subscription: [{ remote_topic: FILTER, local_topic: to }] },
  }),
  'bridges.mqtt notifications topic': (topic) => ({ 'bridges.mqtt.x': { ...REMOTE, notifications: { topic } } }),
  'bridges.mqtt batch topic': (topic) => ({
    'bridges.mqtt.x': { ...REMOTE, batch: { topic, max_delay: 0 }, forwards: [{ local_topic: FILTER }] },
  }),
  'bridges.nng forwards remote_topic': (to) => ({
    ...nng('pub', { forwards: [{ local_topic: FILTER, remote_topic: to, nng_delimiter: ' ', from: 'mqtt' }] }),
    ...SHOW_FRAMES,
  }),
  'bridges.nng subscription local_topic': (to) => ({
    ...nng('sub', { subscription: [{ remote_topic: 'a', nng_delimiter: ':', local_topic: to }] }),
    ...MAKE_FRAMES,
  }),
  'bridges.nng work result_topic': (to) => ({
    ...nng('req', { work: [{ local_topic: FILTER, result_topic: to, from: 'mqtt' }] }),
    ...ANSWER,
  }),
  'bridges.nng requests response_topic': (to) => ({
    ...nng('req', { requests: [{ local_topic: FILTER, response_topic: to }] }),
    ...ANSWER,
  }),
  'rules to': (to) => ({ 'rules.x': { from: FILTER, to } }),
  'topics.rewrite to': (to) => ({ 'topics.rewrite': [{ from: FILTER, to }] }),
  'listeners mount_point': (to) => ({ 'listeners.tcp.x': { bind: '127.0.0.1:<own>', mount_point: `${to}/` } }),
  'proxy filter.prefix': (to) => proxy({ filter: { prefix: `${to}/` } }),
};

/** Holds once a topic or frame with the template's first level has arrived, and nothing in it is left unfilled. */
async function beginMessages(places: Places, atEnd: (() => unknown)[]): Promise<() => Promise<boolean>> {
  const clients = new Map<unknown, MqttClient>();
  let isFilled = false;
  const join = async (port: unknown): Promise<MqttClient> => {
    const login = { clientId: `${places.name}-${port}`, username: 'ann', password: 'pw', reconnectPeriod: 0 };
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`, login, false);
    atEnd.push(() => client.end(true));
    client.on('error', () => {});
    client.on('message', (topic, payload) => {
      const [made] = (topic === 'frames' ? String(payload) : topic).split(' ');
      if (made.startsWith(`${places.name}/`) && !/[{}%$+#]/.test(made)) isFilled = true;
    });
    await client.subscribeAsync([`${places.name}/#`, 'frames']);
    clients.set(port, client);
    return client;
  };
  return async () => {
    for (const port of [places.main, places.tcp, places.own]) {
      const client = clients.get(port) ?? (await join(port).catch(() => null));
      client?.publish('a/b/c', '{"n":"d"}', { qos: 1 }, () => {});
    }
    return isFilled;
  };
}

// ---- addresses

const HOSTS = [
  '127.0.0.1:<own>',
  'localhost:<own>',
  '[::1]:<own>',
  '*:<own>',
  ':<own>',
  '::1:<own>',
  '127.0.0.1;127.0.0.1:<own>',
  '127.0.0.1,127.0.0.1:<own>',
];
const SCHEMES = 'tcp tcp4 tcp6 TCP mqtt mqtt-tcp nmq-tcp broker+tcp nmq-ws ws http udp ssl socket'.split(' ');
const ADDRESSES = [
  ...HOSTS,
  ...HOSTS.slice(1).flatMap((host) => ['tcp', 'mqtt-tcp', 'http'].map((scheme) => `${scheme}://${host}`)),
  ...SCHEMES.flatMap((scheme) => ['', '/', '/mqtt'].map((end) => `${scheme}://127.0.0.1:<own>${end}`)),
  ...['/mqtt', ' ', '#a'].map((end) => `127.0.0.1:<own>${end}`),
  ...['127.0.0.1', '[::1]', '::1', '*', '<own>'],
];

const nngAt = (mode: string) => (url: string) =>
  nng('sub', { mode, sub_url: url, subscription: [{ remote_topic: 'a' }] });
const LISTENING: Readonly<Record<string, (value: string) => Conf>> = {
  'listeners.tcp bind': (bind) => ({ 'listeners.tcp.x': { bind } }),
  'listeners.ws bind': (bind) => ({ 'listeners.ws.x': { bind } }),
  'proxy bind': (bind) => proxy({ bind }),
  'metrics.bind': (bind) => ({ metrics: { bind } }),
  'http_server.ip_addr': (ip_addr) => ({ http_server: { ip_addr, port: '<own>', username: 'ann', password: 'pw' } }),
  'bridges.nng url, listening': nngAt('listen'),
};
const DIALING: Readonly<Record<string, (value: string) => Conf>> = {
  'bridges.nng url, dialing': nngAt('dial'),
  'bridges.mqtt server': (server) => ({ 'bridges.mqtt.x': { server } }),
  'bridges.mqtt proxy_url': (proxy_url) => ({ 'bridges.mqtt.x': { ...REMOTE, proxy_url } }),
  'bridges.mqtt tcp.bind_interface': (bind_interface) => ({
    'bridges.mqtt.x': { server: 'mqtt://localhost:<own>', tcp: { bind_interface } },
  }),
  'upstreams addr': (addr) => ({
    ...proxy({ bind: '127.0.0.1:<other>' }),
    'upstreams.p': { servers: [{ addr }], health: { interval: '20ms' } },
  }),
  'tracing.url': (url) => ({ tracing: { url, metrics_interval: '50ms' } }),
};

async function beginCalling({ own }: Places): Promise<() => Promise<boolean>> {
  const answers = (host: string): Promise<boolean> => {
    const socket = connect(Number(own), host);
    return once(socket, 'connect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy());
  };
  return async () => (await answers('127.0.0.1')) || answers('::1');
}

async function beginAnswering({ own }: Places, atEnd: (() => unknown)[]): Promise<() => Promise<boolean>> {
  let isCalled = false;
  for (const host of ['127.0.0.1', '::1']) {
    const server = createServer((socket) => {
      isCalled = true;
      socket.destroy();
    });
    await once(server.listen(Number(own), host), 'listening');
    atEnd.push(() => server.close());
  }
  return async () => isCalled;
}

function trials(table: typeof TARGETS, values: readonly string[], begin: Trial['begin']): Trial[] {
  return Object.entries(table).map(([key, conf]) => ({ key, values: [...new Set(values)], conf, begin }));
}

export const TRIALS: readonly Trial[] = [
  ...trials(TARGETS, TEMPLATES, beginMessages),
  ...trials(LISTENING, ADDRESSES, beginCalling),
  ...trials(DIALING, ADDRESSES, beginAnswering),
];

export type ValueOutcome = 'works' | 'pointed out' | 'fails silently' | 'advice refused';

/** Warnings that the value has not caused, or that are about the network that it opens. */
const BESIDE_THE_POINT = /in clear|anybody who|anyone who|loop/;

export async function tryValue(
  subject: Subject,
  world: World,
  trial: Trial,
  value: string,
  patienceMs: number,
): Promise<ValueOutcome> {
  const places = await world.site();
  const docOf = (text: string): Doc => fill(documentOf({ ...COMMON, ...trial.conf(text) }), places);
  const loaded = tryLoad(subject, docOf(value));
  const said = 'config' in loaded ? loaded.warnings.filter(({ message }) => !BESIDE_THE_POINT.test(message)) : loaded;
  if (said.length > 0) {
    const advised = /write "([^"]*?)\/?"$/.exec(said[0].message)?.[1];
    if (advised === undefined) return 'pointed out';
    const own = advised.replace(String(places.name), '<name>');
    return (await tryValue(subject, world, trial, own, patienceMs)) === 'works' ? 'pointed out' : 'advice refused';
  }
  const file = path.join(String(places.dir), 'site.json');
  writeFileSync(file, JSON.stringify(docOf(value)));
  const atEnd: (() => unknown)[] = [];
  const holds = await trial.begin(places, atEnd);
  const run = new Run(subject, file);
  try {
    if (!(await run.ready())) return 'fails silently';
    for (let pausedMs = 0; pausedMs < patienceMs; pausedMs += 30) {
      if (await holds()) return 'works';
      await pause(30);
    }
    return 'fails silently';
  } finally {
    for (const step of atEnd) step();
    await run.stop();
  }
}
