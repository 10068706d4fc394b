// A chain of features that a message passes, drawn from a seed, and the configurations that build it. The source
// publishes on `0/<name>`. Each link but a delay passes the message on to the next number. A `bridge` or `batch` link
// leads to the next gateway.
import type { Random } from '../../harness/random.ts';

export type ChainLink = 'work' | 'rule' | 'delay' | 'bridge' | 'batch';
/** live: a subscriber without a stored session. */
export type ChainEnd = 'session' | 'shared' | 'live' | 'retained' | 'uplink' | 'webhook' | 'spool';

export interface CrashChain {
  /** downlink: a remote broker, through the subscription of an MQTT bridge. */
  readonly source: 'client' | 'downlink';
  readonly links: readonly ChainLink[];
  readonly ends: readonly ChainEnd[];
  readonly qos: 1 | 2;
  /** Of the bridges between gateways; 5 if absent. */
  readonly version?: 4 | 5;
  /** The gateway whose store is PostgreSQL. */
  readonly postgres?: number;
  /** The queue of the one batching bridge is so short that an outage makes it drop messages. */
  readonly overflow?: 'drop_oldest' | 'drop_newest';
  /** Messages named `alarm` have a higher priority between the gateways. All others must be named `a`. */
  readonly alarms?: boolean;
  /** Work goes to three workers, with `affinity = topic`. */
  readonly affinity?: boolean;
  /** Every bridge has a rule for each name, with these priorities. The rules for `picture` conflate. */
  readonly priorities?: Readonly<Record<'a' | 'b' | typeof PICTURE, number>>;
  /** Some messages are retained, and the spool is that of a `pub` bridge that sends them to each new peer. */
  readonly someRetained?: boolean;
  /** The peer of the spool is behind, and what it lacks is lost in a kill. On `ipc` it is the peer of a pair. */
  readonly place?: 'ipc' | 'machine';
  readonly bystander?: ChainBystander;
}

/**
 * The source also publishes `aside/reading` for a bridge whose peer's machine never answers, and `aside/alarm` for a
 * live client. Neither that bridge nor an absent end of the chain may make the source wait.
 */
export interface ChainBystander {
  readonly type: 'pub' | 'push';
  readonly mode: 'listen' | 'dial';
  readonly overflow: 'drop_oldest' | 'block';
  readonly expirySeconds: number | undefined;
  /** A stored session on `aside/#` whose client never returns. */
  readonly abandoned: boolean;
}

export function drawBystander(random: Random): ChainBystander {
  const [type, mode] = [random.pick(['pub', 'push'] as const), random.pick(['listen', 'dial'] as const)];
  const overflow = type === 'push' && mode === 'dial' ? 'block' : 'drop_oldest';
  return { type, mode, overflow, expirySeconds: random.pick([undefined, 5]), abandoned: random.below(2) === 0 };
}

/** What an operator has changed in the configuration of one gateway. No message takes another way because of it. */
export interface ChainEdit {
  /** With these, every bridge has a rule for each name. */
  readonly priorities?: CrashChain['priorities'];
  /** Without them: the priority of the one rule. */
  readonly priority?: number;
  readonly reversed?: boolean;
  /** A further rule of the uplink matches all names, and sends them to `copy/#` with this priority. */
  readonly copies?: number;
  /** Of the workers and of the MQTT bridges. */
  readonly window?: number;
  /** A change of it replaces the sockets and connections of all bridges. */
  readonly generation?: number;
}

export const PICTURE = 'picture';

/** Where the gateways of a chain find their files and peers. */
export interface ChainPlaces {
  readonly folder: string;
  readonly up: number;
  readonly down: number;
  /** The port of each gateway. */
  readonly gateways: readonly number[];
}

/** The client `intruder` may publish batches, and nothing on `secret/#`. */
export const ACL =
  'topic read #\ntopic write batches/#\nuser trusted\ntopic #\nuser mqtt_bridge\ntopic #\nuser nngproxy_bridge\ntopic #\n';

const LINKS: readonly ChainLink[] = ['work', 'work', 'rule', 'rule', 'delay', 'bridge', 'batch', 'batch'];
const ENDS: readonly ChainEnd[] = ['session', 'shared', 'live', 'retained', 'uplink', 'webhook', 'spool'];
const SHORT_QUEUE = 8;

