// The part that a key plays in who gets in. Each key declares it as `access`; config/guards.ts reads the declarations
// for locks and for `rollout --exact`. A key without one is a RESTRICTION, unless its block is HARMLESS, so a forgotten
// declaration opens no door. All comparisons take parsed values. Pure.
import { isDeepStrictEqual as same } from 'node:util';
import { isLoopback } from '../../base/net/networks.ts';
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
export const FILE_MODE = restriction((a, b) => (Number(`0o${a}`) | Number(`0o${b}`)) === Number(`0o${b}`) && !!a);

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

/** From where a host, an address or a URL is reached: 0 = this machine, 1 = one network, 2 = all networks. */
function reachOf(value: TreeValue): number {
  if (isList(value)) return Math.max(...value.map(reachOf));
  if (typeof value !== 'string' || /^(?:ipc|inproc|abstract):/.test(value)) return 0;
  const address = parseAddress(value.replace(/^.*:\/\//, ''));
  const host = typeof address === 'string' ? value.replace(/^\[(.*)\]$/, '$1') : address.host;
  return ['', '*', '0.0.0.0', '::'].includes(host) ? 2 : isLoopback(host) ? 0 : 1;
}

/** Where a server listens. Another port keeps nobody out. */
export const ADDRESS: KeyAccess = {
  kind: 'address',
  within: (a, b) => reachOf(a) === 0 || reachOf(b) === 2,
};
