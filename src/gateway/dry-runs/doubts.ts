// What a change would do that its author can hardly mean, whether or not the recent traffic shows it.
import { hasNoRights } from '../../core/auth/authorizer.ts';
import { isUser, type Realm } from '../../core/auth/realm.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import { looseEnds } from '../../features/rules/keys/build.ts';
import type { Config } from '../config/config.ts';
import { namesOf } from './list.ts';
import type { ComparedSides } from './sides.ts';

export function doubtsOf({ before, after }: ComparedSides): string[] {
  const realms = after.config.listeners.map(({ name }) => [before.realm(name), after.realm(name)] as const);
  const doubt = (find: (was: Realm, is: Realm) => string[], text: (users: string) => string): string[] => {
    const users = [...new Set(realms.flatMap((pair) => find(...pair)))].map((name) => `user:${name}`);
    return users.length === 0 ? [] : [text(namesOf(users))];
  };
  return [
    ...doubt(revived, (users) => phrase('usersRevived', { users })),
    ...doubt(silenced, (users) => phrase('usersSilenced', { users })),
    ...strandedRules(before.config, after.config),
  ];
}

/** An account hides a user of the same name in a file. */
function revived(was: Realm, is: Realm): string[] {
  const names = [...(was.accounts?.book.accounts.keys() ?? [])];
  return names.filter((name) => is.accounts?.get(name) === undefined && isUser(is, name));
}

function silenced(was: Realm, is: Realm): string[] {
  const names = is.accounts === null ? [] : [...(is.users?.names() ?? [])];
  return names.filter((name) => hasNoRights(is, name) && !(isUser(was, name) && hasNoRights(was, name)));
}

/** The rules that stay, while a bridge or the webhook that they need goes or is switched off. */
function strandedRules(before: Config, after: Config): string[] {
  const lacksIn = (config: Config, rule: Config['rules'][number]): number => {
    const runs: Parameters<typeof looseEnds>[1] = (type, name) =>
      config.bridges.nng[type].some((bridge) => bridge.name === name && bridge.enable);
    return [...looseEnds(rule, runs, config)].length;
  };
  return after.rules
    .filter((rule) => rule.enable && lacksIn(after, rule) > lacksIn(before, rule))
    .map(({ name }) => phrase('ruleStranded', { name }));
}
