// LDAP queries for one user: find the entry, verify the password, list the groups. Used by directory.ts. A user name
// never becomes part of a DN and is escaped in filters. Sources: RFC 4513 section 5.1, RFC 4515 section 3.
import { isUtf8 } from 'node:buffer';
import { AndFilter, type Entry, EqualityFilter, Filter, ResultCodeError } from 'ldapts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import type { LdapWork } from './connection.ts';
import { parseFilter } from './filter.ts';
import type { LdapOptions } from './options.ts';

/** Roughly Active Directory's limit per user. */
const MOST_GROUPS = 1024;
const LONGEST_PASSWORD_BYTES = 1024;
const SIZE_LIMIT_EXCEEDED = 4;
/** Bind results that concern the account: locked, no password, wrong password, not allowed, disabled. */
const REFUSALS: readonly number[] = [19, 48, 49, 50, 53];

/** The user's groups, lowercased and sorted, or the reason for the failure. */
export type LookupResult = readonly string[] | 'unknown' | 'bad-password' | 'ldap-ambiguous' | 'ldap-groups-incomplete';

type Client = Parameters<LdapWork<LookupResult>>[0];

/** The values of the single requested attribute, which the server may return under an alias. */
function valuesOf({ dn: _, ...attributes }: Entry): string[] {
  return Object.values(attributes).flatMap((values) => [values].flat().filter((value) => typeof value === 'string'));
}

function codeOf(error: unknown): number {
  return error instanceof ResultCodeError ? error.code : -1;
}

/** Rethrows the error with the failed step, named by its configuration key. */
function failed(step: string, cause: unknown): never {
  const result = cause instanceof ResultCodeError ? `${cause.name.replace(/Error$/, '')}, ` : '';
  throw new Error(`${step}: ${result}${errorText(cause).trim()}`, { cause });
}

function filterOf(key: string, text: string): Filter {
  try {
    return parseFilter(text);
  } catch (error) {
    throw new GatewayError('AUTH-SOURCE', `auth.ldap.${key}: not an LDAP filter: ${errorText(error)}`, error);
  }
}

export class UserLookup {
  private readonly options: LdapOptions;
  private readonly userFilter: Filter;

  /** Throws AUTH-SOURCE for a filter that cannot be parsed. */
  constructor(options: LdapOptions) {
    this.options = options;
    this.userFilter = filterOf('user_filter', options.userFilter);
    this.groupFilter('cn=a user', 'a user');
  }

  /** Rejects when the server fails. @param password null: only entry and groups are looked up */
  async find(client: Client, username: string, password: Uint8Array | null): Promise<LookupResult> {
    const { baseDn, usernameAttribute: attribute, groupBaseDn } = this.options;
    await this.bindService(client);
    const filter = new AndFilter({ filters: [new EqualityFilter({ attribute, value: username }), this.userFilter] });
    const { searchEntries: entries } = await client
      .search(baseDn, { scope: 'sub', filter, attributes: [attribute], sizeLimit: 2 })
      .catch((error: unknown) => failed('search below base_dn', error));
    if (entries.length > 1) return 'ldap-ambiguous';
    const [entry] = entries;
    // LDAP ignores case and spaces; rules, lockouts and quotas do not. A different spelling would bypass them all.
    if (entry === undefined || !valuesOf(entry).includes(username)) {
      // Take as many round trips as a wrong password does.
      if (password !== null) await this.bindService(client);
      return 'unknown';
    }
    if (password !== null && !(await bindUser(client, entry.dn, password))) return 'bad-password';
    if (groupBaseDn === null) return [];
    if (password !== null) await this.bindService(client);
    return this.groups(client, groupBaseDn, this.groupFilter(entry.dn, username));
  }

  private bindService(client: Client): Promise<void> {
    const { bindDn, bindPassword } = this.options;
    const step = bindDn === null ? 'anonymous bind' : 'bind as bind_dn';
    return client.bind(bindDn ?? '', bindPassword ?? '').catch((error: unknown) => failed(step, error));
  }

  /** All groups or none: a missing one may be the one that a rule denies. */
  private async groups(client: Client, base: string, filter: Filter): Promise<LookupResult> {
    try {
      const found = await client.search(base, { scope: 'sub', filter, attributes: [this.options.groupAttribute] });
      const names = found.searchEntries.map(valuesOf);
      const groups = new Set(names.flat().map((name) => name.toLowerCase()));
      const complete = groups.size <= MOST_GROUPS && names.every((values) => values.length > 0);
      return complete ? [...groups].sort() : 'ldap-groups-incomplete';
    } catch (error) {
      if (codeOf(error) === SIZE_LIMIT_EXCEEDED) return 'ldap-groups-incomplete';
      return failed('search below group_base_dn', error);
    }
  }

  private groupFilter(dn: string, username: string): Filter {
    const text = this.options.groupFilter.replace(/%[du]/g, (field) => Filter.escape(field === '%d' ? dn : username));
    return filterOf('group_filter', text);
  }
}

async function bindUser(client: Client, dn: string, password: Uint8Array): Promise<boolean> {
  // A bind with an empty password or name succeeds, as anonymous (RFC 4513 section 5.1.2).
  if (password.length === 0 || !dn.includes('=')) return false;
  if (password.length > LONGEST_PASSWORD_BYTES || !isUtf8(password)) return false;
  try {
    await client.bind(dn, Buffer.from(password).toString());
    return true;
  } catch (error) {
    return REFUSALS.includes(codeOf(error)) ? false : failed('bind as the user', error);
  }
}
