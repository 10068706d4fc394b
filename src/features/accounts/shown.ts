// Formats accounts, groups and roles for responses: names and rights, never a hash. Pure.
import {
  type Account,
  type AccountRole,
  accountJson,
  type Group,
  type JsonRecord,
  roleJson,
  shownUse,
  trimmed,
  type Use,
} from '../../core/credentials/accounts.ts';

export function shownAccount(username: string, account: Account): JsonRecord {
  const groups = account.groups.map((use) => shownUse('groupname', use));
  return trimmed({ ...accountJson(username, account), groups });
}

export function shownGroup(groupname: string, group: Group, members: readonly Use[]): JsonRecord {
  return trimmed({
    groupname,
    textname: group.textName,
    textdescription: group.textDescription,
    clients: members.map((use) => ({ username: use.name })),
    roles: group.roles.map((use) => shownUse('rolename', use)),
  });
}

export function shownRole(rolename: string, role: AccountRole): JsonRecord {
  return trimmed(roleJson(rolename, role));
}
