// Names the rules that will not treat a replay as they treated the original messages, because they go by the gateway's
// clock or remember the time of earlier readings. Called by `ctl recording replay` before it publishes anything.
import { filtersMeet } from '../../../gateway/config/values.ts';
import { ApiError } from '../../../tools/admin/client.ts';
import type { Work } from '../../../tools/cli/ctl/work.ts';

/** A rule as `GET /rules` shows it, with the keys of its block. */
type ShownRule = Readonly<Record<string, unknown>> & { readonly name: string };

const CLOCK_KEYS = ['every', 'for', 'silent_for', 'throttle'];

export async function warnOfTimedRules(work: Work, prefix: string, speed: number): Promise<void> {
  for (const rule of reachedRules(await enabledRules(work), prefix)) {
    const difference = differenceOf(rule, speed);
    if (difference !== null) work.io.stderr.write(`warning: rules.${rule.name}: ${difference}\n`);
  }
}

async function enabledRules(work: Work): Promise<ShownRule[]> {
  try {
    return (await work.call('GET /rules')).data.filter(({ enable }) => enable);
  } catch (error) {
    if (error instanceof ApiError && error.id === 'rules') return [];
    throw error;
  }
}

/** The rules that read topics below the prefix, and those that read their results. An empty prefix reaches all. */
function reachedRules(rules: readonly ShownRule[], prefix: string): ShownRule[] {
  const reached = new Set<ShownRule>();
  // The loop also visits the filters that it adds.
  const filters = [prefix.replace(/[^/]*$/, '#')];
  for (const filter of filters)
    for (const rule of rules) {
      if (reached.has(rule) || !(rule.from as string[]).some((from) => filtersMeet(from, filter))) continue;
      reached.add(rule);
      if (rule.to) filters.push(String(rule.to).replace(/[^/]*\{.*/, '#'));
    }
  return rules.filter((rule) => reached.has(rule));
}

function differenceOf(rule: ShownRule, speed: number): string | null {
  if (isOn(rule.window))
    return 'closed windows do not open again, so the summaries are right only if the rule has had no later reading';
  const key = CLOCK_KEYS.find((one) => isOn(rule[one]));
  if (key === undefined || speed === 1) return null;
  return `${key} goes by the gateway's clock, so the rule acts as it did on the site only with --speed 1`;
}

/** @param value a duration with or without its unit, or the starts of shifts */
function isOn(value: unknown): boolean {
  return Array.isArray(value) || Number.parseFloat(String(value)) > 0;
}
