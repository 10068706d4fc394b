// The retained values that a change would withhold, because their publishers would lose the right to publish them. It
// asks what releasable() in broker/session/origin.ts asks, under both configurations.
import { setImmediate } from 'node:timers/promises';
import type { Authorizer, Identity } from '../../core/auth/auth.ts';
import type { Realm } from '../../core/auth/realm.ts';
import { abandon } from '../../core/auth/verdict.ts';
import { partyOf } from '../../core/base/drops.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import { publisherOf } from '../../core/broker/session/origin.ts';
import type { Message, Origin } from '../../core/mqtt/message.ts';
import type { Config } from '../config/config.ts';
import { localAuthorizer } from '../logins/preview.ts';
import { namesOf, series } from './list.ts';
import type { TrafficParts } from './traffic.ts';

/** Messages pass after this many values. */
const SLICE = 2000;

/** @param realmAfter the users and rights of a listener after the change */
export async function withheldValues(
  parts: TrafficParts,
  next: Config,
  realmAfter: (listener: string) => Realm,
): Promise<string[]> {
  if (!next.auth.checkRetainSource) return [];
  const { config } = parts.current;
  const access = parts.access();
  const deniedBefore = denials(parts, (listener) => access.realm(listener));
  const deniedAfter = denials(parts, realmAfter);
  // Which listener takes over the clients of one that goes is known only after the change.
  const gone = config.listeners.filter(({ name }) => !next.listeners.some((one) => one.name === name));
  const topics: string[] = [];
  const sources = new Set<string>();
  const identities = new Map<Origin, Identity>();
  let count = 0;
  for (const message of parts.broker().retained('#')) {
    if (++count % SLICE === 0) await setImmediate();
    const { origin } = message;
    if (origin.kind === 'server' || origin.kind === 'api') continue;
    const identity = identities.get(origin) ?? publisherOf(origin, access.absentees);
    identities.set(origin, identity);
    if (gone.some(({ name }) => name === identity.listener) || !deniedAfter(identity, message)) continue;
    if (config.auth.checkRetainSource && deniedBefore(identity, message)) continue;
    topics.push(message.topic);
    sources.add(origin.kind === 'client' && origin.username !== null ? `user:${origin.username}` : partyOf(origin));
  }
  if (topics.length === 0) return [];
  return [phrase('retainedWithheld', { topics: series(topics, String), sources: namesOf([...sources]) })];
}

function denials({ clock }: TrafficParts, realmOf: (listener: string) => Realm) {
  const authorizers = new Map<string, Authorizer>();
  return (identity: Identity, { topic, qos }: Message): boolean => {
    const authorizer = authorizers.get(identity.listener) ?? localAuthorizer(realmOf(identity.listener), clock);
    authorizers.set(identity.listener, authorizer);
    const verdict = authorizer.publish(identity, topic, qos, true);
    abandon(verdict);
    return verdict === false;
  };
}
