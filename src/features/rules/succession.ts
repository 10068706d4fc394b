// What becomes of the watched topics of a rule with `silent_for` that leaves the configuration. Its rows stay in the
// store, since the removal may be undone. A rule that reports to the same place, from one of the same filters, is its
// *heir* and gets a copy. So a renamed rule still ends the alarms that it has raised under its old name.
//
//   table  "silent-rules", with a row for each rule that has or had `silent_for`
//   value  a JSON object with the members of RuleNote
import { isRecord, parseJson } from '../../core/base/text/json.ts';
import type { StateTables } from '../../core/broker/broker.ts';
import type { RuleOptions } from './rules.ts';
import { copyRows, rulesWithRows, tableOf } from './silence-rows.ts';

const NOTES = 'silent-rules';
/** The rows of the rules that were removed by this many changes stay. */
const KEPT_REMOVALS = 8;
/** The spaces of an expression, and the texts in quotes within which they matter. */
const SPACES = /("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')|\s+/g;

interface RuleNote {
  readonly from: readonly string[];
  readonly target: string;
  /** Counts the changes that have removed rules; 0 = it is still configured. */
  readonly removal: number;
}

/**
 * Call before the rules start. Returns the names of those that have got rows.
 * @param rules all that have `silent_for`, also those that are switched off
 */
export function passOnTopics(tables: StateTables, rules: readonly RuleOptions[]): string[] {
  const notes = notesIn(tables);
  const removal = Math.max(0, ...[...notes.values()].map((note) => note.removal)) + 1;
  const gone = [...notes]
    .filter(([name]) => !rules.some((rule) => rule.name === name))
    .map(([name, note]) => ({ name, note: { ...note, removal: note.removal || removal } }))
    .sort((a, b) => b.note.removal - a.note.removal);
  const heirs = new Set<string>();
  for (const rule of rules) {
    const note = noteOf(rule);
    const before = notes.get(rule.name);
    // A rule that was there all along has had its copy of the earlier ones.
    const knownUntil = before === undefined ? 0 : before.removal || removal - 1;
    const earlier = gone.find((one) => one.note.removal > knownUntil && isHeir(note, one.note));
    if (earlier !== undefined) {
      copyRows(tables, earlier.name, rule.name, before?.removal !== 0);
      heirs.add(rule.name);
    }
    put(tables, rule.name, note);
  }
  const kept = [...new Set(gone.map(({ note }) => note.removal))].slice(0, KEPT_REMOVALS);
  for (const { name, note } of gone) {
    if (kept.includes(note.removal) && tables.all.has(tableOf(name))) put(tables, name, note);
    else {
      tables.clear(tableOf(name));
      tables.delete(NOTES, name);
    }
  }
  return [...heirs];
}

function noteOf({ from, to, toNng, toWebhook, toTable }: RuleOptions): RuleNote {
  return { from, target: JSON.stringify([to, toNng, toWebhook, toTable]), removal: 0 };
}

/** Whether a rule takes the place of one that has left the configuration. */
export function succeeds(rule: RuleOptions, earlier: RuleOptions): boolean {
  return isHeir(noteOf(rule), noteOf(earlier));
}

/** Whether two rules have the same expressions in these keys, however they are spaced. */
export function haveSame(
  keys: readonly ('value' | 'each' | 'time' | 'where')[],
  a: RuleOptions,
  b: RuleOptions,
): boolean {
  return keys.every((key) => a[key].replace(SPACES, '$1') === b[key].replace(SPACES, '$1'));
}

function isHeir(note: RuleNote, earlier: RuleNote): boolean {
  return note.target === earlier.target && note.from.some((filter) => earlier.from.includes(filter));
}

/** Rows without a note get one that no rule inherits from. */
function notesIn(tables: StateTables): Map<string, RuleNote> {
  const notes = new Map<string, RuleNote>();
  for (const name of rulesWithRows(tables)) notes.set(name, { from: [], target: '', removal: 0 });
  for (const [name, text] of tables.all.get(NOTES) ?? []) {
    const note = parseJson(text);
    if (isRecord(note) && Array.isArray(note.from) && typeof note.removal === 'number')
      notes.set(name, { from: note.from, target: String(note.target), removal: note.removal });
  }
  return notes;
}

function put(tables: StateTables, rule: string, note: RuleNote): void {
  const text = JSON.stringify(note);
  if (tables.all.get(NOTES)?.get(rule) !== text) tables.put(NOTES, rule, text);
}
