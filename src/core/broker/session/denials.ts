// Counts and logs what the rights deny a client, with the rule that decided. Serves both engines.
import type { Authorizer, Identity } from '../../auth/auth.ts';
import type { Origin } from '../../mqtt/message.ts';
import { publisherOf } from './origin.ts';
import type { Core } from './session.ts';

type Denier = Pick<Core, 'denials' | 'absentees' | 'stats'>;

function ruleOf(authorizer: Authorizer, identity: Identity, action: 'publish' | 'subscribe', topic: string): string {
  const { allowed, rule } = authorizer.explain(identity, action, topic);
  // Only the configured sources can be asked again.
  return allowed ? 'a hook, or rights that have changed since' : rule;
}

export function deniedPublish({ denials, absentees }: Omit<Denier, 'stats'>, origin: Origin, topic: string): void {
  denials.report('publish', origin, topic, () => {
    const identity = publisherOf(origin, absentees);
    return ruleOf(absentees.access(identity).authorizer, identity, 'publish', topic);
  });
}

/** Reports a subscription that is refused, and also one that is granted although nothing may ever reach it. */
export function judgedSubscribe(
  core: Denier,
  authorizer: Authorizer,
  identity: Identity,
  filter: string,
  allowed: boolean,
): void {
  const futile = allowed ? (authorizer.whyFutile?.(identity, filter) ?? null) : null;
  if (allowed && futile === null) return;
  core.stats.deniedSubscribe++;
  core.denials.report('subscribe', identity, filter, () => futile ?? ruleOf(authorizer, identity, 'subscribe', filter));
}
