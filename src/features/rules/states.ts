// Keeps the state of rules with `every` or `for`, which outlasts the rule itself: it goes on after a restart, in a
// changed rule of the same name, and in a renamed rule (succession.ts). The state of a removed rule is deleted.
//
//   table  the prefix of the kind, and a number. So a new name changes only one row.
//   key    "rule" for the options of the rule as JSON, or the number of an entry
//   value  a JSON list, as the kind defines it
import { isRecord, parseJson } from '../../core/base/text/json.ts';
import type { ClaimedTable, StateTables } from '../../core/broker/broker.ts';
import type { StateRow } from '../../core/store/store.ts';
import { kindOfRule, type RuleKindName } from './keys/schema.ts';
import type { KindParts } from './kind.ts';
import { FIRST_ROW_KEY } from './outbox.ts';
import type { RuleOptions } from './rules.ts';
import { succeeds } from './succession.ts';

const RULE_KEY = 'rule';

/** The table of one rule. */
export class StateRows {
  readonly name: string;
  /** The rule that has written them; null if the table is new or damaged. */
  options: RuleOptions | null;
  private readonly table: ClaimedTable;
  private stored: Map<string, string>;
  private nextId = FIRST_ROW_KEY;

  constructor(tables: StateTables, name: string) {
    this.name = name;
    this.stored = new Map(tables.all.get(name));
    this.table = tables.claim(name);
    const options = parseJson(this.stored.get(RULE_KEY) ?? '');
    const isWhole = isRecord(options) && typeof options.name === 'string' && Array.isArray(options.from);
    this.options = isWhole ? (options as RuleOptions) : null;
    this.stored.delete(RULE_KEY);
  }

  /** Gives each stored row to `take`, once. Deletes those for which it returns false, and returns their number. */
  restore(take: (id: number, row: readonly unknown[]) => boolean): number {
    const rows = [...this.stored].sort(([a], [b]) => Number(a) - Number(b));
    this.stored = new Map();
    let damaged = 0;
    for (const [key, text] of rows) {
      const row = parseJson(text, false);
      if (/^\d+$/.test(key) && Array.isArray(row) && take(Number(key), row)) this.nextId = Number(key) + 1;
      else {
        this.table.delete(key);
        damaged++;
      }
    }
    return damaged;
  }

  define(options: RuleOptions): void {
    const text = JSON.stringify(options);
    if (text !== JSON.stringify(this.options)) this.table.put(RULE_KEY, text);
    this.options = options;
  }

  newId(): number {
    return this.nextId++;
  }

  /** @param isAwaited the next acknowledgement waits for it */
  put(id: number, row: StateRow, isAwaited: boolean): void {
    this.table.put(String(id), row, isAwaited);
  }

  delete(id: number): void {
    this.table.delete(String(id));
  }

  drop(): void {
    this.table.clear();
  }
}

export interface RuleState {
  readonly rows: StateRows;
  /** Whether its timers may run: not before the receivers are there, nor once the gateway has stopped listening. */
  setListening(isListening: boolean): void;
  /** Its rule is switched off, and so misses messages. */
  switchOff(): void;
  /** Stores what is only in memory. */
  save(): void;
}

/** The life cycle of a KindManager. */
export class RuleStates<State extends RuleState> {
  private readonly kind: RuleKindName;
  private readonly parts: KindParts;
  private readonly prefix: string;
  private readonly newState: (rows: StateRows) => State;
  /** By the name of the rule. */
  private readonly states = new Map<string, State>();
  private isListening = false;

  constructor(kind: RuleKindName, parts: KindParts, prefix: string, newState: (rows: StateRows) => State) {
    this.kind = kind;
    this.parts = parts;
    this.prefix = prefix;
    this.newState = newState;
  }

  /** The state for a rule that is about to start. Its `rows` still have the options of the rule before it. */
  stateFor({ name }: RuleOptions): State {
    const state = this.states.get(name) ?? this.newState(new StateRows(this.parts.store.tables, this.freeTable()));
    this.states.set(name, state);
    state.setListening(this.isListening);
    return state;
  }

  protected stateOf(name: string): State | undefined {
    return this.states.get(name);
  }

  passOn(rules: readonly RuleOptions[]): void {
    this.restore();
    const own = rules.filter((rule) => kindOfRule(rule) === this.kind);
    for (const [name, state] of [...this.states]) {
      const { options } = state.rows;
      if (options === null || own.some((rule) => rule.name === name)) continue;
      const heir = own.find((rule) => !this.states.has(rule.name) && succeeds(rule, options));
      if (heir === undefined) continue;
      state.rows.define({ ...options, name: heir.name });
      this.states.delete(name);
      this.states.set(heir.name, state);
    }
  }

  keepOnly(rules: readonly RuleOptions[]): void {
    for (const [name, state] of this.states) {
      const rule = rules.find((one) => one.name === name && kindOfRule(one) === this.kind);
      if (rule?.enable) continue;
      state.setListening(false);
      if (rule !== undefined) state.switchOff();
      else {
        state.rows.drop();
        this.states.delete(name);
      }
    }
  }

  resume(): void {
    this.setListening(true);
  }

  suspend(): void {
    this.setListening(false);
  }

  save(): void {
    this.suspend();
    for (const state of this.states.values()) state.save();
  }

  private setListening(isListening: boolean): void {
    this.isListening = isListening;
    for (const state of this.states.values()) state.setListening(isListening);
  }

  private restore(): void {
    const { store, warn } = this.parts;
    for (const table of [...store.tables.all.keys()].filter((one) => one.startsWith(this.prefix))) {
      const rows = new StateRows(store.tables, table);
      if (rows.options !== null) this.states.set(rows.options.name, this.newState(rows));
      else {
        warn('error', 'RULE-STATE', { table });
        rows.drop();
      }
    }
  }

  private freeTable(): string {
    const taken = new Set([...this.states.values()].map(({ rows }) => rows.name));
    let number = 0;
    while (taken.has(this.prefix + number) || this.parts.store.tables.all.has(this.prefix + number)) number++;
    return this.prefix + number;
  }
}
