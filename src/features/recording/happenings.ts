// Event history: starts, reloads, changes and their authors, bridges, alarms, client totals. Clients are totalled per
// minute; the other events come from the gateway's log calls, regardless of log level. Built by
// part/archive.ts. Bounded in memory and in rows per minute, so a flapping peer cannot crowd out the rest.

import type { Clock, Timer } from '../../core/base/clock.ts';
import type { Fields, Log } from '../../core/base/log/log.ts';
import type { EventKind, LogIds, MsgId } from '../../core/base/log/messages.ts';
import { brief } from '../../core/base/text/brief.ts';
import type { Broker } from '../../core/broker/broker.ts';
import type { Archive } from './protocol.ts';
import type { EventQuery, EventRow, NewEvent } from './recording.ts';
import { Unwritten } from './unwritten.ts';

/** Log lines to keep, besides those that features name. Lines caused by unknown clients appear only as totals. */
const KINDS: ReadonlyMap<MsgId, EventKind> = new Map<MsgId, EventKind>([
  ['GW-READY', 'gateway'],
  ['GW-RESTART', 'gateway'],
  ['GW-STOP', 'gateway'],
  ['GW-RELOAD', 'configuration'],
  ['GW-RELOAD-FAILED', 'configuration'],
  ['GW-UNCONFIRMED', 'configuration'],
  ['GW-CONFIRMED', 'configuration'],
  ['GW-REVERTED', 'configuration'],
  ['CFG-KEPT', 'configuration'],
  ['WEB-CHANGE', 'configuration'],
  ['WEB-NOT-CHANGED', 'configuration'],
  ['AUTH-CHANGE', 'configuration'],
  ['NNG-STATE', 'bridge'],
  ['MQB-STATE', 'bridge'],
  ['NNG-DROPPED', 'bridge'],
  ['NNG-LOOP', 'bridge'],
  ['BRG-DENIED', 'bridge'],
  ['WEB-LOGIN', 'login'],
  ['WEB-LOCKED', 'login'],
  ['AUTH-LOCKED', 'login'],
  ['GW-BUDGET', 'alarm'],
  ['LSN-FAILED', 'alarm'],
  ['LSN-FULL', 'alarm'],
  ['LSN-DESCRIPTORS', 'alarm'],
  ['CLI-HELD', 'alarm'],
  ['SES-CONTEST', 'alarm'],
  ['SES-LIMIT', 'alarm'],
  ['SES-QUEUE-FULL', 'alarm'],
  ['AUTH-SOURCE-DOWN', 'alarm'],
  ['AUTH-SOURCE-UP', 'alarm'],
  ['AUTH-NOT-KEPT', 'alarm'],
  ['AUTH-WARNING', 'alarm'],
  ['HOOK-FAILED', 'alarm'],
  ['TLS-EXPIRES', 'alarm'],
  ['GW-STALLED', 'alarm'],
  ['GW-NOTHING-TAKEN', 'alarm'],
  ['GW-MOVING', 'alarm'],
  ['GW-PEERS-UNWELL', 'alarm'],
  ['GW-PEERS-WELL', 'alarm'],
  ['STO-DAMAGED', 'alarm'],
  ['STO-ROWS', 'alarm'],
  ['STO-FULL', 'alarm'],
  ['STO-FAILED', 'alarm'],
  ['STO-ROOM', 'alarm'],
  ['STO-LOST', 'alarm'],
  ['GW-INTERNAL', 'alarm'],
]);

/** Limit on rows in memory: the history of a gateway without a file, and pending writes. */
const MOST_ROWS = 1000;
/** Rows per log message id per minute; the rest are only counted. */
const MOST_A_MINUTE = 20;
const FLUSH_MS = 2000;
const MINUTE_MS = 60_000;
const TEXT_CHARACTERS = 256;
const FIELDS_CHARACTERS = 600;

function bounded(_key: string, value: unknown): unknown {
  return typeof value === 'string' ? brief(value, TEXT_CHARACTERS) : value;
}

interface Sums {
  connected: number;
  disconnected: number;
  refused: number;
  readonly reasons: Map<string, number>;
}

export class Happenings {
  private readonly clock: Pick<Clock, 'now' | 'every'>;
  private readonly ids: LogIds;
  /** Oldest first. Without an archive, this is the entire history. */
  private readonly rows: EventRow[] = [];
  private readonly waiting = new Unwritten<NewEvent>(MOST_ROWS);
  private archive: Archive | null = null;
  private timers: Timer[] = [];
  private lastId = 0;
  private minute = new Map<MsgId, number>();
  private sums: Sums = { connected: 0, disconnected: 0, refused: 0, reasons: new Map() };

