// Data model of the users, groups and roles managed at run time. Follows mosquitto's dynamic security. Sources: the
// plugin's documentation; mosquitto 2.0.11 and 2.1.
import type { PasswordHash } from './password-hash.ts';

/** Kinds of rights, in the order in which the file lists them. */
export const RIGHTS = [
  'publishClientSend',
  'publishClientReceive',
  'subscribeLiteral',
  'subscribePattern',
  'unsubscribeLiteral',
  'unsubscribePattern',
] as const;
export type RightKind = (typeof RIGHTS)[number];
/** Kinds of default access, applied when no role matches. */
export const DEFAULTS = ['publishClientSend', 'publishClientReceive', 'subscribe', 'unsubscribe'] as const;
export type DefaultKind = (typeof DEFAULTS)[number];

/** One entry of a role. */
export interface Right {
  readonly kind: RightKind;
  readonly topic: string;
  readonly priority: number;
  readonly allow: boolean;
}

/** Assigns a role to an account or group, or a group to an account. Highest priority first; -1 = unset. */
export interface Use {
  readonly name: string;
  readonly priority: number;
}

export interface Described {
  readonly textName: string | null;
  readonly textDescription: string | null;
}

export interface Account extends Described {
  /** The only client id it may use; null = any. With `isPattern`, `*` matches any text. */
  readonly clientId: string | null;
  readonly isPattern: boolean;
  readonly disabled: boolean;
  /** In password file format; null disables password login. */
  readonly hash: PasswordHash | null;
  readonly roles: readonly Use[];
  readonly groups: readonly Use[];
}

export interface Group extends Described {
  readonly roles: readonly Use[];
}

export interface AccountRole extends Described {
  readonly rights: readonly Right[];
  /** mosquitto 2.1's allowwildcardsubs. If false, a filter with a wildcard is denied on reaching this role. */
  readonly allowsWildcards: boolean;
}

/** All accounts, groups and roles, by name. Immutable: each change creates a new Book. */
export interface Book {
  readonly accounts: ReadonlyMap<string, Account>;
  readonly groups: ReadonlyMap<string, Group>;
  readonly roles: ReadonlyMap<string, AccountRole>;
  readonly defaults: Readonly<Record<DefaultKind, boolean>>;
  /** The group whose roles apply to clients without a user name. */
  readonly anonymousGroup: string | null;
}

/** Size limits of a Book, which is rewritten in full on every change. */
export const MOST_NAMES = 50_000;
export const MOST_RIGHTS = 10_000;
export const LONGEST_NAME = 512;
export const LONGEST_TEXT = 4096;

export const EMPTY_BOOK: Book = {
  accounts: new Map(),
  groups: new Map(),
  roles: new Map(),
  defaults: { publishClientSend: false, publishClientReceive: true, subscribe: false, unsubscribe: true },
  anonymousGroup: null,
};

/** Validates an account, group or role name. Returns an error message, or null if valid. */
export function wrongName(name: string): string | null {
  if (name === '' || name.length > LONGEST_NAME) return `a name must have 1 to ${LONGEST_NAME} characters`;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return /[\u0000-\u001f\u007f]/.test(name) || /\p{Cs}/u.test(name)
    ? 'a name must not contain control characters'
    : null;
}

/** Highest priority first, then by the bytes of the name, as in mosquitto. */
export function byPriority(uses: readonly Use[]): Use[] {
  return [...uses].sort((a, b) => b.priority - a.priority || Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)));
}

/** In the order of the file: by kind, then by priority. Entries of equal priority keep their order. */
export function inOrder(rights: readonly Right[]): Right[] {
  return RIGHTS.flatMap((kind) =>
    rights.filter((right) => right.kind === kind).sort((a, b) => b.priority - a.priority),
  );
}

export type JsonRecord = Readonly<Record<string, unknown>>;

export function objectOf(value: unknown): JsonRecord | null {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as JsonRecord) : null;
}

/** Returns the priority, `fallback` if it is missing, or null if it is not an integer. */
export function priorityOf({ priority }: JsonRecord, fallback: number): number | null {
  if (priority === undefined) return fallback;
  return typeof priority === 'number' && Number.isSafeInteger(priority) ? priority : null;
}

/** Returns an ACL entry, or mosquitto's error message. */
export function readRight(json: JsonRecord): Right | string {
  const { acltype, topic, allow = false } = json;
  if (typeof acltype !== 'string') return 'Invalid/missing acltype';
  const kind = RIGHTS.find((one) => one === acltype);
  if (kind === undefined) return 'Unknown acltype';
  if (typeof topic !== 'string') return 'Invalid/missing topic';
  if (topic.length > 65_535 || topic.includes('\0') || /\p{Cs}/u.test(topic)) return 'Invalid ACL topic';
  if (!isFilter(topic)) return 'Invalid ACL topic';
  const priority = priorityOf(json, 0);
  if (priority === null) return 'Invalid/missing priority';
  return typeof allow === 'boolean' ? { kind, topic, priority, allow } : 'Invalid/missing allow';
}

/** Wildcards only as whole levels, # only at the end. An empty topic matches nothing. */
function isFilter(topic: string): boolean {
  const levels = topic.split('/');
  return levels.every((level, i) =>
    level === '+' || (level === '#' && i === levels.length - 1) ? true : !level.includes('+') && !level.includes('#'),
  );
}

/** Omits null and undefined values, as mosquitto does. */
export function trimmed(json: JsonRecord): JsonRecord {
  return Object.fromEntries(Object.entries(json).filter(([, value]) => value !== null && value !== undefined));
}

/** The JSON form used in commands and the file; a priority of -1 is omitted. */
export function shownUse(key: string, { name, priority }: Use): JsonRecord {
  return priority === -1 ? { [key]: name } : { [key]: name, priority };
}

function shownRight({ kind, topic, priority, allow }: Right): JsonRecord {
  return { acltype: kind, topic, priority, allow };
}

/** The members of each group. */
export function membersOf({ accounts }: Book): Map<string, Use[]> {
  const members = new Map<string, Use[]>();
  for (const [username, { groups }] of accounts) {
    for (const { name, priority } of groups) {
      const list = members.get(name);
      if (list === undefined) members.set(name, [{ name: username, priority }]);
      else list.push({ name: username, priority });
    }
  }
  return members;
}

/** The keys of an account that both its file and responses show: no hash, no groups. */
export function accountJson(username: string, account: Account): JsonRecord {
  const { textName, textDescription, clientId, isPattern, disabled, roles } = account;
  return {
    username,
    clientid: isPattern ? null : clientId,
    clientid_pattern: isPattern ? clientId : null,
    textname: textName,
    textdescription: textDescription,
    disabled: disabled ? true : null,
    roles: roles.map((use) => shownUse('rolename', use)),
  };
}

export function roleJson(rolename: string, role: AccountRole): JsonRecord {
  return {
    rolename,
    textname: role.textName,
    textdescription: role.textDescription,
    allowwildcardsubs: role.allowsWildcards ? null : false,
    acls: role.rights.map(shownRight),
  };
}
