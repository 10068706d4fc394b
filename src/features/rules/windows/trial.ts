// Dry-runs a rule with `window` on a few samples: the windows that they give if no other reading comes.
import type { Properties } from '../../../core/mqtt/property.ts';
import type { CompiledRule } from '../compiler.ts';
import { keyIn } from '../items.ts';
import type { OneTrial, RuleSample, RuleTrial } from '../rules.ts';
import { Transform } from '../transform.ts';
import { failure, inputsOf, resultIn, UNMATCHED } from '../trial.ts';
import { place } from './placement.ts';
import { ReadingFinder } from './readings.ts';
import { makeResult } from './runner.ts';
import { ShiftCalendar } from './shifts.ts';
import { close, fold, isOver, NO_WINDOW, type WindowState } from './window.ts';

const UNTIMED = 'time gives no usable time, so the open window or the time of arrival is used';

export function tryWindows(
  rule: CompiledRule,
  sample: RuleSample,
  properties: Properties | null,
  nowMs: number,
): RuleTrial {
  const inputs = inputsOf(rule, sample, properties);
  if (inputs === null) return UNMATCHED;
  const finder = new ReadingFinder(rule, () => nowMs);
  const transform = new Transform(rule, () => nowMs);
  const { windowMs, shifts } = rule.options;
  const windows = { lengthMs: windowMs, shifts: shifts && new ShiftCalendar(shifts), hasTime: rule.time !== null };
  const states = new Map<string, WindowState>();
  const untimed = new Set<string>();
  const items: (OneTrial & { key: string })[] = [];
  const send = (series: string, state: WindowState): void => {
    const outcome = makeResult(rule, transform, series, state);
    const trial = outcome === 'passed' ? resultIn(rule, transform, 1) : failure(outcome, transform.error);
    items.push({ key: keyIn(series), ...(untimed.delete(series) && { reason: UNTIMED }), ...trial });
  };
  for (const from of inputs)
    for (const one of finder.find(from, nowMs, { items: 0, bytes: 0 }, null)) {
      const key = one.key ?? '';
      if (one.outcome !== 'passed') {
        items.push({ key, ...failure(one.outcome, one.error) });
        continue;
      }
      const before = states.get(one.series) ?? NO_WINDOW;
      const placed = place(before, one, windows, nowMs);
      if (one.value === null) items.push({ key, outcome: 'filtered', reason: 'the value is not a number' });
      else if (placed.by === 'late') items.push({ key, outcome: 'filtered', reason: 'late: its window has closed' });
      else {
        const closes = isOver(before, placed.timeMs);
        if (closes) send(one.series, before);
        if (one.timeMs === null && rule.time !== null) untimed.add(one.series);
        states.set(one.series, fold(closes ? close(before) : before, one.value, placed, windows, nowMs, false));
      }
    }
  for (const [series, state] of states) send(series, state);
  const { key: _, ...first } = items.find(({ outcome }) => outcome === 'passed') ?? items[0];
  return items.length === 1 && rule.each === null ? first : { ...first, items };
}
