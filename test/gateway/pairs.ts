// Random pairs of configurations A and B, and what clients see of a gateway that goes from one to the other. Used by
// pairs.test.ts. Single values are drawn from the schema, so a new key of these sections takes part by itself.

import { loadConfig } from '../../src/gateway/config/load.ts';
import { configKeys } from '../../src/gateway/edits/keys.ts';
import type { ConfigKey } from '../../src/tools/admin/admin.ts';
import type { TestClient } from '../harness/client.ts';
import { Random } from '../harness/random.ts';
import { HELLO, RawSp } from '../harness/raw-sp.ts';
import { Site } from './site.ts';

/** Keys whose effect depends on timing or on the memory in use, and those under which these clients cannot work. */
const UNDRAWN = /rate|budget|buffer|_connections|max_sessions|proxy_protocol|ipv6_only|as_clientid|\*\.enable$/;
const TOPICS = ['a/1', 'a/2', 'b/1', 'c/1/deep/er', 'secret', '$delayed/3000/a/1'];
const USERS = [null, 'ann', 'bob'];

function valuesOf({ type }: ConfigKey): readonly string[] {
  if (type.includes(' | ')) return type.split(' | ');
  if (type === 'whole number') return ['0', '1', '2', '3', '100'];
  if (type === 'size') return ['64', '4KB', '1MB'];
  return type === 'duration' ? ['20m', '5h'] : [];
}

const DRAWN = configKeys().filter(
  (one) =>
    /^(?:(?:mqtt|auth|topics|topics\.delayed)\.\w+|listeners\.tcp\.\*\.\w+)$/.test(one.key) &&
    !one.restart &&
    !UNDRAWN.test(one.key) &&
    valuesOf(one).length > 0,
);

/** Each list holds the alternatives for one feature; `port` hands out the ports that are still unused. */
function features(port: () => number): (() => string)[][] {
  const at = (): string => `bind = "127.0.0.1:${port()}"`;
  const forward = (from: string): string =>
    `bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:${port()}"
      forwards = [{ local_topic = "${from}", nng_delimiter = ":" }, { local_topic = end, nng_delimiter = ":" }] }`;
  const fixed = (...texts: string[]): (() => string)[] => texts.map((text) => () => text);
  return [
    [
      () => `listeners.tcp.second { ${at()} }`,
      () => `listeners.tcp.second { ${at()}, mount_point = "a/" }`,
      () => `listeners.tcp.other { ${at()}, acl_file = "{dir}/acl", max_qos = 1 }`,
      () => `listeners.tcp.other { bind = "0.0.0.0:${port()}" }`,
      () => `listeners.ws { ${at()} }`,
    ],
    [() => forward('a/#'), () => forward('b/#')],
    [() => `proxy.edge { ${at()}, default = local }`],
    fixed(
      'auth { allow_anonymous = true, password { ann = pw-ann, bob = pw-bob } }',
      'auth { allow_anonymous = true, password { ann = pw-ann } }',
      'auth.password { ann = pw-ann, bob = pw-bob }',
    ),
    fixed(
      'auth.acl_file = "{dir}/acl"',
      'auth.acl.rules = [{ permit = deny, username = bob, topics = ["a/#"] }]',
      'auth.acl.rules = [{ permit = deny, action = publish, topics = ["secret", "b/1"] }]',
    ),
    fixed(
      'topics.rewrite = [{ from = "a/#", to = "b/{1}" }]',
      'topics.rewrite = [{ from = "a/#", to = "b/{1}" }, { from = "b/#", to = "c/{1}" }]',
      'topics.rewrite = [{ from = "b/+", to = "a/{1}", action = publish }]',
    ),
    fixed('rules.copy { from = "b/1", to = "a/copy", qos = 1 }', 'rules.copy { from = "a/2", to = "b/copy", qos = 1 }'),
    fixed('validation.json { topics = ["a/2"], content = json }'),
    fixed('quotas.few { per = user, subscriptions = 2 }', 'quotas.few { per = client, retained = 1 }'),
  ];
}

function isValid(text: string): boolean {
  try {
    loadConfig({ text: { text, dialect: 'hocon' } });
    return true;
  } catch {
    return false;
  }
}

/** The first port is that of listeners.tcp; the others are drawn, so they change hands between A and B. */
function drawConfig(random: Random, [main, ...others]: readonly number[]): string {
  const port = (): number => others.splice(random.below(others.length), 1)[0];
  const lines = [`listeners.tcp.bind = "127.0.0.1:${main}"`, 'persistence.path = "{dir}/site.db"'];
  for (const kinds of features(port)) if (random.below(5) < 2) lines.push(random.pick(kinds)());
  if (lines.some((line) => line.includes('0.0.0.0'))) lines.unshift('auth.allow_anonymous = true');
  for (let count = random.below(5); count > 0; count--) {
    const key = random.pick(DRAWN);
    const line = `${key.key.replace('.*', '')} = ${random.pick(valuesOf(key))}`;
    if (isValid([...lines, line].join('\n'))) lines.push(line);
  }
  return lines.join('\n');
}

const ACL = 'topic readwrite a/#\ntopic read b/#\nuser ann\ntopic readwrite #\nuser bob\ntopic readwrite b/#\n';

/** One gateway with two stored sessions and a client that stays connected. */
class Run {
  readonly site = new Site();
  private readonly ports: readonly number[];
  private live: TestClient | null = null;
  private round = 0;

