// A working copy of the book of accounts. The commands of one request modify it, then it replaces the old book
// atomically. Every method validates first: if it throws Refused, nothing has changed. Error texts match mosquitto's
// where it has one, because tools display them.
import {
  type Account,
  type AccountRole,
  type Book,
  byPriority,
  type Group,
  inOrder,
  MOST_NAMES,
  MOST_RIGHTS,
  type Use,
  wrongName,
} from '../../core/credentials/accounts.ts';

/** A refused command. The message becomes the error in the response. */
export class Refused extends Error {}

const NO_TEXT = { textName: null, textDescription: null };
const NEW_ACCOUNT: Account = {
  ...NO_TEXT,
  clientId: null,
  isPattern: false,
  disabled: false,
  hash: null,
  roles: [],
  groups: [],
};

export class BookDraft {
  private accounts: Map<string, Account> | null = null;
  private groups: Map<string, Group> | null = null;
  private roles: Map<string, AccountRole> | null = null;
  private defaults: Book['defaults'];
  private anonymousGroup: string | null;
  private readonly before: Book;
  /** Whether anything has been changed. */
  changed = false;
  /** Users to disconnect because their login is no longer valid. */
  readonly ended = new Set<string>();

  constructor(before: Book) {
    this.before = before;
    this.defaults = before.defaults;
    this.anonymousGroup = before.anonymousGroup;
  }

  /** The book with all changes so far. */
  get book(): Book {
    const { before, defaults, anonymousGroup } = this;
    return {
      accounts: this.accounts ?? before.accounts,
      groups: this.groups ?? before.groups,
      roles: this.roles ?? before.roles,
      defaults,
      anonymousGroup,
    };
  }

  /** Replaces everything, for an import. */
  replace(book: Book): void {
    for (const [name, account] of this.book.accounts) if (ends(account, book.accounts.get(name))) this.ended.add(name);
    // The book takes over names that another source may have authenticated until now.
    for (const name of book.accounts.keys()) if (!this.book.accounts.has(name)) this.ended.add(name);
    this.accounts = new Map(book.accounts);
    this.groups = new Map(book.groups);
    this.roles = new Map(book.roles);
    this.defaults = book.defaults;
    this.anonymousGroup = book.anonymousGroup;
    this.changed = true;
  }

  // ---- accounts

  account(username: string): Account {
    return this.book.accounts.get(username) ?? refuse('Client not found');
  }

  addAccount(username: string, account: Partial<Account>): void {
    if (this.book.accounts.has(username)) refuse('Client already exists');
    this.fits(username, this.book.accounts, 'username');
    this.setAccount(username, { ...NEW_ACCOUNT, ...account });
  }

  /** Omitted keys keep their values. */
  changeAccount(username: string, change: Partial<Account>): void {
    this.setAccount(username, { ...this.account(username), ...change });
  }

  removeAccount(username: string): void {
    this.account(username);
    this.writableAccounts().delete(username);
    this.ended.add(username);
  }

  private setAccount(username: string, account: Account): void {
    for (const { name } of account.roles) this.role(name);
    for (const { name } of account.groups) this.group(name);
    const before = this.book.accounts.get(username);
    const next = { ...account, roles: sorted(account.roles), groups: sorted(account.groups) };
    this.writableAccounts().set(username, next);
    // A new account takes over its name from any source that authenticated it before.
    if (before === undefined || ends(before, next)) this.ended.add(username);
  }

  // ---- groups

  group(name: string): Group {
    return this.book.groups.get(name) ?? refuse('Group not found');
  }

  addGroup(name: string, group: Partial<Group>): void {
    if (this.book.groups.has(name)) refuse('Group already exists');
    this.fits(name, this.book.groups, 'groupname');
    this.setGroup(name, { ...NO_TEXT, roles: [], ...group });
  }

  changeGroup(name: string, change: Partial<Group>): void {
    this.setGroup(name, { ...this.group(name), ...change });
  }

  removeGroup(name: string): void {
    this.group(name);
    this.writableGroups().delete(name);
    withoutUse(this.writableAccounts(), 'groups', name);
    if (this.anonymousGroup === name) this.anonymousGroup = null;
  }

