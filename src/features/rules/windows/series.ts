// The series of one rule, in memory and in the store. Each has a number, under which its state lies in one array of
// doubles: 100,000 objects that each reading replaces would take twice the memory, and keep the collector busy.
//
//   table  WINDOW_TABLE and the name of the rule
//   key    the number of the series, or "rule" for the options under which the windows were collected
//   value  a JSON list: the name of the series, the rules that its readings had passed, then its FIELDS. Those
//          after the first LEAST_FIELDS may be missing, and are then 0

import { parseJson } from '../../../core/base/text/json.ts';
import type { ClaimedTable, StateTables } from '../../../core/broker/broker.ts';
import { WINDOW_TABLE } from '../../../core/mqtt/client-id.ts';
import { MOST_BYTES, MOST_TOPICS } from '../pace.ts';
import { FIXED, NO_WINDOW, type WindowState } from './window.ts';

const RULE_KEY = 'rule';
/** The numbers of a WindowState, with the publisher among them. */
const FIELDS = 18;
const LEAST_FIELDS = 13;
const PUBLISHER = 13;
/** Only in memory: the monotonic times of the last arrival, and of the last reading if that was doubtful, or NaN. */
const ARRIVED = FIELDS;
const DOUBTED = FIELDS + 1;
const STRIDE = FIELDS + 2;
/** The memory of a series, without the characters of its name. MOST_BYTES does not count SPARED_BYTES of it. */
const SERIES_BYTES = 284;
const SPARED_BYTES = 48;
const FIRST_SERIES = 64;
const DIRECT: readonly string[] = [];

/** Holds a state that no longer changes, so that only the last one of a commit is turned into text. */
class SeriesRow {
  private readonly name: string;
  private readonly passed: readonly string[];
  private readonly state: WindowState;
  private readonly publisher: number;

  constructor(name: string, passed: readonly string[], state: WindowState, publisher: number) {
    this.publisher = publisher;
    this.name = name;
    this.passed = passed;
    this.state = state;
  }

  toString(): string {
    const { startMs, endMs, count, sum, min, max, last, lastMs, increase, counter, isAcknowledged } = this.state;
    // As differences, the later times are shorter.
    const [lengthMs, afterMs] = [endMs - startMs, count === 0 ? 0 : lastMs - startMs];
    const { name, passed } = this;
    const row = [
      name,
      passed,
      startMs,
      lengthMs,
      count,
      sum,
      min,
      max,
      last,
      afterMs,
      increase,
      counter,
      +isAcknowledged,
      this.state.lagMs,
      this.state.slackMs,
      this.publisher,
      this.state.largestStep,
      this.state.held,
      this.state.heldNext,
      this.state.doubtMs,
    ];
    while (row.length > 2 + LEAST_FIELDS && row.at(-1) === 0) row.pop();
    return JSON.stringify(row);
  }
}

export class SeriesTable {
  bytes = 0;
  /** Rows that could not be read. */
  damaged = 0;
  /** The options under which the windows were collected, as JSON. */
  definition: string;
  private table: ClaimedTable;
  private readonly ids = new Map<string, number>();
  private readonly names: string[] = [];
  private readonly passed: (readonly string[])[] = [];
  private numbers = new Float64Array(FIRST_SERIES * STRIDE);
  private readonly freeIds: number[] = [];
  /** The series without an open window, the longest idle first. */
  private readonly idleIds = new Set<number>();
  /** By number: whether its row lacks some readings of QoS 0. */
  private readonly unsaved: boolean[] = [];

  constructor(tables: StateTables, rule: string) {
    const rows = tables.all.get(WINDOW_TABLE + rule) ?? new Map<string, string>();
    this.table = tables.claim(WINDOW_TABLE + rule);
    this.definition = rows.get(RULE_KEY) ?? '';
    for (const [key, text] of rows) if (key !== RULE_KEY) this.restore(key, parseJson(text, false));
    for (let id = 0; id < this.names.length; id++) if (this.names[id] === '') this.freeIds.push(id);
    const idle = [...this.ids.values()].filter((id) => !this.isOpen(id));
    for (const id of idle.sort((a, b) => this.endMs(a) - this.endMs(b))) this.idleIds.add(id);
  }

