// Topic matching (MQTT 5.0, 4.7) and who may do what (docs/reference/rights.md), for the model.
import { rulesOf } from '../subject.ts';
import type { Identity, Model } from './state.ts';

export const isShared = (filter: string): boolean => filter.startsWith('$share/');

export function matches(filter: string, topic: string): boolean {
  const wanted = filter.split('/').slice(isShared(filter) ? 2 : 0);
  const levels = topic.split('/');
  if (topic.startsWith('$') && wanted[0] !== levels[0]) return false;
  for (const [i, level] of wanted.entries()) {
    if (level === '#') return true;
    if (i >= levels.length || (level !== '+' && level !== levels[i])) return false;
  }
  return wanted.length === levels.length;
}

export function may(model: Pick<Model, 'access'>, who: Identity, action: 'read' | 'write', topic: string): boolean {
  if (!model.access.rules?.some((rule) => rule.startsWith(`${who.listener} ${who.user ?? '-'} `))) return true;
  const rules = rulesOf(model.access, who.listener, who.user).filter(([, filter]) => matches(filter, topic));
  return rules.every(([access]) => access !== 'deny') && rules.some(([access]) => access.includes(action));
}

/** A user name together with the set of users that it belongs to. */
export const account = (who: Identity): string => `${who.listener === 'outer' ? 'outer' : 'main'} ${who.user}`;

export function isWelcome({ access }: Pick<Model, 'access'>, who: Identity): boolean {
  return who.user === undefined ? !access.noAnonymous : !access.removed?.includes(account(who));
}
