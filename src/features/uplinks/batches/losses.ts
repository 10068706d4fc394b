// The numbered messages that a batching bridge has given up, until a hub has acknowledged the report of them
// (mqtt/codec/loss-report.ts). They are kept in the store, since a restart begins new streams, and no later serial
// would show the gap at the end of an old one.

import { serialIn } from '../../../core/bridge/stamps.ts';
import type { StateTables } from '../../../core/broker/broker.ts';
import { type LostSpan, MOST_SPANS } from '../../../core/mqtt/codec/loss-report.ts';

/** Each queue has a table. A row is "<stream>" -> "<lowest serial> <highest serial>". */
const TABLE = 'lost:';
/** A stream is one start of the bridge. The losses of further ones are not reported. */
const MOST_STREAMS = 1024;

export class UnreportedLosses {
  private readonly tables: StateTables;
  private readonly table: string;
  /** By stream: the losses of this turn of the event loop, which share one write. */
  private readonly fresh = new Map<string, LostSpan>();

  constructor(tables: StateTables, queueName: string) {
    this.tables = tables;
    this.table = TABLE + queueName;
  }

  /** Notes the message with this label. */
  add(label: string | null): void {
    const stamp = serialIn(label);
    if (stamp === null) return;
    const { stream, serial } = stamp;
    const { first = serial, last = serial } = this.fresh.get(stream) ?? this.stored(stream) ?? {};
    if (this.fresh.size === 0) queueMicrotask(() => this.save());
    this.fresh.set(stream, { stream, first: Math.min(first, serial), last: Math.max(last, serial) });
  }

  /** As much as fits into one report. */
  next(): LostSpan[] {
    this.save();
    const streams = [...(this.tables.all.get(this.table)?.keys() ?? [])];
    return streams.slice(0, MOST_SPANS).flatMap((stream) => this.stored(stream) ?? []);
  }

  /** A stream that has lost more meanwhile is reported again. */
  reported(spans: readonly LostSpan[]): void {
    for (const { stream, first, last } of spans) {
      const now = this.stored(stream);
      if (now?.first === first && now.last === last) this.tables.delete(this.table, stream);
    }
  }

  private stored(stream: string): LostSpan | null {
    const [first, last] = this.tables.all.get(this.table)?.get(stream)?.split(' ').map(Number) ?? [];
    return first === undefined ? null : { stream, first, last };
  }

  private save(): void {
    const { tables, table } = this;
    for (const { stream, first, last } of this.fresh.values())
      if ((tables.all.get(table)?.size ?? 0) < MOST_STREAMS) tables.put(table, stream, `${first} ${last}`);
    this.fresh.clear();
  }
}
