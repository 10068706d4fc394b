// The commands of mosquitto's dynamic security. This is the JSON of $CONTROL/dynamic-security/v1, `mosquitto_ctrl
// dynsec` and the REST API. Each command gets its own response, in mosquitto's wording; a refused command changes
// nothing. Passwords arrive already hashed. Sources: the plugin's documentation; mosquitto 2.0.11 on the wire.
// docs/reference/from-mosquitto.md lists the differences.
import {
  type AccountRole,
  type Book,
  DEFAULTS,
  type DefaultKind,
  type JsonRecord,
  membersOf,
  objectOf,
  readRight,
  type Use,
} from '../../core/credentials/accounts.ts';
import type { PasswordHash } from '../../core/credentials/password-hash.ts';
import { type BookDraft, Refused, refuse } from './draft.ts';
import { accountOf, clientId, described, name, priority, roleOf, uses } from './request.ts';
import { shownAccount, shownGroup, shownRole } from './shown.ts';

export interface CommandResult {
  readonly response: JsonRecord;
  /** The command and its target, for the log; null if it was read-only or refused. */
  readonly changed: { readonly command: string; readonly name: string } | null;
}

/** A command that reads returns the `data` of its response. */
type Command = (draft: BookDraft, request: JsonRecord, hash: PasswordHash | null) => unknown;

/** Response size in characters above which further read commands are refused: about one list of 50,000 users. */
const MOST_ANSWERED = 8 * 1024 * 1024;

/** Runs the commands of a request in order. Each may scan the whole book, so it yields between them. */
export async function answerAll(
  draft: BookDraft,
  requests: readonly unknown[],
  hashes: readonly (PasswordHash | null)[],
): Promise<CommandResult[]> {
  const all: CommandResult[] = [];
  let characters = 0;
  for (const [i, request] of requests.entries()) {
    if (i > 0) {
      await new Promise((resume) => setImmediate(resume));
      characters += JSON.stringify(all[i - 1].response).length;
    }
    all.push(answer(draft, request, hashes[i], characters < MOST_ANSWERED));
  }
  return all;
}

/** Runs one command. `hash` is the hash of its password. */
function answer(draft: BookDraft, request: unknown, hash: PasswordHash | null, mayRead: boolean): CommandResult {
  const json = objectOf(request);
  if (json === null) return failed('Unknown command', 'Command not an object', {});
  const { command, correlationData } = json;
  if (typeof command !== 'string') return failed('Unknown command', 'Missing command', {});
  if (correlationData !== undefined && typeof correlationData !== 'string')
    return failed(command, 'Invalid correlationData data type.', {});
  const more = correlationData === undefined ? {} : { correlationData };
  const run = COMMANDS.get(command);
  if (run === undefined) return failed(command, 'Unknown command', more);
  if (!mayRead && READING.test(command)) return failed(command, 'Response too large', more);
  try {
    const data = run(draft, json, hash);
    const response = { command, ...(data === undefined ? {} : { data }), ...more };
    return { response, changed: READING.test(command) ? null : { command, name: subjectOf(json) } };
  } catch (error) {
    if (error instanceof Refused) return failed(command, error.message, more);
    throw error;
  }
}

const READING = /^(?:get|list)/;

function failed(command: string, error: string, more: JsonRecord): CommandResult {
  return { response: { command, error, ...more }, changed: null };
}

/** Names only. */
function subjectOf({ username, groupname, rolename, acltype, topic }: JsonRecord): string {
  const words = [username, groupname, rolename, acltype, topic].filter((word) => typeof word === 'string');
  return words.join(' ');
}

/** The members of one group. */
export function members(book: Book, groupname: string): Use[] {
  const found: Use[] = [];
  for (const [username, { groups }] of book.accounts) {
    const use = groups.find((one) => one.name === groupname);
    if (use !== undefined) found.push({ name: username, priority: use.priority });
  }
  return found;
}

/** One page of the sorted names, by count and offset. As in mosquitto, a count of 0 means 1. */
function page(names: Iterable<string>, { count, offset }: JsonRecord): string[] {
  const from = typeof offset === 'number' && offset > 0 ? Math.floor(offset) : 0;
  const most = typeof count === 'number' && count >= 0 ? Math.max(1, Math.floor(count)) : Number.POSITIVE_INFINITY;
  return [...names].sort().slice(from, from + most);
}

