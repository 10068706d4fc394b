// Picks a client's upstream: first matching route, then map, then split, then default. Called by verdict.ts once per
// client; also evaluates the allow and deny lists. Pure. Patterns are compiled for the linear engine when the
// configuration is read, so no input makes them slow.

import type { ConditionOptions } from '../proxy.ts';
import type { ProxyRules } from '../rules.ts';
import { type Facts, fact } from './facts.ts';
import { chooseShare } from './map.ts';

/** Returns an upstream name, "local", or null if nothing matches. Sets facts.captures. */
export function chooseUpstream(rules: ProxyRules, facts: Facts): string | null {
  const { options, map, splitKey } = rules;
  for (const { match, upstream, split } of options.routes) {
    if (!fits(match, facts)) continue;
    const target = upstream ?? chooseShare(split, splitKey.fill(facts));
    if (target !== null) return target;
  }
  const mapped = map === null ? null : map.table.find(map.source.fill(facts));
  if (mapped !== null) return mapped;
  return (options.split.length > 0 ? chooseShare(options.split, splitKey.fill(facts)) : null) ?? options.default;
}

/** Whether a client passes the lists: no deny entry matches, and an allow entry does if there are any. */
export function isAllowed(rules: ProxyRules, facts: Facts): boolean {
  const { deny, allow } = rules.options;
  if (deny.some((match) => fits(match, facts))) return false;
  return allow.length === 0 || allow.some((match) => fits(match, facts));
}

function fits(match: readonly ConditionOptions[], facts: Facts): boolean {
  let captures: Map<string, string> | null = null;
  for (const condition of match) {
    const value = fact(facts, condition.field);
    const { op, pattern } = condition;
    if (pattern !== null && (op === '=~' || op === '=~*')) {
      const found = value === null ? null : pattern.exec(value);
      if (found === null) return false;
      if (found.length > 1) captures = captured(found, captures ?? new Map());
    } else if (!conditionFits(condition, value)) return false;
  }
  if (captures !== null) facts.captures = captures;
  return true;
}

/** Whether one condition holds for a value; null = the client has none. */
function conditionFits({ op, value: wanted, pattern, network }: ConditionOptions, value: string | null): boolean {
  if (pattern === null) {
    const same = network ? value !== null && network(value) : value === wanted;
    return op === '==' ? same : !same;
  }
  const found = value !== null && pattern.test(value);
  return op === '=~' || op === '=~*' ? found : !found;
}

function captured(found: RegExpExecArray, into: Map<string, string>): Map<string, string> {
  for (let i = 1; i < found.length; i++) into.set(String(i), found[i] ?? '');
  for (const [name, text] of Object.entries(found.groups ?? {})) into.set(name, text ?? '');
  return into;
}
