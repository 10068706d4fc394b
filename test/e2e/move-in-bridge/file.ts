// Random files of mosquitto.conf with bridges, from the options that decide which messages arrive where.
import { pbkdf2Sync } from 'node:crypto';
import type { Random } from '../../harness/random.ts';

export interface TopicLine {
  readonly local: string;
  readonly remote: string;
}

export interface RandomFile {
  /** {dir} stands for the broker's folder, {main} and {side} for the ports of its listeners, {0} for a remote's. */
  readonly lines: readonly string[];
  /** The files that it names. */
  readonly files: Readonly<Record<string, string>>;
  /** For each bridge, the filters of its topic lines. */
  readonly bridges: readonly (readonly TopicLine[])[];
  /** A few messages fill a queue, so that it would matter how often mosquitto has repeated retained ones. */
  readonly short: boolean;
}

export const PASSWORD = 'secret';
export const USERS = ['watcher', 'sleeper', 'writer', 'guest'] as const;
export type User = (typeof USERS)[number];

const SALT = Buffer.from('twelve bytes');
const HASH = `$7$101$${SALT.toString('base64')}$${pbkdf2Sync(PASSWORD, SALT, 101, 64, 'sha512').toString('base64')}`;

const PATTERNS = ['#', 'a/#', 'a/#', 'a/+', 'a/b', 'a/b/#', '+/b', '+/+/c', 'state/#', 'cmd/+/set', '/x/#', '$app/#'];
const LOCAL_PREFIXES = ['""', '""', 'loc/', 'loc/', 'a/', 'site/7/'];
const REMOTE_PREFIXES = ['""', 'rem/', 'rem/', 'a/', 'plants/7/', '$up/'];
const RIGHTS = ['topic readwrite #', 'topic readwrite a/#', 'topic read loc/#', 'topic write +/b', 'topic deny a/b'];

class Lines {
  readonly all: string[] = [];
  private readonly r: Random;

  constructor(r: Random) {
    this.r = r;
  }

  /** Adds the option in one of `every` files, with one of the values. Returns the value. */
  maybe<T extends string | number | boolean>(every: number, key: string, ...values: T[]): T | null {
    if (this.r.below(every) > 0) return null;
    const value = this.r.pick(values);
    this.all.push(`${key} ${value}`);
    return value;
  }
}

function security(r: Random, lines: Lines, acl: string): void {
  const passwords = lines.maybe(3, 'password_file', '{dir}/passwd');
  lines.all.push(`allow_anonymous ${passwords === null || r.below(2) === 0}`);
  lines.maybe(4, 'acl_file', `{dir}/${acl}`);
}

function aclFile(r: Random): string {
  const users = USERS.flatMap((user) => [`user ${user}`, r.pick(RIGHTS), r.pick(RIGHTS), 'topic read $SYS/#']);
  return `${[...users, 'pattern readwrite state/#', 'pattern write cmd/%u/set'].join('\n')}\n`;
}

function topicLine(r: Random, lines: Lines): TopicLine {
  const direction = r.pick(['out', 'out', 'in', 'in', 'both']);
  const qos = r.below(3);
  const form = r.below(16);
  const plain = (pattern: string): string => (pattern === '""' ? '' : pattern);
  const add = (...words: (string | number)[]): TopicLine => {
    lines.all.push(`topic ${words.join(' ')}`);
    const [pattern, , , local = '', remote = ''] = words.map(String).map(plain);
    return { local: local + pattern, remote: remote + pattern };
  };
  const pattern = r.pick(PATTERNS);
  if (form === 0) return add(pattern);
  if (form === 1) return add(pattern, direction);
  if (form === 2) return add('""', direction, qos, r.pick(['a/b', 'one/here']), r.pick(['a/b', 'one/there']));
  if (form === 3) return add(pattern, direction, qos, r.pick(LOCAL_PREFIXES));
  if (form === 4 && r.below(2) === 0) return add('a/#', 'in', qos, r.pick(LOCAL_PREFIXES), '$share/group/');
  if (form === 5 && r.below(2) === 0) return add('$SYS/broker/connection/far/state', 'in', qos, r.pick(LOCAL_PREFIXES));
  if (form < 11) return add(pattern, direction, qos);
  return add(pattern, direction, qos, r.pick(LOCAL_PREFIXES), r.pick(REMOTE_PREFIXES));
}