  get size(): number {
    return this.ids.size;
  }

  get hasOpen(): boolean {
    return this.ids.size > this.idleIds.size;
  }

  all(): Iterable<number> {
    return this.ids.values();
  }

  /** The series without an open window, the longest idle first. */
  idle(): Iterable<number> {
    return this.idleIds;
  }

  define(definition: string): void {
    if (definition !== this.definition) this.table.put(RULE_KEY, definition);
    this.definition = definition;
  }

  idOf(name: string): number | undefined {
    return this.ids.get(name);
  }

  hasRoomFor(name: string): boolean {
    const { size } = this.ids;
    return size < MOST_TOPICS && this.bytes + bytesOf(name) - (size + 1) * SPARED_BYTES <= MOST_BYTES;
  }

  /** Adds a series, for which there must be room, and returns its number. */
  create(name: string): number {
    const id = this.freeIds.pop() ?? this.names.length;
    // Copy: the name may be a slice that keeps a whole payload alive.
    this.add(id, JSON.parse(JSON.stringify(name)));
    this.write(id, NO_WINDOW);
    return id;
  }

  nameOf(id: number): string {
    return this.names[id];
  }

  /** The rules that its last reading had passed before this one. */
  passedBy(id: number): readonly string[] {
    return this.passed[id];
  }

  isOpen(id: number): boolean {
    return this.numbers[id * STRIDE + 2] > 0;
  }

  isFixed(id: number): boolean {
    return this.numbers[id * STRIDE + 12] === FIXED;
  }

  isIdle(id: number): boolean {
    return this.idleIds.has(id);
  }

  bytesOf(id: number): number {
    return bytesOf(this.names[id]);
  }

  /** The publisherNumber() of its last reading. */
  publisherOf(id: number): number {
    return this.numbers[id * STRIDE + PUBLISHER];
  }

  /** The time since its last reading, if that was doubtful and came after the start; otherwise 0. */
  doubtGapMs(id: number, monoMs: number): number {
    return monoMs - this.numbers[id * STRIDE + DOUBTED] || 0;
  }

  endMs(id: number): number {
    return this.numbers[id * STRIDE + 1];
  }

  /** The monotonic time of its last reading; 0 if that came before the start. */
  arrivedMs(id: number): number {
    return this.numbers[id * STRIDE + ARRIVED];
  }

  stateOf(id: number): WindowState {
    const { numbers } = this;
    const at = id * STRIDE;
    return {
      startMs: numbers[at],
      endMs: numbers[at + 1],
      count: numbers[at + 2],
      sum: numbers[at + 3],
      min: numbers[at + 4],
      max: numbers[at + 5],
      last: numbers[at + 6],
      lastMs: numbers[at + 7],
      increase: numbers[at + 8],
      counter: numbers[at + 9],
      isAcknowledged: numbers[at + 10] === 1,
      lagMs: numbers[at + 11],
      slackMs: numbers[at + 12],
      largestStep: numbers[at + 14],
      held: numbers[at + 15],
      heldNext: numbers[at + 16],
      doubtMs: numbers[at + 17],
    };
  }

  /** Takes the state after a reading, in memory only. */
  noteReading(id: number, state: WindowState, passed: readonly string[], publisher: number, monoMs: number): void {
    if (state.count === 1) this.idleIds.delete(id);
    this.write(id, state);
    this.numbers[id * STRIDE + PUBLISHER] = publisher;
    this.numbers[id * STRIDE + ARRIVED] = monoMs;
    this.passed[id] = passed;
    this.unsaved[id] = true;
  }

  /** Takes ReadingPlace.doubtMs of any reading, also of one that is left out. */
  noteDoubt(id: number, doubtMs: number | null, monoMs: number): void {
    this.numbers[id * STRIDE + 17] = doubtMs ?? 0;
    this.numbers[id * STRIDE + DOUBTED] = doubtMs === null ? Number.NaN : monoMs;
  }

