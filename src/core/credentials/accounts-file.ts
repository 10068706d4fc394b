// Reads and writes users, groups and roles in mosquitto's dynamic security JSON format. Errors never include a hash.
// Sources: files of mosquitto 2.0.11 and 2.1.

import { parseJsonText } from '../base/text/json-error.ts';
import { TextError } from '../base/text/user-text.ts';
import {
  type Account,
  type AccountRole,
  accountJson,
  type Book,
  byPriority,
  DEFAULTS,
  type Described,
  type Group,
  inOrder,
  type JsonRecord,
  LONGEST_TEXT,
  MOST_NAMES,
  MOST_RIGHTS,
  membersOf,
  objectOf,
  priorityOf,
  type Right,
  readRight,
  roleJson,
  shownUse,
  trimmed,
  type Use,
  wrongName,
} from './accounts.ts';
import { PBKDF2 } from './hash-formats.ts';
import { parseHash } from './password-hash.ts';

/** An error with its location; the message never contains a value that may be secret. */
export class BookError extends Error {
  /** A JSON pointer; "/" for a syntax error. */
  readonly pointer: string;
  /** Where a syntax error is; null for any other error. */
  readonly syntax: TextError | null;

  constructor(pointer: string, text: string, syntax: TextError | null = null) {
    super(syntax === null ? `${pointer}: ${text}` : text);
    this.pointer = pointer;
    this.syntax = syntax;
  }
}

export interface ReadBook {
  readonly book: Book;
  /** Skipped entries: dangling references and repeats. */
  readonly warnings: readonly string[];
}

/** Parses a dynamic-security.json. Throws BookError for anything that cannot be applied as written. */
export function parseBook(text: string): ReadBook {
  let root: unknown;
  try {
    root = parseJsonText(text);
  } catch (error) {
    throw error instanceof TextError ? new BookError('/', error.message, error) : error;
  }
  const json = objectOf(root);
  if (json === null) throw new BookError('/', 'an object expected');
  return new Reader(json).read();
}

class Reader {
  private readonly json: JsonRecord;
  private readonly warnings: string[] = [];
  private readonly roles = new Map<string, AccountRole>();
  private readonly groups = new Map<string, Group>();
  private readonly accounts = new Map<string, Account>();
  /** Groups by user name. */
  private readonly memberships = new Map<string, Use[]>();

  constructor(json: JsonRecord) {
    this.json = json;
  }

  read(): ReadBook {
    for (const [role, at] of this.named('/roles', 'rolename')) this.role(role, at);
    for (const [group, at] of this.named('/groups', 'groupname')) this.group(group, at);
    for (const [client, at] of this.named('/clients', 'username')) this.client(client, at);
    for (const [username, groups] of this.memberships) {
      const account = this.accounts.get(username);
      if (account === undefined) this.missing('/groups', `client ${username}`);
      else this.accounts.set(username, { ...account, groups: byPriority(groups) });
    }
    const { accounts, groups, roles, warnings } = this;
    const book = { accounts, groups, roles, defaults: this.defaults(), anonymousGroup: this.anonymous() };
    return { book, warnings };
  }

  /**
   * The entries of a top-level list, each name once. mosquitto before 2.0.15 repeats them all when it saves with the
   * plugin loaded twice; when it reads such a file, the last entry of a name counts.
   */
  private named(pointer: string, key: string): [JsonRecord, string][] {
    const all = entries(this.json, pointer, '', Number.POSITIVE_INFINITY);
    const last = new Map<string, [JsonRecord, string]>();
    const differing = new Set<string>();
    for (const [json, at] of all) {
      const name = nameOf(json, key, at);
      const before = last.get(name)?.[0];
      if (before !== undefined && JSON.stringify(before) !== JSON.stringify(json)) differing.add(name);
      last.set(name, [json, at]);
    }
    if (last.size > MOST_NAMES) throw new BookError(pointer, `more than ${MOST_NAMES}`);
    if (last.size < all.length) this.warnings.push(`${pointer}: ${all.length - last.size} repeated entries; skipped`);
    for (const name of differing)
      this.warnings.push(`${last.get(name)?.[1]}: ${name} differs from an earlier entry; this one counts`);
    return [...last.values()];
  }

