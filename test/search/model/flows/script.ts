// Scripts for the flow of messages: a random configuration, and what every kind of source publishes under it. Every key
// is optional, so that the shrinker can remove it.
import type { Qos } from '../../../../src/core/mqtt/packet.ts';
import { Random } from '../../../harness/random.ts';

export interface FlowSettings {
  /** d/# to alarm/{1}. */
  readonly rule?: true;
  /** The filters whose payloads must be JSON. */
  readonly checked?: readonly string[];
  readonly silentChecks?: true;
  /** old/# to d/{1}, for clients. */
  readonly rewrite?: true;
  /** Room for this many delayed messages. */
  readonly delayed?: number;
  readonly exclusive?: true;
  /** The source v5 may publish two messages a second. */
  readonly quota?: true;
  readonly smallPayloads?: true;
  readonly noRetain?: true;
  readonly retainedLimit?: number;
  readonly queueLimit?: number;
  readonly preset?: true;
  /** The filter of the persistent subscriber, if not #. */
  readonly keptFilter?: string;
  /** A pub bridge for ok/#. */
  readonly nngOut?: 'peer' | 'no-peer';
  /** The protocol version of a bridge that fetches # from a remote broker and forwards alarm/#. */
  readonly remote?: 4 | 5;
}

export const SOURCES = ['v4', 'v5', 'tenant', 'temp', 'will', 'api', 'nng', 'remote'] as const;
export type FlowSource = (typeof SOURCES)[number];

export interface Publish {
  readonly do: 'publish';
  readonly from?: FlowSource;
  readonly topic?: string;
  readonly qos?: Qos;
  readonly retain?: true;
  readonly payload?: 'text' | 'large';
  readonly delayed?: true;
  /** Further messages like it, in the same write. */
  readonly more?: number;
}

/**
 * away, back, renew: the persistent subscriber disconnects, resumes, or starts clean. revoke: `temp` loses its rights.
 * late: a subscriber inside the gateway asks for retained messages, as bridges do. stray: a frame that matches no rule.
 */
const EVENTS = ['fill', 'free', 'free', 'away', 'back', 'renew', 'revoke', 'late', 'late', 'stray', 'wait'] as const;
export type FlowStep = Publish | { readonly do: (typeof EVENTS)[number] };

export interface FlowScript {
  readonly settings?: FlowSettings;
  readonly steps?: readonly FlowStep[];
}

export const PAYLOAD_LIMIT = 64;
const TOPICS = ['ok/1', 'ok/2', 'ok/3', 'd/1', 'd/2', 'old/1', 'alarm/9', 'no/1'];

export function flowScriptOf(seed: number): FlowScript {
  const random = new Random(seed);
  const maybe = <T>(percent: number, value: T): T | undefined => (random.below(100) < percent ? value : undefined);
  const settings: FlowSettings = {
    rule: maybe(60, true),
    checked: maybe(60, random.pick([['alarm/#'], ['ok/#'], ['alarm/#', 't/#'], ['#']])),
    silentChecks: maybe(20, true),
    rewrite: maybe(50, true),
    delayed: maybe(40, random.pick([1, 100])),
    exclusive: maybe(30, true),
    quota: maybe(20, true),
    smallPayloads: maybe(40, true),
    noRetain: maybe(15, true),
    retainedLimit: maybe(40, 1 + random.below(2)),
    queueLimit: maybe(30, 10 + random.below(4)),
    preset: maybe(30, true),
    keptFilter: maybe(40, random.pick(['alarm/#', 'ok/#'])),
    nngOut: maybe(50, random.pick(['peer', 'no-peer'] as const)),
    remote: maybe(40, random.pick([4, 5] as const)),
  };
  const publish = (): Publish => ({
    do: 'publish',
    from: random.pick(SOURCES),
    topic: random.pick(TOPICS),
    qos: random.pick([0, 1, 2] as const),
    retain: maybe(30, true),
    payload: maybe(35, random.pick(['text', 'text', 'large'] as const)),
    delayed: maybe(15, true),
    more: maybe(25, 1 + random.below(3)),
  });
  const steps = Array.from({ length: 8 + random.below(24) }, () => maybe(28, { do: random.pick(EVENTS) }) ?? publish());
  return JSON.parse(JSON.stringify({ settings, steps }));
}

