// A drawn plant around a real gateway: clients, an NNG source and sink, a rule and a central broker. It sends every
// message once, with new connections, and reports who has received what. It knows nothing of how cuts are computed.

import { partyOf } from '../../../src/core/base/drops.ts';
import type { Broker, LocalClient } from '../../../src/core/broker/broker.ts';
import type { Publication } from '../../../src/core/mqtt/message.ts';
import type { TestClient } from '../../harness/client.ts';
import type { TestGateway } from '../../harness/gateway.ts';
import type { Random } from '../../harness/random.ts';
import { frameHex, HELLO, RawSp } from '../../harness/raw-sp.ts';
import { until } from '../../harness/wait.ts';
import { Site } from '../site.ts';

const TOPICS = ['s/a', 's/b', 's/a/deep', 't/a', 'cmd/v'];
const FRAMES = ['s/k1', 's/k2', 'vib/x'];
const COMMANDS = ['down/v', 'down/w', 'all/v'];
const FILTERS = ['#', 's/#', 's/+', 't/a', 'cmd/#', 'r/#', '$share/g/s/a', 'site/#'];
/** Every payload has this length, and 10 bytes more once the rule has wrapped it. */
const PAYLOAD_BYTES = 24;

const list = (...rules: string[]): string => `[${rules.map((rule) => `{ ${rule} }`).join(', ')}]`;
const users = (...names: string[]): string => names.map((name) => `auth.password.${name} = pw-${name}`).join('\n');
const NNG_USER = 'user nngproxy_bridge\ntopic readwrite #\nuser mqtt_bridge\ntopic readwrite #';

/** The choices for each part of the configuration; the first is the most usual. */
export const CHOICES = {
  main: ['', 'mount_point = "site/"', 'max_qos = 0', 'allow_anonymous = false', 'enable = false'],
  second: [
    'second.bind = "127.0.0.1:{port}"',
    'second.bind = "127.0.0.2:{port}"',
    'other.bind = "127.0.0.1:{port}"',
    '',
  ],
  users: [users('ann', 'bob'), users('ann'), `${users('ann', 'bob')}\nauth.allow_anonymous = false`],
  acl: [
    `topic readwrite #\npattern readwrite #`,
    `topic readwrite #\nuser ann\ntopic readwrite #\nuser bob\ntopic readwrite s/#\n${NNG_USER}`,
    'pattern write #\npattern read s/#',
    'pattern read #\npattern write s/+\npattern write cmd/#',
    `topic readwrite #\nuser ann\ntopic readwrite #\ntopic deny s/a\nuser bob\ntopic readwrite #`,
  ],
  rights: [
    '',
    `auth.no_match = allow, auth.acl.rules = ${list('permit = deny, action = subscribe, topics = ["cmd/#"]')}`,
    `auth.no_match = allow, auth.acl.rules = ${list('permit = deny, action = publish, clientid = c0, topics = ["#"]')}`,
  ],
  limits: [
    '',
    'mqtt.max_payload_size = 30',
    'mqtt.max_payload_size = 10',
    'mqtt.wildcard_available = false',
    'mqtt.shared_available = false',
    'mqtt.max_topic_levels = 2',
    'mqtt.max_subscriptions = 1',
    'mqtt.clientid_prefix = c',
  ],
  topics: [
    '',
    `topics.rewrite = ${list('action = publish, from = "t/#", to = "s/{1}"')}`,
    `topics.rewrite = ${list('action = subscribe, from = "cmd/#", to = "t/{1}"')}`,
    `topics.auto_subscribe = ${list('topic = "t/#"')}`,
  ],
  in: [
    list(
      'remote_topic = s, nng_delimiter = ":", qos = 1',
      'remote_topic = vib, nng_delimiter = ":", local_topic = "t/a"',
    ),
    list('remote_topic = "s/k1", nng_delimiter = ":"'),
    list('remote_topic = s, nng_delimiter = ":", local_topic = "t{suffix}"'),
    list('remote_topic = s, nng_delimiter = ":", local_topic = "s/all"'),
    list('remote_topic = s, nng_delimiter = ";"'),
  ].map((rules) => `enable = true, pull_url = "ipc://{dir}/in", subscription = ${rules}`),
  out: [
    ...[
      list('local_topic = "#", nng_delimiter = ":"'),
      list('local_topic = "s/+", nng_delimiter = ":"', 'local_topic = "r/#", nng_delimiter = ":"'),
      list('local_topic = "#", nng_delimiter = ":", from = mqtt'),
      list('local_topic = "s/#", remote_topic = all, nng_delimiter = ":"'),
    ].map((rules) => `out { enable = true, pub_url = "ipc://{dir}/out", forwards = ${rules} }`),
    `renamed { enable = true, pub_url = "ipc://{dir}/out", forwards = ${list('local_topic = "#", nng_delimiter = ":"')} }`,
    `out { enable = true, pub_url = "ipc://{dir}/moved", forwards = ${list('local_topic = "#", nng_delimiter = ":"')} }`,
  ],
  forwards: [
    `forwards = ${list('local_topic = "#", remote_topic = "up/#", qos = 1')}`,
    `forwards = ${list('local_topic = "s/#", remote_topic = "up/s/#", qos = 1', 'local_topic = "r/#", prefix = "up/", qos = 1')}`,
    `forwards = ${list('local_topic = "ss/#", remote_topic = "up/s/#", qos = 1')}`,
    `forwards = ${list('local_topic = "#", remote_topic = "up/typo/#", qos = 1')}`,
    `drop_topics = ["up/s/a"], forwards = ${list('local_topic = "#", remote_topic = "up/#", qos = 1')}`,
  ],
  fetch: [
    list(
      'remote_topic = "down/#", local_topic = "cmd/#", qos = 1',
      'remote_topic = "all/v", local_topic = "t/all", qos = 1',
    ),
    list('remote_topic = "down/v", local_topic = "cmd/v", qos = 1'),
    list('remote_topic = "down/+", local_topic = "s/down/+", qos = 1'),
    list('remote_topic = "dwn/#", local_topic = "cmd/#", qos = 1'),
  ],
  rule: [
    'from = "s/+", to = "r/{1}"',
    'from = "s/a", to = "r/a"',
    'from = "s/+", to = "q/{1}"',
    'from = "nng:in", to = "r/in"',
  ]
    .map((rule) => `rules.r { ${rule}, payload = text, set { via = payload } }`)
    .concat(''),
} as const;

