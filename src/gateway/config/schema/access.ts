// The part that a key plays in who gets in. Each key declares it as `access`; config/guards.ts reads the declarations
// for locks and for `rollout --exact`. A key without one is a RESTRICTION, unless its block is HARMLESS, so a forgotten
// declaration opens no door. All comparisons take parsed values. Pure.
import { isDeepStrictEqual as same } from 'node:util';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { isList, isTree, type TreeValue } from '../tree.ts';
import { parseAddress } from '../values.ts';

export interface KeyAccess {
  readonly kind: 'harmless' | 'store' | 'certificate' | 'server' | 'login' | 'credentials' | 'address' | 'restriction';
  /** Whether `a` is certain to admit nobody whom `b` bars. Absent = different values cannot be compared. */
  readonly within?: (a: TreeValue, b: TreeValue) => boolean;
  /** The keys of auth whose place it takes on a listener. */
  readonly replaces?: readonly string[];
}

/** It neither listens nor decides who gets in. */
export const HARMLESS: KeyAccess = { kind: 'harmless' };
/** Another value would leave the stored messages behind. */
export const STORE_LOCATION: KeyAccess = { kind: 'store' };
/** What a server or bridge presents itself with. */
export const OWN_CERTIFICATE: KeyAccess = { kind: 'certificate' };
/** One or several servers. Nobody gets in through one that is removed. */
export const SERVERS: KeyAccess = { kind: 'server' };
/** Users by their names. */
export const LOGINS: KeyAccess = { kind: 'login' };
/** It says who the users are, in place of other keys. */
export const CREDENTIALS: KeyAccess = { kind: 'credentials' };
/** It adds users to those of other keys. */
export const USER_SOURCE: KeyAccess = { kind: 'credentials', within: (a) => a === null || a === false };
/** Any value may keep out somebody whom another admits. */
export const RESTRICTION: KeyAccess = { kind: 'restriction' };

export function restriction(within: KeyAccess['within']): KeyAccess {
  return { kind: 'restriction', within };
}

/** @param values by how many they admit, the fewest first */
export function ordered(...values: readonly TreeValue[]): KeyAccess {
  return restriction((a, b) => values.includes(a) && values.indexOf(a) <= values.indexOf(b));
}

/** A flag that admits more when it is on. */
export const OPENS = ordered(false, null, true);
/** A flag that admits fewer when it is on. */
export const CLOSES = ordered(true, false);
export const ROLE = ordered('viewer', 'operator', 'admin');
/** It restricts nothing while it is empty. */
export const OPTIONAL_CHECK = restriction((_, b) => b === null || b === '');
/** A number; 0 = no limit. */
export const UPPER_LIMIT = restriction((a, b) => b === 0 || (a !== 0 && Number(a) <= Number(b)));
/** Of a socket, which takes write permission to connect. Without a mode the umask decides, and that is not known. */
export const FILE_MODE = restriction((a, b) => {
  const [own, other] = [Number(`0o${a ?? 777}`), Number(`0o${b ?? 200}`)];
  return !Number.isNaN(own) && (own & ~other & 0o222) === 0;
});

function isSubset(a: TreeValue, b: TreeValue): boolean {
  return isList(a) && isList(b) && a.every((item) => b.some((other) => same(item, other)));
}

/** Each entry admits somebody. */
export const GRANT_LIST = restriction(isSubset);
/** Like GRANT_LIST, but the empty list admits everybody. */
export const ALLOW_LIST = restriction((a, b) => same(b, []) || (!same(a, []) && isSubset(a, b)));
export const DENY_LIST = restriction((a, b) => isSubset(b, a));
/** The empty list admits the same host, which no other list but "*" is certain to do. */
export const ORIGIN_LIST = restriction((a, b) => isSubset(['*'], b) || (!same(a, []) && isSubset(a, b)));

/** The first rule that matches decides, so rules admit no more if denials were added to them or grants removed. */
export const RULE_LIST = restriction((a, b) => {
  if (!isList(a) || !isList(b)) return false;
  const permitOf = (rule: TreeValue | undefined) => (isTree(rule) ? rule.permit : null);
  for (let i = 0, k = 0; i < a.length || k < b.length; ) {
    if (same(a[i], b[k])) [i, k] = [i + 1, k + 1];
    else if (permitOf(a[i]) === 'deny' && !isSubset([a[i]], b.slice(k))) i++;
    else if (permitOf(b[k]) === 'allow') k++;
    else return false;
  }
  return true;
});

/** Who can reach an address, the fewest first. A socket file has permissions, which a port on loopback lacks. */
const REACH = { process: 0, socketFile: 1, machine: 2, oneAddress: 3, allIpv4: 4, all: 5 } as const;

/** Of a host, an address, a URL or a port. */
function endpointOf(value: TreeValue): { reach: number; host: string; hasTls: boolean } {
  const [, scheme = '', rest] = /^(?:([\w+]+):\/\/)?(.*)/.exec(String(value)) ?? [];
  // For a listener, * includes IPv6.
  const address = parseAddress(scheme === '' ? rest.replace(/^\*/, '[::]') : rest);
  const host = typeof address === 'string' ? rest.replace(/^\[(.*)\]$/, '$1') : address.host;
  const reach = typeof value === 'string' ? reachOf(scheme, host) : REACH.machine;
  return { reach, host, hasTls: /^(?:tls|wss)/.test(scheme) };
}

function reachOf(scheme: string, host: string): number {
  if (scheme === 'inproc') return REACH.process;
  if (scheme === 'ipc' || scheme === 'unix') return REACH.socketFile;
  if (scheme === 'abstract' || isLoopback(host)) return REACH.machine;
  if (host === '::') return REACH.all;
  return ['', '*', '0.0.0.0'].includes(host) ? REACH.allIpv4 : REACH.oneAddress;
}

function reachesNoFurther(one: TreeValue, other: TreeValue): boolean {
  const [a, b] = [endpointOf(one), endpointOf(other)];
  // TLS may demand a certificate.
  if (a.reach > b.reach || (b.hasTls && !a.hasTls)) return false;
  if (a.reach !== REACH.oneAddress || b.reach === REACH.all) return true;
  return b.reach === REACH.allIpv4 ? !a.host.includes(':') : a.host === b.host;
}

/** Where a server listens, or a list of such places. Another port keeps nobody out. */
export const ADDRESS: KeyAccess = {
  kind: 'address',
  within: (a, b) =>
    (isList(a) ? a : [a]).every((one) => (isList(b) ? b : [b]).some((other) => reachesNoFurther(one, other))),
};
