// Which keys decide who gets in, for locks.ts and revocations.ts. The rule fails safe: a key is guarded unless this
// file declares it harmless, so a new key or section is guarded from the start. Pure.
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';

type Path = readonly string[];

/** Matches a name that is, or lies inside, one of these patterns, which spaces separate. */
const anyOf = (...lines: string[]): RegExp => new RegExp(`^(?:${lines.join(' ').replaceAll(' ', '|')})(?:/|$)`);

/** Blocks that neither listen nor decide who gets in. */
const HARMLESS_BLOCKS = anyOf(
  'log tracing webhook record sparkplug rules topics validation quotas broker persistence sqlite upstreams sites',
  'system preset remote_changes bridges/mqtt site/(?:name|bridge|topic_prefix) mqtt/(?!clientid_prefix)\\w+',
);
/** Harmless in any other block. */
const TUNING = anyOf(
  'max_connections max_qos delay_acks auto_clientid_prefix trusted_network max_record_size ocsp_file psk_hint',
  'timeout (?:connect|idle|udp|preread|work|jwks)_timeout pool_size limit_conn max_body last_values',
  'half_close next_upstream reject topic_routing access_log preread_max_bytes max_message_size',
  'driver recv_max_size reconnect_max send_buffer overflow spool queue replay_rate forwards subscription',
  'requests work resend_after window order affinity max_attempts',
);
/** What a server or bridge presents itself with. */
const OWN_CERTIFICATE = /^(?!auth).*\/(?:ssl|wss|tls)\/(?:keyfile|certfile|key_password|certificates|key|cert)$/;
export const LOGIN = anyOf('site/operators auth/password http_server/users');
/** Servers and logins: nobody gets in through one that is removed or switched off. */
const ENTRANCE = anyOf(
  'listeners/\\w+$ proxy$ bridges/nng/(?:pub|sub|push|pull|pair|req|rep)$ metrics$ http_server$',
  'site/operators$ auth/password$ http_server/users$',
);
/** Values by how many they admit, the fewest first. */
const ORDERS: readonly (readonly [name: RegExp, values: readonly string[]])[] = [
  [anyOf('allow_anonymous allow_empty_clientid publish'), ['false', 'true']],
  [anyOf('verify_peer fail_if_no_peer_cert require_expiry check_retain_source'), ['true', 'false']],
  [anyOf('no_match'), ['deny', 'allow']],
  [anyOf('session_owner'), ['user', 'client_id']],
  [anyOf('auth_type'), ['basic', 'no_auth']],
  [anyOf('role'), ['viewer', 'operator', 'admin']],
];

export interface Guard {
  readonly kind: 'guarded' | 'certificate' | 'harmless';
  /** The path without the names that users give, as in listeners/ssl/verify_peer. */
  readonly name: string;
  /** The innermost server or login that the key is or belongs to. */
  readonly entrance: Path | null;
  /** The key's values by how many they admit, the fewest first; empty if they have no such order. */
  readonly order: readonly string[];
}

export function guardOf(path: Path): Guard {
  const fields: string[] = [];
  let key: Key<unknown> | undefined = ROOT;
  let entrance: Path | null = null;
  for (const [i, step] of path.entries()) {
    const inner: Key<unknown> | undefined = key && memberKey(key, step);
    const isGiven = key?.doc.type === 'map of texts' || (key?.inside?.kind === 'named' && inner === key.inside.item);
    if (!isGiven) fields.push(step);
    if (ENTRANCE.test(fields.join('/'))) entrance = path.slice(0, i + 1);
    key = inner;
  }
  const [name, last = ''] = [fields.join('/'), fields.at(-1)];
  const isTuning = !name.startsWith('auth/limits') && fields.some((field) => TUNING.test(field));
  const kind =
    HARMLESS_BLOCKS.test(name) || isTuning ? 'harmless' : OWN_CERTIFICATE.test(name) ? 'certificate' : 'guarded';
  const isSwitch = last === 'enable' && entrance?.length === path.length - 1;
  return {
    kind,
    name,
    entrance,
    order: isSwitch ? ['false', 'true'] : (ORDERS.find(([one]) => one.test(last))?.[1] ?? []),
  };
}

/**
 * Whether a configuration says who may log in. If it does not, everyone on this machine may.
 * @param has whether it sets a key, to something other than an empty block
 */
export function decidesLogins(section: string, has: (path: Path) => boolean): boolean {
  const keys =
    section === 'auth' ? ['allow_anonymous', 'password', 'password_file', 'scram_file'] : ['password', 'users'];
  return section === 'site' || keys.some((key) => has([section, key]));
}