/** @param alone no short queue and no other bridge would take its state messages */
function bridge(r: Random, lines: Lines, index: number, alone: boolean): TopicLine[] {
  lines.all.push(`connection up${index}`, `${r.pick(['address', 'addresses'])} 127.0.0.1:{${index}}`);
  lines.all.push('restart_timeout 1');
  lines.maybe(2, 'cleansession', true, false);
  lines.maybe(6, 'local_cleansession', true, false);
  lines.maybe(2, r.pick(['remote_clientid', 'clientid']), `edge-${index}`, `an-id-of-more-than-23-letters-${index}`);
  lines.maybe(8, 'local_clientid', `inner-${index}`);
  lines.maybe(2, 'bridge_protocol_version', 'mqttv31', 'mqttv311', 'mqttv50', 'mqttv50');
  lines.maybe(3, 'try_private', true, false, false);
  lines.maybe(4, 'notifications', true, false);
  lines.maybe(5, 'notifications_local_only', true, false);
  if (alone) lines.maybe(4, 'notification_topic', `state/up${index}`, `link${index}`);
  lines.maybe(5, 'bridge_outgoing_retain', true, false, false);
  lines.maybe(5, 'bridge_attempt_unsubscribe', true, false);
  lines.maybe(6, 'bridge_max_packet_size', 0, 300);
  lines.maybe(5, 'keepalive_interval', 90, 600);
  lines.maybe(8, 'start_type', 'automatic');
  lines.maybe(8, 'round_robin', true, false);
  lines.maybe(8, 'bridge_bind_address', '127.0.0.2');
  if (lines.maybe(4, 'remote_username', 'joe') !== null) lines.maybe(2, 'remote_password', 'two words', 'a#"b');
  return Array.from({ length: 1 + r.below(4) }, () => topicLine(r, lines));
}

export function randomFile(r: Random): RandomFile {
  const lines = new Lines(r);
  const perListener = lines.maybe(5, 'per_listener_settings', true) !== null;
  if (!perListener) security(r, lines, 'main.acl');
  if (lines.maybe(4, 'persistence', true) !== null) lines.all.push('persistence_location {dir}/');
  const qos0 = lines.maybe(3, 'queue_qos0_messages', true, true, false);
  const count = lines.maybe(3, 'max_queued_messages', 0, 2, 5, 1000);
  const bytes = lines.maybe(10, 'max_queued_bytes', 0, 700, 1_000_000);
  const inflight = lines.maybe(4, 'max_inflight_messages', 0, 1, 5, 100);
  lines.maybe(8, 'message_size_limit', 0, 300);
  lines.maybe(10, 'max_packet_size', 300, 100_000);
  lines.maybe(12, 'retain_available', true, false);
  lines.maybe(10, 'upgrade_outgoing_qos', true, false);
  lines.maybe(10, 'allow_duplicate_messages', true, false);
  lines.maybe(10, 'check_retain_source', true, false);
  lines.maybe(10, 'persistent_client_expiration', '2d');
  lines.maybe(10, 'clientid_prefixes', 'dev-');
  lines.maybe(10, 'sys_interval', 0, 60);
  for (const name of ['main', 'side']) {
    lines.all.push(`listener {${name}} 127.0.0.1`);
    lines.maybe(6, 'max_qos', 0, 1);
    lines.maybe(8, 'use_username_as_clientid', true);
    if (name === 'side') lines.maybe(3, 'mount_point', 'loc/', 'a/');
    if (perListener) security(r, lines, `${name}.acl`);
  }
  const short = count === 2 || count === 5 || bytes === 700;
  const length = r.below(4) === 0 ? 2 : 1;
  const bridges = Array.from({ length }, (_, index) => bridge(r, lines, index, length === 1 && !short));
  // Such a bridge of mosquitto announces a Receive Maximum of 0, and is refused.
  if (inflight === 0 && lines.all.includes('bridge_protocol_version mqttv50')) return randomFile(r);
  // When a window's worth of QoS 0 comes from its queue, mosquitto stops sending QoS 1 to that client.
  if (qos0 === true && (inflight === 1 || inflight === 5)) return randomFile(r);
  const passwd = USERS.map((user) => `${user}:${HASH}\n`).join('');
  return { lines: lines.all, files: { passwd, 'main.acl': aclFile(r), 'side.acl': aclFile(r) }, bridges, short };
}