  constructor(ports: readonly number[]) {
    this.ports = ports;
    this.site.write('acl', ACL);
  }

  async begin(conf: string): Promise<void> {
    await this.site.start(conf);
    for (const [user, ...filters] of [
      ['ann', 'a/#', 'secret'],
      ['bob', 'b/+', '$share/g/c/#'],
    ]) {
      const wire = this.wire();
      await wire.connect(`stored-${user}`, user, true);
      await wire.subscribe(...filters);
      await wire.end();
    }
    await (await this.stay()).subscribe('a/1', 'b/#');
  }

  /** Queues and retains a message, makes the change, and returns all that clients see afterwards. */
  async around(change: () => Promise<void>): Promise<string[]> {
    const before = `before-${++this.round}`;
    await this.send(this.ports[0], 'ann', ['a/1', 'b/1'], before, true);
    await this.site.drain(await this.stay(), 'live');
    await change();
    const live = await this.stay();
    const peer = await this.subscribeToBridge();
    const seen: string[] = [];
    for (const [i, port] of this.ports.entries())
      for (const user of USERS) seen.push(...(await this.send(port, user, TOPICS, `${user}@${i}`)));
    seen.push(`live: ${await this.site.drain(live, 'live')}`);
    if (peer !== null) seen.push(`bridge: ${await this.framesOf(peer)}`);
    for (const [clientId, user, kept] of [
      ['stored-ann', 'ann', true],
      ['stored-bob', 'bob', true],
      ['fresh', 'ann', false],
    ] as const) {
      const wire = this.wire();
      seen.push(`${clientId}: ${await wire.connect(clientId, user, kept)}`);
      if (!kept) seen.push(await wire.subscribe('a/1', 'b/1', '+/copy'));
      const messages = await this.site.drain(wire, clientId);
      seen.push(`${clientId}: ${kept ? messages : messages.sort()}`);
      await wire.end();
    }
    return seen;
  }

  private wire(port = this.ports[0]): TestClient {
    return this.site.wire(port);
  }

  /** Connects again only if the gateway has closed the connection, as a device would. */
  private async stay(): Promise<TestClient> {
    if (this.live !== null && (await this.live.ping())) return this.live;
    this.live = this.wire();
    await this.live.connect('live', 'ann', true);
    return this.live;
  }

  private async send(port: number, user: string | null, topics: string[], text: string, retain = false) {
    const wire = this.wire(port);
    const seen = [`${text}: ${await wire.connect('sender', user)}`];
    for (const topic of topics)
      if (wire.open) seen.push(`${text} ${topic}: ${await wire.publish(topic, text, retain)}`);
    await wire.end();
    return seen;
  }

  private async subscribeToBridge(): Promise<RawSp | null> {
    const bridge = () => this.site.gateway.bridges.list()[0];
    if (bridge() === undefined) return null;
    const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
    while (bridge().peers.length > 0 || bridge().endpoints.some(({ bound }) => bound === null)) await turn();
    const peer = new RawSp(Number(bridge().endpoints[0].bound?.split(':').at(-1)));
    peer.write(HELLO.sub);
    while (bridge().peers.length === 0) await turn();
    return peer;
  }

  private async framesOf(peer: RawSp): Promise<string> {
    const { broker } = this.site.gateway;
    const client = broker.attach({ clientId: 'end', username: null, kind: 'api', bridge: null, trusted: true });
    client.publish('end', Buffer.alloc(0), 0, 0, 0, false);
    client.close();
    await peer.until(() => peer.bytes.includes('end:'));
    peer.destroy();
    return peer.bytes.toString('latin1').replace(/[^!-~]+/g, ' ');
  }
}

export interface Comparison {
  readonly about: string;
  readonly got: { readonly failed: string[]; readonly changed: string[] };
  readonly wanted: { readonly failed: string[]; readonly changed: string[] };
}

/** One gateway fails to reload from A to B and then succeeds. The other is left alone and then restarted on B. */
export async function comparePair(seed: number, ports: readonly number[]): Promise<Comparison> {
  const random = new Random(seed);
  const [a, b] = [drawConfig(random, ports), drawConfig(random, ports)];
  let broken = '';
  const play = async (first: (site: Site) => Promise<void>, second: (site: Site) => Promise<void>) => {
    const run = new Run(ports);
    try {
      await run.begin(a);
      return { failed: await run.around(() => first(run.site)), changed: await run.around(() => second(run.site)) };
    } finally {
      await run.site.remove();
    }
  };
  const fail = async (site: Site): Promise<void> => {
    const part = random.pick(site.gateway.parts);
    const { prepare } = part;
    broken = part.name;
    part.prepare = () => Promise.reject(new Error('injected'));
    const result = await site.reload(b);
    part.prepare = prepare;
    if (!JSON.stringify(result).includes('injected'))
      throw new Error(`${seed}: not refused: ${JSON.stringify(result)}`);
  };
  const reload = async (site: Site): Promise<void> => {
    const result = await site.reload(b);
    if (!result.ok) throw new Error(`${seed}: refused: ${JSON.stringify(result)}`);
  };
  const got = await play(fail, reload);
  const wanted = await play(
    async () => {},
    (site) => site.start(b),
  );
  return { about: `seed ${seed}, failure in ${broken}\n--- A\n${a}\n--- B\n${b}\n`, got, wanted };
}