export type Settings = Record<keyof typeof CHOICES, string>;

interface Actor {
  readonly clientId: string;
  readonly username: string | null;
  readonly isOnSecond: boolean;
  readonly topics: readonly string[];
  readonly filters: readonly string[];
  /** It is connected only while messages are sent. */
  readonly leaves: boolean;
}

export interface Observed {
  /** The parties that have got in. */
  readonly admitted: Set<string>;
  /** How many subscriptions were refused, and the clients that have left without getting any. */
  refused: number;
  readonly idle: Set<string>;
  /** Each as JSON: payload, receiver, name. */
  readonly deliveries: Set<string>;
  /** The source and the topic of each payload that was routed. */
  readonly origins: Map<string, readonly [string, string]>;
}

function spy(broker: Broker, topicFilter: string, receive: (publication: Publication) => void): LocalClient {
  const client = broker.attach({ clientId: 'spy', username: null, kind: 'api', bridge: null, trusted: true });
  client.subscribe({ topicFilter, qos: 0, retainHandling: 2, receiver: { receive } });
  return client;
}

const textOf = (publication: Publication): string => Buffer.from(publication.payload()).toString();
const payloadOf = (sender: string, topic: string): string => `${sender}|${topic}|`.padEnd(PAYLOAD_BYTES, '.');

export class Plant {
  readonly site = new Site();
  readonly actors: readonly Actor[];
  private readonly hub: TestGateway;
  private readonly ports: readonly [number, number];
  private open: (TestClient | RawSp)[] = [];

  constructor(random: Random, hub: TestGateway, ports: Plant['ports']) {
    this.hub = hub;
    this.ports = ports;
    const some = (all: readonly string[]): string[] => [...new Set([random.pick(all), random.pick(all)])];
    this.actors = ['c0', 'c1', 'x2', 'c3', 'c4', 'x5'].map((clientId, i) => ({
      clientId,
      username: random.pick([null, 'ann', 'bob']),
      isOnSecond: random.below(3) === 0,
      topics: i < 3 ? some(TOPICS) : [],
      // Each has a group of its own, since a group gives a message to only one member.
      filters: i < 3 ? [] : some(FILTERS).map((filter) => filter.replace('/g/', `/${clientId}/`)),
      leaves: random.below(3) === 0,
    }));
  }

  /** Writes the ACL file too. */
  conf(settings: Settings): string {
    this.site.write('acl', settings.acl);
    return `http_server.port = 0, persistence.enable = false
      listeners.tcp { main { bind = "127.0.0.1:${this.ports[0]}", ${settings.main} }
        spare.bind = "127.0.0.1:0"
        ${settings.second.replace('{port}', String(this.ports[1]))} }
      auth { allow_anonymous = true, acl_file = "{dir}/acl" }
      ${[settings.users, settings.rights, settings.limits, settings.topics, settings.rule].join('\n')}
      bridges.nng.pull.in { ${settings.in} }
      bridges.nng.pub { ${settings.out} }
      bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${this.hub.port}", clientid = box, proto_ver = 5
        clean_start = true, ${settings.forwards}, subscription = ${settings.fetch} }`;
  }