  private missing(at: string, what: string): void {
    this.warnings.push(`${at}: there is no ${what}; left out`);
  }

  private role(json: JsonRecord, at: string): void {
    const name = nameOf(json, 'rolename', at);
    const rights: Right[] = [];
    for (const [acl, place] of entries(json, '/acls', at)) {
      const right = readRight(acl);
      if (typeof right === 'string') throw new BookError(place, right);
      if (rights.some((one) => one.kind === right.kind && one.topic === right.topic))
        this.warnings.push(`${place}: duplicate acltype and topic; skipped`);
      else rights.push(right);
    }
    if (rights.length > MOST_RIGHTS) throw new BookError(at, `more than ${MOST_RIGHTS} acls`);
    const { allowwildcardsubs: allowsWildcards = true } = json;
    if (typeof allowsWildcards !== 'boolean') throw new BookError(`${at}/allowwildcardsubs`, 'true or false expected');
    this.roles.set(name, { ...described(json, at), rights: inOrder(rights), allowsWildcards });
  }

  private uses(json: JsonRecord, list: string, key: string, at: string, known: ReadonlyMap<string, unknown>): Use[] {
    const uses = new Map<string, Use>();
    for (const [one, place] of entries(json, `/${list}`, at)) {
      const name = one[key];
      if (typeof name !== 'string') throw new BookError(place, `${key} expected`);
      const priority = priorityOf(one, -1);
      if (priority === null) throw new BookError(place, 'priority must be a whole number');
      if (!known.has(name)) this.missing(place, `${key === 'rolename' ? 'role' : 'group'} ${name}`);
      else if (!uses.has(name)) uses.set(name, { name, priority });
    }
    return byPriority([...uses.values()]);
  }

  private group(json: JsonRecord, at: string): void {
    const name = nameOf(json, 'groupname', at);
    for (const [member, place] of entries(json, '/clients', at)) {
      const { username } = member;
      const priority = priorityOf(member, -1);
      if (typeof username !== 'string' || priority === null) throw new BookError(place, 'username expected');
      const list = this.memberships.get(username) ?? [];
      if (!list.some((use) => use.name === name)) list.push({ name, priority });
      this.memberships.set(username, list);
    }
    this.groups.set(name, { ...described(json, at), roles: this.uses(json, 'roles', 'rolename', at, this.roles) });
  }

  private client(json: JsonRecord, at: string): void {
    const name = nameOf(json, 'username', at);
    const { clientid = null, clientid_pattern: pattern = null, disabled = false } = json;
    if (typeof (pattern ?? clientid ?? '') !== 'string') throw new BookError(`${at}/clientid`, 'text expected');
    if (typeof disabled !== 'boolean') throw new BookError(`${at}/disabled`, 'true or false expected');
    const bound = (pattern ?? clientid) as string | null;
    this.accounts.set(name, {
      ...described(json, at),
      clientId: bound === '' ? null : bound,
      isPattern: pattern !== null,
      disabled,
      hash: readHash(json, at),
      roles: this.uses(json, 'roles', 'rolename', at, this.roles),
      groups: [],
    });
  }

  private defaults(): Book['defaults'] {
    const { defaultACLAccess: given } = this.json;
    const json = given === undefined ? {} : objectOf(given);
    if (json === null) throw new BookError('/defaultACLAccess', 'an object expected');
    // As in mosquitto, what a file leaves out is denied.
    const defaults = { publishClientSend: false, publishClientReceive: false, subscribe: false, unsubscribe: false };
    for (const kind of DEFAULTS) {
      const value = json[kind];
      if (value === undefined) continue;
      if (typeof value !== 'boolean') throw new BookError(`/defaultACLAccess/${kind}`, 'true or false expected');
      defaults[kind] = value;
    }
    return defaults;
  }

  private anonymous(): string | null {
    const { anonymousGroup: name = null } = this.json;
    if (name === null || name === '') return null;
    if (typeof name !== 'string') throw new BookError('/anonymousGroup', 'text expected');
    if (this.groups.has(name)) return name;
    this.missing('/anonymousGroup', `group ${name}`);
    return null;
  }
}

