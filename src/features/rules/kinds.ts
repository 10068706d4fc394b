// The kinds of rule. Those with a folder of their own are loaded only when a rule or the store needs them.

import { UNSENT_TABLE, WINDOW_TABLE } from '../../core/mqtt/client-id.ts';
import { Alarms } from './alarms.ts';
import type { Compiler } from './compiler.ts';
import { RuleForwarder } from './forwarder.ts';
import type { RuleKindName } from './keys/schema.ts';
import type { KindManager, KindParts } from './kind.ts';
import { SilenceRows } from './silence-rows.ts';
import { tryRule } from './trial.ts';

interface LoadedKind {
  /** The prefix of its tables in the store. */
  readonly table: string;
  load(): Promise<{ createManager(parts: KindParts, table: string, compiler: Compiler): KindManager }>;
}

export const LOADED_KINDS: readonly (readonly [RuleKindName, LoadedKind])[] = [
  ['windows', { table: WINDOW_TABLE, load: () => import('./windows/windows.ts') }],
  ['samples', { table: `${UNSENT_TABLE}values:`, load: () => import('./every/every.ts') }],
  ['conditions', { table: `${UNSENT_TABLE}conditions:`, load: () => import('./for/for.ts') }],
];

/** The kinds that are always there. */
export function basicKinds(parts: KindParts): Map<RuleKindName, KindManager> {
  const trial: KindManager['trial'] = (rule, sample, properties) =>
    tryRule(rule, sample, () => parts.clock.now(), properties);
  const alarms: KindManager['create'] = (context, earlier) =>
    new Alarms(context, parts, earlier instanceof Alarms ? earlier.silences : null);
  const keptAlarms: KindManager['keptAlarms'] = (name) => {
    const topics = [...new SilenceRows(parts.store.tables, name).read()];
    const [watched, silent] = [topics.length, topics.filter((topic) => topic.silent)];
    return { status: () => ({ watched, silent: silent.length }), silent: () => silent };
  };
  return new Map<RuleKindName, KindManager>([
    ['messages', { trial, create: (context) => new RuleForwarder(context, parts) }],
    ['alarms', { trial, create: alarms, keptAlarms }],
  ]);
}
