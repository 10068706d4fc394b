// The watched topics of a rule in the store: a table for each rule, with a row for each topic. A row is written only
// when its topic is new or changes its state, so the time of a live topic's last message is not in it.
//
//   key    the topic; if that is long, "#" and its hash, because PostgreSQL limits the size of a key
//   value  a JSON object with the members of Row; {} for a live topic
//
// An orderly stop adds pages with the times of the live topics. The next start deletes them, since they are wrong once
// a topic has spoken.
//
//   key    "+" and the number of the page, from 0 on
//   value  a JSON list of Row, each with `topic` and `ran`

import { boundedKey } from '../../core/base/text/brief.ts';
import { isRecord, parseJson } from '../../core/base/text/json.ts';
import type { StateTables } from '../../core/broker/broker.ts';
import { LATEST_MS } from '../../core/mqtt/arrival-time.ts';
import { isTopicName } from '../../core/mqtt/topic.ts';
import { type ChangedValue, numberIn } from './pace.ts';
import type { PausedTopic, WatchedTopic } from './silence.ts';

const TABLE = 'silent:';
const KEY_CHARACTERS = 256;
const PAGE = '+';
const PAGE_CHARACTERS = 65_536;

interface Row {
  /** Only if the key is a hash. */
  readonly topic?: string;
  /** Only for a silent topic. */
  readonly last?: number | null;
  /** The value of `changed` on which a silent topic is stuck, and whether it is a number. */
  readonly value?: string;
  readonly numeric?: true;
  /** That of a silent topic's retained value, so that a new value is known as such after a restart. */
  readonly digest?: number;
  /** Only in a page: see PausedTopic. */
  readonly ran?: number;
  readonly doubted?: true;
  readonly restarted?: true;
}

export type StoredTopic = Pick<WatchedTopic, 'topic' | 'silent' | 'lastMs' | 'value' | 'digest'>;

function keyOf(topic: string): string {
  return topic.length <= KEY_CHARACTERS ? topic : `#${boundedKey(topic, KEY_CHARACTERS).slice(1)}`;
}

export class SilenceRows {
  private readonly tables: StateTables;
  private readonly table: string;

  constructor(tables: StateTables, rule: string) {
    this.tables = tables;
    this.table = tableOf(rule);
  }

  /** The stored topics. Rows that cannot be read are deleted. */
  *read(): Generator<StoredTopic> {
    for (const [key, text] of this.tables.all.get(this.table) ?? []) {
      const stored = topicOf(key, parseJson(text));
      if (stored === null) this.tables.delete(this.table, key);
      else yield stored;
    }
  }

  /** What pause() has written. Call it before read(), which deletes that. */
  paused(): PausedTopic[] {
    const paused: PausedTopic[] = [];
    for (const text of pagesOf(this.tables, this.table).values()) {
      const rows = parseJson(text);
      for (const row of Array.isArray(rows) ? rows : []) {
        const stored = isRecord(row) && typeof row.topic === 'string' ? topicOf(keyOf(row.topic), row) : null;
        if (stored === null || typeof row.ran !== 'number') continue;
        const { topic, lastMs, value, digest } = stored;
        const [wasDoubted, wasRestarted] = [row.doubted === true, row.restarted === true];
        paused.push({ topic, lastMs, value, digest, ranMs: row.ran, wasDoubted, wasRestarted });
      }
    }
    return paused;
  }

  pause(topics: Iterable<PausedTopic>): void {
    const pages = [''];
    for (const one of topics) {
      const [doubted, restarted] = [one.wasDoubted || undefined, one.wasRestarted || undefined];
      const row: Row = { topic: one.topic, ran: one.ranMs, doubted, restarted, ...stateOf(one) };
      if (pages[pages.length - 1].length > PAGE_CHARACTERS) pages.push('');
      pages[pages.length - 1] += `,${JSON.stringify(row)}`;
    }
    for (const [i, page] of pages.entries())
      if (page !== '') this.tables.put(this.table, PAGE + i, `[${page.slice(1)}]`);
  }

  put(watched: StoredTopic): void {
    const { topic, silent } = watched;
    const key = keyOf(topic);
    const row: Row = { ...(key !== topic && { topic }), ...(silent && stateOf(watched)) };
    this.tables.put(this.table, key, silent || key !== topic ? JSON.stringify(row) : '{}');
  }

  delete(topic: string): void {
    this.tables.delete(this.table, keyOf(topic));
  }
}

function stateOf({ lastMs, value, digest }: Omit<StoredTopic, 'silent'>): Row {
  const numeric = value === null || value.number === null ? undefined : true;
  return { last: lastMs, value: value?.text, numeric, digest: digest || undefined };
}

function pagesOf(tables: StateTables, table: string): Map<string, string> {
  const [rows, pages] = [tables.all.get(table), new Map<string, string>()];
  for (let key = `${PAGE}0`; rows?.has(key); key = PAGE + pages.size) pages.set(key, rows.get(key) ?? '');
  return pages;
}

function topicOf(key: string, row: unknown): StoredTopic | null {
  if (!isRecord(row)) return null;
  const { topic = key, last, value, numeric } = row;
  if (typeof topic !== 'string' || !isTopicName(topic) || keyOf(topic) !== key) return null;
  const lastMs = typeof last === 'number' && Math.abs(last) < LATEST_MS ? last : null;
  const digest = typeof row.digest === 'number' ? row.digest : 0;
  return { topic, silent: last !== undefined, lastMs, value: changedOf(value, numeric === true), digest };
}

function changedOf(text: unknown, isNumeric: boolean): ChangedValue | null {
  if (typeof text !== 'string') return null;
  const quoted = parseJson(text);
  return { text, number: isNumeric ? numberIn(typeof quoted === 'string' ? quoted : text) : null };
}

export function tableOf(rule: string): string {
  return TABLE + rule;
}

export function rulesWithRows(tables: StateTables): string[] {
  return [...tables.all.keys()].flatMap((table) => (table.startsWith(TABLE) ? table.slice(TABLE.length) : []));
}

/** @param overwrites also over the rows that `heir` has */
export function copyRows(tables: StateTables, rule: string, heir: string, overwrites: boolean): void {
  const table = tableOf(heir);
  for (const [key, text] of tables.all.get(tableOf(rule)) ?? [])
    if (overwrites || !tables.all.get(table)?.has(key)) tables.put(table, key, text);
}

/** Deletes the pages that no rule has read, since theirs is switched off or gone. */
export function dropPages(tables: StateTables): void {
  for (const table of rulesWithRows(tables).map(tableOf))
    for (const key of pagesOf(tables, table).keys()) tables.delete(table, key);
}