  /** Replaces the members of a group. */
  setMembers(name: string, members: readonly Use[]): void {
    this.group(name);
    const wanted = new Map(members.map((member) => [member.name, member.priority]));
    for (const username of wanted.keys()) this.account(username);
    const accounts = this.writableAccounts();
    for (const [username, account] of accounts) {
      const priority = wanted.get(username);
      const isMember = account.groups.some((use) => use.name === name);
      if (priority === undefined && !isMember) continue;
      const others = account.groups.filter((use) => use.name !== name);
      const groups = priority === undefined ? others : byPriority([...others, { name, priority }]);
      accounts.set(username, { ...account, groups });
    }
  }

  private setGroup(name: string, group: Group): void {
    for (const use of group.roles) this.role(use.name);
    this.writableGroups().set(name, { ...group, roles: sorted(group.roles) });
  }

  // ---- roles

  role(name: string): AccountRole {
    return this.book.roles.get(name) ?? refuse('Role not found');
  }

  addRole(name: string, role: Partial<AccountRole>): void {
    if (this.book.roles.has(name)) refuse('Role already exists');
    this.fits(name, this.book.roles, 'rolename');
    this.setRole(name, { ...NO_TEXT, rights: [], allowsWildcards: true, ...role });
  }

  changeRole(name: string, change: Partial<AccountRole>): void {
    this.setRole(name, { ...this.role(name), ...change });
  }

  removeRole(name: string): void {
    this.role(name);
    this.writableRoles().delete(name);
    withoutUse(this.writableAccounts(), 'roles', name);
    withoutUse(this.writableGroups(), 'roles', name);
  }

  private setRole(name: string, role: AccountRole): void {
    if (role.rights.length > MOST_RIGHTS) refuse(`A role has at most ${MOST_RIGHTS} ACLs`);
    const seen = new Set<string>();
    for (const { kind, topic } of role.rights) {
      if (seen.has(`${kind} ${topic}`)) refuse('ACL with this topic already exists');
      seen.add(`${kind} ${topic}`);
    }
    this.writableRoles().set(name, { ...role, rights: inOrder(role.rights) });
  }

  // ---- all of them

  setDefaults(change: Partial<Book['defaults']>): void {
    this.defaults = { ...this.defaults, ...change };
    this.changed = true;
  }

  /** null: clients without a user name have no group. */
  setAnonymousGroup(name: string | null): void {
    if (name !== null) this.group(name);
    this.anonymousGroup = name;
    this.changed = true;
  }

  private fits(name: string, names: ReadonlyMap<string, unknown>, what: string): void {
    if (wrongName(name) !== null) refuse(`Invalid/missing ${what}`);
    if (names.size >= MOST_NAMES) refuse(`More than ${MOST_NAMES} names`);
  }

  private writableAccounts(): Map<string, Account> {
    this.changed = true;
    this.accounts ??= new Map(this.before.accounts);
    return this.accounts;
  }

  private writableGroups(): Map<string, Group> {
    this.changed = true;
    this.groups ??= new Map(this.before.groups);
    return this.groups;
  }

  private writableRoles(): Map<string, AccountRole> {
    this.changed = true;
    this.roles ??= new Map(this.before.roles);
    return this.roles;
  }
}

export function refuse(text: string): never {
  throw new Refused(text);
}

/** Takes a role or group off this list of every account or group. */
function withoutUse<List extends string>(
  owners: Map<string, Record<List, readonly Use[]>>,
  list: List,
  name: string,
): void {
  for (const [key, owner] of owners) {
    const left = owner[list].filter((use) => use.name !== name);
    if (left.length < owner[list].length) owners.set(key, { ...owner, [list]: left });
  }
}

/** Removes duplicate names (the first wins) and sorts by priority. */
function sorted(uses: readonly Use[]): Use[] {
  const first = new Map<string, Use>();
  for (const use of uses) if (!first.has(use.name)) first.set(use.name, use);
  return byPriority([...first.values()]);
}

/** Whether the change from `before` to `after` invalidates existing logins. */
export function ends(before: Account, after: Account | undefined): boolean {
  if (after === undefined || (after.disabled && !before.disabled)) return true;
  const sameId = before.clientId === after.clientId && before.isPattern === after.isPattern;
  return before.hash?.text !== after.hash?.text || (!sameId && after.clientId !== null);
}