// ---- the commands

/** The list of memberships that a request addresses, the name to add or remove, and how to store the new list. */
type Membership = (
  draft: BookDraft,
  request: JsonRecord,
) => { list: readonly Use[]; named: string; store(list: Use[]): void };

const clientRole: Membership = (draft, request) => {
  const username = name(request, 'username');
  const named = name(request, 'rolename');
  const list = draft.account(username).roles;
  draft.role(named);
  return { list, named, store: (roles) => draft.changeAccount(username, { roles }) };
};

const groupRole: Membership = (draft, request) => {
  const groupname = name(request, 'groupname');
  const named = name(request, 'rolename');
  const list = draft.group(groupname).roles;
  draft.role(named);
  return { list, named, store: (roles) => draft.changeGroup(groupname, { roles }) };
};

const groupClient: Membership = (draft, request) => {
  const named = name(request, 'groupname');
  const username = name(request, 'username');
  const list = draft.account(username).groups;
  draft.group(named);
  return { list, named, store: (groups) => draft.changeAccount(username, { groups }) };
};

/** @param duplicate the error if the membership exists already */
function adding(membership: Membership, duplicate: string): Command {
  return (draft, request) => {
    const { list, named, store } = membership(draft, request);
    if (list.some((use) => use.name === named)) refuse(duplicate);
    store([...list, { name: named, priority: priority(request) }]);
  };
}

function removing(membership: Membership): Command {
  return (draft, request) => {
    const { list, named, store } = membership(draft, request);
    store(list.filter((use) => use.name !== named));
  };
}

function writingGroup(write: 'addGroup' | 'changeGroup'): Command {
  return (draft, request) => {
    const groupname = name(request, 'groupname');
    if (write === 'changeGroup') draft.group(groupname);
    const roles = uses(request, 'roles', 'rolename');
    const clients = uses(request, 'clients', 'username');
    for (const { name: username } of clients ?? []) draft.account(username);
    draft[write](groupname, { ...described(request), ...(roles === undefined ? {} : { roles }) });
    if (clients !== undefined) draft.setMembers(groupname, clients);
  };
}

const CLIENTS: Record<string, Command> = {
  createClient: (draft, request, hash) => {
    const username = name(request, 'username');
    draft.addAccount(username, accountOf(request, hash));
  },
  modifyClient: (draft, request, hash) => {
    const username = name(request, 'username');
    draft.account(username);
    draft.changeAccount(username, accountOf(request, hash));
  },
  deleteClient: (draft, request) => {
    draft.removeAccount(name(request, 'username'));
  },
  enableClient: (draft, request) => {
    draft.changeAccount(name(request, 'username'), { disabled: false });
  },
  disableClient: (draft, request) => {
    draft.changeAccount(name(request, 'username'), { disabled: true });
  },
  setClientPassword: (draft, request, hash) => {
    const username = name(request, 'username');
    if (typeof request.password !== 'string') refuse('Invalid/missing password');
    if (hash === null) refuse('Empty password is not allowed');
    draft.changeAccount(username, { hash });
  },
  setClientId: (draft, request) => {
    const username = name(request, 'username');
    const bound = clientId(request, 'client ID');
    draft.changeAccount(username, { clientId: null, isPattern: false, ...bound });
  },
  addClientRole: adding(clientRole, 'Client already has this role'),
  removeClientRole: removing(clientRole),
  getClient: (draft, request) => {
    const username = name(request, 'username');
    return { client: shownAccount(username, draft.account(username)) };
  },
  listClients: (draft, request) => {
    const { accounts } = draft.book;
    const names = page(accounts.keys(), request);
    const clients = request.verbose === true ? names.map((one) => shownAccount(one, draft.account(one))) : names;
    return { totalCount: accounts.size, clients };
  },
};