/** The ACL file. */
export function rightsOf(revoked: boolean): string {
  const writes = ['ok/#', 'd/#', 'alarm/#'].map((filter) => `topic write ${filter}`);
  const users = {
    ...Object.fromEntries(['v4', 'v5', 'will', 'nngproxy_bridge', 'mqtt_bridge'].map((user) => [user, writes])),
    temp: revoked ? [] : writes,
    tenant: ['topic write t/ok/#', 'topic write t/d/#', 'topic read #'],
    all: ['topic read #'],
    some: ['topic read ok/#'],
  };
  return Object.entries(users)
    .map(([user, lines]) => `user ${user}\n${lines.join('\n')}\n`)
    .join('');
}

/** The start of the frames that the pull bridge publishes with these flags. */
export function framePrefix(qos: number, retain: boolean): string {
  return `${qos}${retain ? 'r' : 'n'}/`;
}

export function configurationOf(settings: FlowSettings, folder: string, remotePort: number): string {
  const { rule, checked, silentChecks, rewrite, delayed, exclusive, quota, preset, nngOut, remote } = settings;
  const bind = '127.0.0.1:0';
  const subscription = [0, 1, 2].flatMap((qos) =>
    [false, true].map((retain) => {
      return { remote_topic: framePrefix(qos, retain), nng_delimiter: '|', local_topic: '{suffix}', qos, retain };
    }),
  );
  const up = {
    server: `mqtt-tcp://127.0.0.1:${remotePort}`,
    proto_ver: remote,
    clientid: 'up',
    clean_start: false,
    keepalive: 3600,
    backoff_max: '1s',
    subscription: [{ remote_topic: '#', qos: 2, retain_as_published: remote === 5 }],
    forwards: [{ local_topic: 'alarm/#', qos: 2 }],
  };
  const out = {
    enable: true,
    pub_url: 'inproc://out',
    forwards: [{ local_topic: 'ok/#', nng_delimiter: '|', qos: 1 }],
  };
  const topic = ['ok/#', 'd/#'].map((filter) => ({ remote_topic: filter, qos: 1 }));
  return JSON.stringify({
    listeners: { tcp: { main: { bind }, side: { bind, mount_point: 't/' } } },
    mqtt: {
      sys_interval: 0,
      max_mqueue_len: settings.queueLimit ?? 0,
      max_payload_size: settings.smallPayloads && PAYLOAD_LIMIT,
      max_retained_messages: settings.retainedLimit,
      retain_available: !settings.noRetain,
    },
    persistence: { path: `${folder}/store.db` },
    auth: { allow_anonymous: true, acl_file: `${folder}/rights.acl` },
    topics: {
      rewrite: rewrite && [{ from: 'old/#', to: 'd/{1}', action: 'publish' }],
      delayed: delayed && { enable: true, max_messages: delayed, max_share: 100 },
      exclusive_subscriptions: exclusive,
    },
    validation: checked?.length ? { json: { topics: checked, content: 'json', action: silentChecks && 'drop' } } : {},
    quotas: quota && { slow: { per: 'user', username: 'v5', publishes: 2, action: 'drop' } },
    rules: rule && { alarm: { from: 'd/#', to: 'alarm/{1}' } },
    preset: preset && { session: { pre: { clientid: 'pre', topic } } },
    bridges: {
      nng: {
        pull: { in: { enable: true, pull_url: 'inproc://in', mode: 'listen', subscription } },
        pub: nngOut && { out },
      },
      mqtt: remote && { up },
    },
  });
}
