// Reads the keys of a dynamic security request. A value of the wrong type is refused with mosquitto's error text.
// Pure.
import {
  type Account,
  type AccountRole,
  type JsonRecord,
  objectOf,
  priorityOf,
  type Right,
  readRight,
  type Use,
} from '../../core/credentials/accounts.ts';
import type { PasswordHash } from '../../core/credentials/password-hash.ts';
import { refuse } from './draft.ts';

export function name(request: JsonRecord, key: 'username' | 'groupname' | 'rolename'): string {
  const value = request[key];
  return typeof value === 'string' && value !== '' ? value : refuse(`Invalid/missing ${key}`);
}

function optionalText(request: JsonRecord, key: string, error = key): string | undefined {
  const value = request[key];
  if (value === undefined) return undefined;
  return typeof value === 'string' && value.length <= 4096 ? value : refuse(`Invalid/missing ${error}`);
}

export function priority(request: JsonRecord): number {
  return priorityOf(request, -1) ?? refuse('Invalid/missing priority');
}

export function described(request: JsonRecord): Partial<Pick<Account, 'textName' | 'textDescription'>> {
  const textName = optionalText(request, 'textname');
  const textDescription = optionalText(request, 'textdescription');
  return {
    ...(textName === undefined ? {} : { textName: textName || null }),
    ...(textDescription === undefined ? {} : { textDescription: textDescription || null }),
  };
}

export function uses(request: JsonRecord, list: string, key: 'username' | 'groupname' | 'rolename'): Use[] | undefined {
  const value = request[list];
  if (value === undefined) return undefined;
  const wrong = `'${list}' not an array or missing/invalid ${key}`;
  if (!Array.isArray(value)) refuse(wrong);
  return (value as unknown[]).map((entry) => {
    const one = objectOf(entry);
    const named = one?.[key];
    if (one === null || typeof named !== 'string') refuse(wrong);
    return { name: named, priority: priority(one) };
  });
}

function rights(request: JsonRecord): Right[] | undefined {
  const { acls } = request;
  if (acls === undefined) return undefined;
  if (!Array.isArray(acls)) refuse('Invalid/missing acls');
  return (acls as unknown[]).map((entry) => {
    const right = readRight(objectOf(entry) ?? {});
    return typeof right === 'string' ? refuse(right) : right;
  });
}

/** An empty value removes the binding to a client id. */
export function clientId(request: JsonRecord, error: string): Partial<Account> {
  const pattern = optionalText(request, 'clientid_pattern', 'client id pattern');
  if (pattern) return { clientId: pattern, isPattern: true };
  const id = optionalText(request, 'clientid', error) ?? pattern;
  return id === undefined ? {} : { clientId: id === '' ? null : id, isPattern: false };
}

function password({ password: given }: JsonRecord, hash: PasswordHash | null): Partial<Account> {
  if (given !== undefined && typeof given !== 'string') refuse('Invalid/missing password');
  return hash === null ? {} : { hash };
}

export function accountOf(request: JsonRecord, hash: PasswordHash | null): Partial<Account> {
  const groups = uses(request, 'groups', 'groupname');
  const roles = uses(request, 'roles', 'rolename');
  return {
    ...password(request, hash),
    ...clientId(request, 'client id'),
    ...described(request),
    ...(roles === undefined ? {} : { roles }),
    ...(groups === undefined ? {} : { groups }),
  };
}

export function roleOf(request: JsonRecord): Partial<AccountRole> {
  const given = rights(request);
  const { allowwildcardsubs: allowsWildcards } = request;
  if (allowsWildcards !== undefined && typeof allowsWildcards !== 'boolean') refuse('Invalid allowwildcardsubs');
  return {
    ...described(request),
    ...(given === undefined ? {} : { rights: given }),
    ...(allowsWildcards === undefined ? {} : { allowsWildcards }),
  };
}