const GROUPS: Record<string, Command> = {
  createGroup: writingGroup('addGroup'),
  modifyGroup: writingGroup('changeGroup'),
  deleteGroup: (draft, request) => {
    draft.removeGroup(name(request, 'groupname'));
  },
  addGroupRole: adding(groupRole, 'Group is already in this role'),
  removeGroupRole: removing(groupRole),
  addGroupClient: adding(groupClient, 'Client is already in this group'),
  removeGroupClient: removing(groupClient),
  getGroup: (draft, request) => {
    const groupname = name(request, 'groupname');
    return { group: shownGroup(groupname, draft.group(groupname), members(draft.book, groupname)) };
  },
  listGroups: (draft, request) => {
    const { book } = draft;
    const names = page(book.groups.keys(), request);
    const isVerbose = request.verbose === true;
    const all = isVerbose ? membersOf(book) : new Map<string, Use[]>();
    const rows = names.map((one) => shownGroup(one, draft.group(one), all.get(one) ?? []));
    return { totalCount: book.groups.size, groups: isVerbose ? rows : names };
  },
  setAnonymousGroup: (draft, request) => {
    const { groupname } = request;
    if (typeof groupname !== 'string') refuse('Invalid/missing groupname');
    draft.setAnonymousGroup(groupname === '' ? null : groupname);
  },
  getAnonymousGroup: (draft) => ({ group: { groupname: draft.book.anonymousGroup ?? '' } }),
};

/** Returns the role, or refuses with mosquitto's error text. */
function roleToChange(draft: BookDraft, rolename: string): AccountRole {
  return draft.book.roles.get(rolename) ?? refuse('Role does not exist');
}

const ROLES: Record<string, Command> = {
  createRole: (draft, request) => {
    const rolename = name(request, 'rolename');
    draft.addRole(rolename, roleOf(request));
  },
  modifyRole: (draft, request) => {
    const rolename = name(request, 'rolename');
    roleToChange(draft, rolename);
    draft.changeRole(rolename, roleOf(request));
  },
  deleteRole: (draft, request) => {
    draft.removeRole(name(request, 'rolename'));
  },
  addRoleACL: (draft, request) => {
    const rolename = name(request, 'rolename');
    const role = draft.role(rolename);
    const right = readRight(request);
    if (typeof right === 'string') refuse(right);
    draft.changeRole(rolename, { rights: [...role.rights, right] });
  },
  removeRoleACL: (draft, request) => {
    const rolename = name(request, 'rolename');
    const role = draft.role(rolename);
    // Read only the keys that identify an entry: acltype and topic.
    const named = readRight({ acltype: request.acltype, topic: request.topic });
    if (typeof named === 'string') refuse(named === 'Invalid ACL topic' ? 'ACL not found' : named);
    const left = role.rights.filter(({ kind, topic }) => kind !== named.kind || topic !== named.topic);
    if (left.length === role.rights.length) refuse('ACL not found');
    draft.changeRole(rolename, { rights: left });
  },
  getRole: (draft, request) => {
    const rolename = name(request, 'rolename');
    return { role: shownRole(rolename, draft.role(rolename)) };
  },
  listRoles: (draft, request) => {
    const { roles } = draft.book;
    const names = page(roles.keys(), request);
    const rows = names.map((one) => shownRole(one, draft.role(one)));
    return { totalCount: roles.size, roles: request.verbose === true ? rows : names };
  },
};

/** mosquitto_ctrl 2.0 sends `access`, although its broker expects `allow`. */
const ACCESS: ReadonlyMap<unknown, boolean> = new Map([
  ['allow', true],
  ['deny', false],
]);

const DEFAULT_ACCESS: Record<string, Command> = {
  setDefaultACLAccess: (draft, { acls }) => {
    if (!Array.isArray(acls)) refuse('Missing/invalid actions array');
    const change: Partial<Record<DefaultKind, boolean>> = {};
    for (const entry of acls as unknown[]) {
      const { acltype, access, allow = ACCESS.get(access) } = objectOf(entry) ?? {};
      const kind = DEFAULTS.find((one) => one === acltype);
      if (kind === undefined) refuse('Unknown acltype');
      if (typeof allow !== 'boolean') refuse('Invalid/missing allow');
      change[kind] = allow;
    }
    draft.setDefaults(change);
  },
  getDefaultACLAccess: (draft) => ({
    acls: DEFAULTS.map((kind) => ({ acltype: kind, allow: draft.book.defaults[kind] })),
  }),
};

/** Commands by name. A Map, so that names like `constructor` match nothing. */
const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [CLIENTS, GROUPS, ROLES, DEFAULT_ACCESS].flatMap((group) => Object.entries(group)),
);
