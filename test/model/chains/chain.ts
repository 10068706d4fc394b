// A chain of features that a message passes, drawn from a seed, and the configuration that builds it. The source
// publishes on `0/<name>`. Each work bridge and each rule passes the message on to the next number.
import type { Random } from '../../harness/random.ts';

export type ChainLink = 'work' | 'rule' | 'delay';
export type ChainEnd = 'session' | 'shared' | 'retained' | 'uplink' | 'webhook';

export interface CrashChain {
  /** downlink: a remote broker, through the subscription of an MQTT bridge. */
  readonly source: 'client' | 'downlink';
  readonly links: readonly ChainLink[];
  readonly ends: readonly ChainEnd[];
  readonly qos: 1 | 2;
}

const LINKS: readonly ChainLink[] = ['work', 'work', 'rule', 'rule', 'delay'];
const ENDS: readonly ChainEnd[] = ['session', 'shared', 'retained', 'uplink', 'webhook'];

export function drawChain(random: Random): CrashChain {
  const links = Array.from({ length: random.below(4) }, () => random.pick(LINKS));
  return {
    source: random.pick(['client', 'client', 'downlink']),
    // A topic can ask for only one delay.
    links: links.filter((link, i) => link !== 'delay' || links[i - 1] !== 'delay'),
    ends: [...new Set(Array.from({ length: 1 + random.below(2) }, () => random.pick(ENDS)))],
    qos: random.pick([1, 1, 2]),
  };
}

/** The first topic level of the messages that have passed `count` links. */
export function levelAfter({ links }: CrashChain, count = links.length): number {
  return links.slice(0, count).filter((link) => link !== 'delay').length;
}

/** What those messages are published under: their level, and a delay if that is the next link. */
export function prefixAfter(chain: CrashChain, count: number): string {
  return `${chain.links[count] === 'delay' ? '$delayed/1/' : ''}${levelAfter(chain, count)}`;
}

export function configurationOf(chain: CrashChain, folder: string, ports: { up: number; down: number }): string {
  const { source, links, ends, qos } = chain;
  const retain = ends.includes('retained');
  const last = `${levelAfter(chain)}/#`;
  const rules: Record<string, object> = {};
  const req: Record<string, object> = {};
  for (const [i, link] of links.entries()) {
    const from = `${levelAfter(chain, i)}/#`;
    const to = `${prefixAfter(chain, i + 1)}/{1}`;
    const work = [{ local_topic: from, result_topic: to, result_qos: qos, result_retain: retain }];
    if (link === 'rule') rules[`r${i}`] = { from, to, retain };
    if (link === 'work') req[`w${i}`] = { enable: true, req_url: `inproc://w${i}`, mode: 'listen', work };
  }
  const bridge = (port: number): object => {
    return { server: `mqtt-tcp://127.0.0.1:${port}`, proto_ver: 5, clientid: 'b', clean_start: false, keepalive: 3600 };
  };
  const mqtt: Record<string, object> = {};
  const subscription = [{ remote_topic: 'far/#', local_topic: `${prefixAfter(chain, 0)}/#`, qos, retain }];
  if (source === 'downlink') mqtt.down = { ...bridge(ports.down), subscription };
  if (ends.includes('uplink')) mqtt.up = { ...bridge(ports.up), forwards: [{ local_topic: last, qos }] };
  const webhook = { url: 'http://127.0.0.1:1/', events: [{ event: 'on_message_publish', topic: last }] };
  return JSON.stringify({
    listeners: { tcp: { bind: '127.0.0.1:0' } },
    mqtt: { sys_interval: 0 },
    persistence: { path: `${folder}/store.db` },
    topics: { delayed: { enable: true } },
    rules,
    bridges: { nng: { req }, mqtt },
    webhook: ends.includes('webhook') ? webhook : undefined,
  });
}