  constructor(clock: Pick<Clock, 'now' | 'every'>, ids: LogIds) {
    this.clock = clock;
    this.ids = ids;
  }

  /** Returns the log to use in place of `log`. */
  wrap(log: Log): Log {
    return (level, msgid, fields) => {
      log(level, msgid, fields);
      const kind = this.kindOf(msgid);
      if (kind !== undefined) this.line(kind, level, msgid, fields);
    };
  }

  /** @param archive null: rows stay in memory */
  start(archive: Archive | null): void {
    this.archive = archive;
    this.timers.push(this.clock.every(FLUSH_MS, () => void this.flush()));
    this.timers.push(this.clock.every(MINUTE_MS, () => this.nextMinute()));
  }

  /** Counts client events; returns a function that unsubscribes. */
  follow(broker: Pick<Broker, 'onEvent'>): () => void {
    return broker.onEvent((event) => {
      const { sums } = this;
      if (event.kind === 'connected') sums.connected++;
      else if (event.kind === 'disconnected') sums.disconnected++;
      else if (event.kind === 'refused') {
        sums.refused++;
        const { reasons } = sums;
        if (reasons.size < 20 || reasons.has(event.reason))
          reasons.set(event.reason, (reasons.get(event.reason) ?? 0) + 1);
      }
    });
  }

  async stop(): Promise<void> {
    for (const timer of this.timers.splice(0)) timer.cancel();
    this.nextMinute();
    await this.flush();
  }

  /** Newest first. Rejects if the archive is unavailable. */
  async find(query: EventQuery): Promise<{ rows: EventRow[]; next: number | null }> {
    if (this.archive !== null) {
      await this.flush();
      return this.archive.ask('events', query);
    }
    const { from, to, kinds, search, limit, before } = query;
    const needle = search.toLowerCase();
    const found = this.rows.filter(
      ({ id, time, kind, text, fields }) =>
        time >= from &&
        time <= to &&
        (before === 0 || id < before) &&
        (kinds.length === 0 || kinds.includes(kind)) &&
        `${text} ${fields}`.toLowerCase().includes(needle),
    );
    const rows = found.slice(-limit).reverse();
    return { rows, next: found.length > limit ? (rows.at(-1)?.id ?? null) : null };
  }

  // ---- inside

  private kindOf(msgid: MsgId): EventKind | undefined {
    return KINDS.get(msgid) ?? this.ids.events?.[msgid];
  }

  private line(kind: EventKind, level: string, msgid: MsgId, fields: Fields | undefined): void {
    const seen = (this.minute.get(msgid) ?? 0) + 1;
    this.minute.set(msgid, seen);
    if (seen > MOST_A_MINUTE) return;
    this.add(kind, level, this.ids.texts[msgid], { id: msgid, ...fields });
  }

  private add(kind: EventKind, level: string, text: string, fields: Fields): void {
    const json = JSON.stringify(fields, bounded);
    const kept = json.length <= FIELDS_CHARACTERS ? json : JSON.stringify({ id: fields.id, cut: true });
    const row: NewEvent = { time: this.clock.now(), kind, level, text, fields: kept };
    this.rows.push({ ...row, id: ++this.lastId });
    if (this.rows.length > MOST_ROWS) this.rows.shift();
    this.waiting.push(row);
  }

  private nextMinute(): void {
    const { sums } = this;
    this.sums = { connected: 0, disconnected: 0, refused: 0, reasons: new Map() };
    const { connected, disconnected, refused, reasons } = sums;
    if (connected + disconnected + refused > 0) {
      const text = `clients: ${connected} connected, ${disconnected} disconnected, ${refused} refused`;
      const fields = { connected, disconnected, refused, ...Object.fromEntries(reasons) };
      this.add('clients', refused > 0 ? 'warn' : 'info', text, fields);
    }
    for (const [msgid, seen] of this.minute) {
      if (seen <= MOST_A_MINUTE) continue;
      const kind = this.kindOf(msgid) ?? 'alarm';
      this.add(kind, 'warn', `${this.ids.texts[msgid]}: ${seen - MOST_A_MINUTE} more times`, { id: msgid });
    }
    this.minute = new Map();
  }

  private async flush(): Promise<void> {
    const { archive } = this;
    if (archive !== null) await this.waiting.flush((rows) => archive.write({ what: 'events', rows }));
  }
}