export function drawChain(random: Random): CrashChain {
  const rest = {
    version: random.pick([4, 5] as const),
    postgres: random.below(10) === 0 ? random.below(2) : undefined,
  };
  const source = random.pick(['client', 'client', 'downlink'] as const);
  if (random.below(10) === 0) {
    const overflow = random.pick(['drop_oldest', 'drop_newest'] as const);
    return { source, links: ['batch'], ends: ['session'], qos: 2, overflow, ...rest };
  }
  const links = Array.from({ length: random.below(4) }, () => random.pick(LINKS));
  return {
    source,
    // A topic can ask for only one delay.
    links: links.filter((link, i) => link !== 'delay' || links[i - 1] !== 'delay'),
    ends: [...new Set(Array.from({ length: 1 + random.below(3) }, () => random.pick(ENDS)))],
    qos: random.pick([1, 2]),
    ...rest,
  };
}

/** Gives every other chain a camera, unless its queue is short. */
export function drawPriorities(chain: CrashChain, random: Random): CrashChain {
  if (chain.overflow || random.below(2) === 0 || conflaters(chain).length === 0) return chain;
  const draw = (): number => random.pick([0, 0, 5, 9]);
  return { ...chain, priorities: { a: draw(), b: draw(), picture: draw() } };
}

/** The receivers on the way to `ends` whose rules can conflate, as they are named in reports of drops. */
export function conflaters({ links, ends: all }: CrashChain, ends = all): string[] {
  return [
    ...links.flatMap((link, i) => (link === 'work' ? `nng:w${i}` : isHop(link) ? 'mqtt:next' : [])),
    ...ends.flatMap((end) => (end === 'uplink' ? 'mqtt:up' : end === 'spool' ? 'nng:s' : [])),
  ];
}

export function drawEdit(chain: CrashChain, before: ChainEdit, random: Random): ChainEdit {
  // With priorities, a short queue would drop other messages than the judge expects.
  const draw = (): number => (chain.overflow ? 0 : random.pick([0, 0, 5, 9]));
  return {
    priorities: chain.priorities || random.below(2) === 0 ? { a: draw(), b: draw(), picture: draw() } : undefined,
    priority: draw(),
    reversed: random.below(3) === 0,
    copies: random.pick([undefined, before.copies, 0, draw()]),
    window: random.pick([before.window, before.window, 1, 4]),
    generation: (before.generation ?? 0) + random.pick([0, 0, 1]),
  };
}

/** One rule for all names, or one for each. `rule` gets the last level of the filter. */
function rulesFor({ priorities, priority, reversed }: ChainEdit, rule: (name: string) => object): object[] {
  if (priorities === undefined) return [{ ...rule('#'), priority }];
  const rules = Object.entries(priorities).map(([name, priority]) => ({
    ...rule(name),
    priority,
    conflate: name === PICTURE,
  }));
  return reversed ? rules.reverse() : rules;
}

export function isHop(link: ChainLink): boolean {
  return link === 'bridge' || link === 'batch';
}

/** The number of the gateway that has the messages which have passed `count` links. */
export function gatewayAfter({ links }: CrashChain, count = links.length): number {
  return links.slice(0, count).filter(isHop).length;
}

/** The first topic level of those messages. */
export function levelAfter({ links }: CrashChain, count = links.length): number {
  return links.slice(0, count).filter((link) => link !== 'delay').length;
}

/** What those messages are published under: their level, and a delay if that is the next link. */
export function prefixAfter(chain: CrashChain, count: number): string {
  return `${chain.links[count] === 'delay' ? '$delayed/1/' : ''}${levelAfter(chain, count)}`;
}

function bridgeTo(port: number, { window, generation = 0 }: ChainEdit, version = 5): object {
  const session = {
    clientid: 'b',
    username: 'trusted',
    clean_start: false,
    keepalive: 3600 + generation,
    max_inflight: window,
  };
  const kept = version === 5 ? { conn_properties: { session_expiry_interval: 86_400 } } : {};
  return { server: `mqtt-tcp://127.0.0.1:${port}`, proto_ver: version, backoff_max: '1s', ...session, ...kept };
}