  async observe(): Promise<Observed> {
    const { site, hub } = this;
    const seen: Observed = {
      admitted: new Set(),
      refused: 0,
      idle: new Set(),
      deliveries: new Set(),
      origins: new Map(),
    };
    const got = (payload: string, receiver: string, name: string): unknown =>
      seen.deliveries.add(JSON.stringify([payload, receiver, name]));
    await this.disconnect();
    const spies = [
      spy(hub.gateway.broker, 'up/#', (message) => got(textOf(message), 'mqtt:central', message.topic)),
      spy(site.gateway.broker, '#', (message) => {
        const [payload, source] = [textOf(message), partyOf(message.origin)];
        seen.origins.set(payload, [source, source.startsWith('client:') ? payload.split('|')[1] : message.topic]);
      }),
    ];
    const sink = await this.peer('pub', 'out', HELLO.sub);
    const wires = new Map<Actor, TestClient>();
    for (const actor of this.actors) {
      const wire = await this.connect(actor);
      if (wire === null) continue;
      seen.admitted.add(`client:${actor.clientId}`);
      wires.set(actor, wire);
      let granted = 0;
      for (const filter of actor.filters) if (/^suback [01]$/.test(await wire.subscribe(filter))) granted++;
      seen.refused += actor.filters.length - granted;
      if (actor.leaves && granted + actor.topics.length === 0) seen.idle.add(`client:${actor.clientId}`);
    }
    if (sink !== null) seen.admitted.add('sink');
    await this.sendCommands(spies[0]);
    await this.sendFrames();
    for (const actor of wires.keys())
      for (const topic of actor.topics) {
        const wire = wires.get(actor) as TestClient;
        await this.site.drain(wire, actor.clientId).then((lines) => wire.messages.push(...lines));
        await wire.publish(topic, payloadOf(actor.clientId, topic));
        if (wire.open) continue;
        // A message over a limit ends the connection.
        const next = (await this.connect(actor)) as TestClient;
        await next.ping();
        next.messages.push(...wire.messages);
        wires.set(actor, next);
      }
    for (const [{ clientId, leaves }, wire] of wires) {
      for (const line of await site.drain(wire, clientId))
        got(line.split(' ')[1], `client:${clientId}`, line.split(' ')[0]);
      if (leaves) await wire.end();
    }
    await until(() => this.bridge('mqtt').remote?.queued === 0);
    for (const frame of sink === null ? [] : await this.framesOf(sink))
      got(frame.slice(frame.indexOf(':') + 1), 'sink', frame.slice(0, frame.indexOf(':')));
    for (const one of spies) one.close();
    return seen;
  }

  async remove(): Promise<void> {
    for (const one of this.open) one.destroy();
    await this.site.remove();
  }

  private bridge(type: string) {
    return this.site.gateway.bridges.list().filter((one) => one.type === type)[0];
  }

  private async disconnect(): Promise<void> {
    for (const one of this.open.splice(0)) one.destroy();
    const { broker, bridges } = this.site.gateway;
    const hasPeers = (): boolean => bridges.list().some(({ type, peers }) => type !== 'mqtt' && peers.length > 0);
    await until(() => [...broker.clients()].length === 0 && !hasPeers());
  }

  private async connect({ clientId, username, isOnSecond }: Actor): Promise<TestClient | null> {
    const wire = this.site.wire(this.ports[isOnSecond ? 1 : 0]);
    this.open.push(wire);
    return (await wire.connect(clientId, username)).startsWith('0 ') ? wire : null;
  }

  private async peer(type: string, file: string, hello: string): Promise<RawSp | null> {
    await until(() => this.bridge(type).endpoints.some(({ bound }) => (bound?.length ?? 0) > 0));
    const peer = new RawSp(`${this.site.folder}/${file}`);
    this.open.push(peer);
    peer.write(hello);
    await peer.take(8);
    await until(() => peer.ended || this.bridge(type).peers.length > 0);
    return peer.ended ? null : peer;
  }

  private async sendFrames(): Promise<void> {
    const source = await this.peer('pull', 'in', HELLO.push);
    for (const topic of FRAMES) source?.write(frameHex(`${topic}:${payloadOf('in', topic)}`, true));
    await until(() => this.bridge('pull').peers[0].messagesReceived === FRAMES.length);
  }

  private async sendCommands(sender: LocalClient): Promise<void> {
    const { broker, turn } = this.hub.gateway;
    const wanted = this.site.gateway.bridges
      .list()
      .flatMap(({ options }) => (options.type === 'mqtt' ? options.subscription : []));
    const held = (): string =>
      [...broker.subscriptions('box')]
        .map(({ topicFilter }) => topicFilter)
        .sort()
        .join();
    const filters = wanted
      .map(({ remoteTopic }) => remoteTopic)
      .sort()
      .join();
    await until(() => ['connected', 'denied'].includes(this.bridge('mqtt').state) && held() === filters);
    turn.enter();
    for (const topic of COMMANDS)
      sender.publish(topic, Buffer.from(payloadOf('hub', topic)), 0, PAYLOAD_BYTES, 1, false);
    turn.leave();
    await until(() => broker.client('box')?.queued === 0 && broker.client('box')?.inflight === 0);
  }

  private async framesOf(sink: RawSp): Promise<string[]> {
    const frames: string[] = [];
    await until(() => this.bridge('pub').peers[0].queuedBytes === 0);
    while (frames.length < this.bridge('pub').peers[0].messagesSent) {
      const length = Number.parseInt((await sink.take(9)).slice(2), 16);
      frames.push(Buffer.from(await sink.take(length), 'hex').toString());
    }
    return frames;
  }
}