  /** Takes and stores the state after a window has closed. */
  noteClosed(id: number, state: WindowState): void {
    this.idleIds.add(id);
    this.write(id, state);
    this.save(id, state, false);
  }

  /** @param isAwaited the next acknowledgement waits for it */
  save(id: number, state: WindowState, isAwaited: boolean): void {
    this.unsaved[id] = false;
    this.table.put(String(id), new SeriesRow(this.names[id], this.passed[id], state, this.publisherOf(id)), isAwaited);
  }

  saveAll(): void {
    for (const id of this.ids.values()) if (this.unsaved[id]) this.save(id, this.stateOf(id), false);
  }

  forget(id: number): void {
    const name = this.names[id];
    this.ids.delete(name);
    this.idleIds.delete(id);
    this.names[id] = '';
    this.numbers[id * STRIDE + 2] = 0;
    this.freeIds.push(id);
    this.bytes -= bytesOf(name);
    this.table.delete(String(id));
  }

  /** Stores all series under the name of another rule, which has none. */
  rename(tables: StateTables, rule: string): void {
    const old = this.table;
    this.table = tables.claim(WINDOW_TABLE + rule);
    this.table.put(RULE_KEY, this.definition);
    for (const id of this.ids.values()) this.save(id, this.stateOf(id), false);
    old.clear();
  }

  /** Deletes the table from the store. It must not be used afterwards. */
  drop(): void {
    this.table.clear();
  }

  private add(id: number, name: string): void {
    while (this.names.length <= id) {
      this.names.push('');
      this.passed.push(DIRECT);
      this.unsaved.push(false);
    }
    if (this.numbers.length < (id + 1) * STRIDE) {
      const grown = new Float64Array(Math.min(2 * id, MOST_TOPICS) * STRIDE);
      grown.set(this.numbers);
      this.numbers = grown;
    }
    this.names[id] = name;
    this.numbers[id * STRIDE + DOUBTED] = Number.NaN;
    this.ids.set(name, id);
    this.bytes += bytesOf(name);
  }

  private write(id: number, state: WindowState): void {
    const { numbers } = this;
    const at = id * STRIDE;
    numbers[at] = state.startMs;
    numbers[at + 1] = state.endMs;
    numbers[at + 2] = state.count;
    numbers[at + 3] = state.sum;
    numbers[at + 4] = state.min;
    numbers[at + 5] = state.max;
    numbers[at + 6] = state.last;
    numbers[at + 7] = state.lastMs;
    numbers[at + 8] = state.increase;
    numbers[at + 9] = state.counter;
    numbers[at + 10] = state.isAcknowledged ? 1 : 0;
    numbers[at + 11] = state.lagMs;
    numbers[at + 12] = state.slackMs;
    numbers[at + 14] = state.largestStep;
    numbers[at + 15] = state.held;
    numbers[at + 16] = state.heldNext;
    numbers[at + 17] = state.doubtMs;
  }

  private restore(key: string, row: unknown): void {
    const id = /^\d+$/.test(key) ? Number(key) : MOST_TOPICS;
    const [name, passed, ...fields] = Array.isArray(row) ? row : [];
    const isNamed = typeof name === 'string' && name !== '' && !this.ids.has(name) && Array.isArray(passed);
    const isWhole = fields.length >= LEAST_FIELDS && fields.length <= FIELDS;
    if (id >= MOST_TOPICS || !isNamed || !isWhole || !fields.slice(0, 3).every(Number.isSafeInteger)) {
      this.damaged++;
      this.table.delete(key);
      return;
    }
    this.add(id, name);
    if (passed.length > 0) this.passed[id] = passed.map(String);
    // A sum that has overflowed is null in JSON.
    const numbers = fields.map((field) => (typeof field === 'number' ? field : Number.NaN));
    numbers[1] += numbers[0];
    numbers[7] += numbers[0];
    this.numbers.set(numbers, id * STRIDE);
  }
}

function bytesOf(name: string): number {
  return SERIES_BYTES + name.length;
}