export function configurationOf(
  chain: CrashChain,
  gateway: number,
  places: ChainPlaces,
  edit: ChainEdit = chain,
): string {
  const { source, links, qos, overflow } = chain;
  const ends = gateway === gatewayAfter(chain) ? chain.ends : [];
  const retain = chain.ends.includes('retained');
  const last = `${levelAfter(chain)}/#`;
  // Otherwise a result that is refused for a while can replace a newer one.
  const order = chain.affinity ? { affinity: 'topic', window: 1 } : retain ? { order: 'topic' } : {};
  const socket = { enable: true, mode: 'listen', recv_max_size: edit.generation ? `${edit.generation}MB` : undefined };
  const rules: Record<string, object> = {};
  const req: Record<string, object> = {};
  const mqtt: Record<string, object> = {};
  for (const [i, link] of links.entries()) {
    if (gatewayAfter(chain, i) !== gateway) continue;
    const from = `${levelAfter(chain, i)}/#`;
    const to = prefixAfter(chain, i + 1);
    const work = rulesFor(edit, (name) => ({
      local_topic: from.replace('#', name),
      result_topic: `${to}/${name.replace('#', '{1}')}`,
      result_qos: qos,
      result_retain: retain,
    }));
    if (link === 'rule') rules[`r${i}`] = { from, to: `${to}/{1}`, retain };
    if (link === 'work') req[`w${i}`] = { ...socket, req_url: `inproc://w${i}`, work, window: edit.window, ...order };
    if (!isHop(link)) continue;
    const named = (name: string, priority?: number): object => ({
      local_topic: from.replace('#', name),
      remote_topic: `${to}/${name}`,
      priority,
    });
    mqtt.next = {
      ...bridgeTo(places.gateways[gateway + 1], edit, chain.version),
      forwards: [
        ...(chain.alarms ? [named('a', 0), named('alarm', 5)] : rulesFor(edit, named)),
        { local_topic: 'batches/#' },
        { local_topic: 'secret/#' },
      ],
      batch: link === 'batch' ? { topic: `batches/${gateway}`, max_delay: '50ms' } : undefined,
      queue: overflow && { max_count: SHORT_QUEUE, overflow },
    };
  }
  const subscription = [{ remote_topic: 'far/#', local_topic: `${prefixAfter(chain, 0)}/#`, qos, retain }];
  if (source === 'downlink' && gateway === 0) mqtt.down = { ...bridgeTo(places.down, edit), subscription };
  const forwards = rulesFor(edit, (name) => ({ local_topic: last.replace('#', name), qos }));
  const copies =
    edit.copies === undefined
      ? []
      : [{ local_topic: last.replace('#', '+'), remote_topic: 'copy/+', priority: edit.copies }];
  if (ends.includes('uplink')) mqtt.up = { ...bridgeTo(places.up, edit), forwards: [...copies, ...forwards] };
  const webhook = { url: 'http://127.0.0.1:1/', events: [{ event: 'on_message_publish', topic: last }] };
  const spooled = forwards.map((rule) => ({ ...rule, retain: chain.someRetained ? 'retained' : undefined }));
  const type = chain.someRetained ? 'pub' : chain.place === 'ipc' ? 'pair' : 'push';
  const spool = { ...socket, [`${type}_url`]: 'inproc://spool', spool: '1MB', forwards: spooled };
  const nng: Record<string, object> = { req, [type]: ends.includes('spool') ? { s: spool } : {} };
  if (chain.bystander !== undefined && gateway === 0) {
    const { type, mode, overflow } = chain.bystander;
    const forwards = [{ local_topic: 'aside/reading', qos: 1 }];
    const aside = { enable: true, [`${type}_url`]: 'inproc://aside', reconnect_max: '1s', mode, overflow, forwards };
    nng[type] = { ...nng[type], aside };
  }
  return JSON.stringify({
    listeners: { tcp: { bind: '127.0.0.1:0' } },
    auth: { acl_file: `${places.folder}/acl` },
    mqtt: { sys_interval: 0 },
    persistence: { path: `${places.folder}/${gateway}.db` },
    topics: { delayed: { enable: true }, unpack: ['batches/+'] },
    rules,
    bridges: { nng, mqtt },
    webhook: ends.includes('webhook') ? webhook : undefined,
  });
}