/** The objects in a list, with their JSON pointers. */
function entries(json: JsonRecord, pointer: string, at: string, most = MOST_NAMES): [JsonRecord, string][] {
  const list = json[pointer.slice(1)];
  if (list === undefined) return [];
  if (!Array.isArray(list)) throw new BookError(`${at}${pointer}`, 'a list expected');
  if (list.length > most) throw new BookError(`${at}${pointer}`, `more than ${most}`);
  return list.map((value, i): [JsonRecord, string] => {
    const place = `${at}${pointer}/${i}`;
    const one = objectOf(value);
    if (one === null) throw new BookError(place, 'an object expected');
    return [one, place];
  });
}

function nameOf(json: JsonRecord, key: string, at: string): string {
  const name = json[key];
  if (typeof name !== 'string') throw new BookError(at, `${key} expected`);
  const wrong = wrongName(name);
  if (wrong !== null) throw new BookError(`${at}/${key}`, wrong);
  return name;
}

/** mosquitto_ctrl of 2.0 writes textName where the broker writes textname. */
function described(json: JsonRecord, at: string): Described {
  const text = (low: string, high: string): string | null => {
    const value = json[low] ?? json[high] ?? null;
    if (value !== null && (typeof value !== 'string' || value.length > LONGEST_TEXT))
      throw new BookError(`${at}/${low}`, 'a short text expected');
    return value;
  };
  return { textName: text('textname', 'textName'), textDescription: text('textdescription', 'textDescription') };
}

/** mosquitto 2.0's default iteration count. */
const ITERATIONS = 101;

function readHash(json: JsonRecord, at: string): Account['hash'] {
  const { password, salt, iterations = ITERATIONS, encoded_password: encoded } = json;
  if (password === undefined && encoded === undefined) return null;
  const isOld = typeof password === 'string' && typeof salt === 'string' && typeof iterations === 'number';
  const text = typeof encoded === 'string' ? encoded : isOld ? `$7$${iterations}$${salt}$${password}` : '';
  const parsed = parseHash(text);
  if (typeof parsed === 'string') throw new BookError(`${at}/password`, parsed);
  return parsed;
}

/** Cache of serialized accounts and roles. */
type Texts = WeakMap<object, string>;

/** Serializes the file, one entry per line. `texts` caches unchanged entries. */
export function bookText(book: Book, texts: Texts): string {
  const line = (value: object, show: () => JsonRecord): string => {
    let text = texts.get(value);
    if (text === undefined) {
      text = JSON.stringify(trimmed(show()));
      texts.set(value, text);
    }
    return text;
  };
  const members = membersOf(book);
  const clients = [...book.accounts].map(([name, one]) =>
    line(one, () => ({ ...accountJson(name, one), ...hashJson(one.hash) })),
  );
  const groups = [...book.groups].map(([name, one]) => JSON.stringify(trimmed(groupJson(name, one, members))));
  const roles = [...book.roles].map(([name, one]) => line(one, () => roleJson(name, one)));
  const list = (rows: readonly string[]): string => (rows.length === 0 ? '[]' : `[\n    ${rows.join(',\n    ')}\n  ]`);
  const parts = [
    `"defaultACLAccess": ${JSON.stringify(book.defaults)}`,
    `"clients": ${list(clients)}`,
    `"groups": ${list(groups)}`,
    ...(book.anonymousGroup === null ? [] : [`"anonymousGroup": ${JSON.stringify(book.anonymousGroup)}`]),
    `"roles": ${list(roles)}`,
  ];
  return `{\n  ${parts.join(',\n  ')}\n}\n`;
}

/** mosquitto 2.0 reads PBKDF2 hashes only as separate fields. */
function hashJson(hash: Account['hash']): JsonRecord {
  if (hash === null) return {};
  const { text, format } = hash;
  if (format !== PBKDF2) return { encoded_password: text };
  const [, , iterations, salt, password] = text.split('$');
  return { password, salt, iterations: Number(iterations) };
}

function groupJson(groupname: string, group: Group, members: ReadonlyMap<string, readonly Use[]>): JsonRecord {
  return {
    groupname,
    textname: group.textName,
    textdescription: group.textDescription,
    roles: group.roles.map((use) => shownUse('rolename', use)),
    clients: (members.get(groupname) ?? []).map((use) => shownUse('username', use)),
  };
}
