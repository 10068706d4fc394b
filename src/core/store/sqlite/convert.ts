// Moves the queued messages of store formats 2 and 4 into blocks. Each step deletes the rows that it has moved, in the
// same transaction: it needs little room, and after a kill or a full disk the next start goes on from there.
import type { Message } from '../../mqtt/message.ts';
import { laneKey, READY_MADE, storedSize } from '../../mqtt/queued.ts';
import { STATES } from '../format/block.ts';
import { FrameWriter, unpackOrigin } from '../format/frame.ts';
import { decodeSpooled, isMarksSpool, marksSpoolOf, OLD_WINDOW, OldProgress } from '../format/old-spool.ts';
import { MESSAGE_COLUMNS } from '../format/records.ts';
import { bytes, KINDS, string, whole } from '../format/values.ts';
import { writeMessageEvent, writeQueued } from '../journal/encode.ts';
import { QUEUE_NAME, QUEUED } from '../journal/event.ts';
import type { StoredMessage } from '../store.ts';
import type { Applier } from './apply.ts';
import { type Database, type Row, Statements, safely } from './driver.ts';
import { messageOf } from './restore.ts';

const STEP_ROWS = 4 * OLD_WINDOW;
const STEP_BYTES = 1024 * 1024;

/** In the order of their messages, so that each is stored once, but never out of the order of a session. */
const QUEUED_ROWS =
  `SELECT ${safely(['session', 'sequence', 'message', 'flags', 'state', 'packet_id', 'identifiers', 'share'])} ` +
  'FROM queued ORDER BY max(message) OVER (PARTITION BY session ORDER BY sequence), session, sequence';
const MESSAGE_ROW = `SELECT ${safely(MESSAGE_COLUMNS)} FROM message WHERE id = ?`;
const IN_SPOOL = 'FROM spool WHERE bridge = CAST(? AS TEXT)';
const SPOOL_SIZES = `SELECT ${safely(['id', 'sequence', 'length(bytes)'])} ${IN_SPOOL} ORDER BY sequence LIMIT ?`;
const SPOOL_BYTES = `SELECT ${safely(['bytes'])} FROM spool WHERE id = ?`;

export class Converter {
  /** Rows that could not be read. */
  skipped = 0;
  private readonly sql: Statements;
  private readonly applier: Applier;
  private readonly nowMs: number;
  private readonly queued: Row[];
  private next = 0;
  /** How many of the rows that are left refer to each message. */
  private readonly uses = new Map<unknown, number>();
  private readonly spools: Uint8Array[];

  /** `nowMs`: the steady time, from which the age of the messages counts. Reads the keys of all queued messages. */
  constructor(db: Database, applier: Applier, nowMs: number) {
    this.sql = new Statements(db);
    this.applier = applier;
    this.nowMs = nowMs;
    this.queued = this.sql.all(QUEUED_ROWS, []);
    for (const row of this.queued) this.uses.set(row[2], (this.uses.get(row[2]) ?? 0) + 1);
    const names = this.sql.all('SELECT DISTINCT CAST(bridge AS BLOB) FROM spool ORDER BY bridge', []);
    // "mqtt-received:" sorts before "mqtt:", and must outlast it.
    this.spools = names.flatMap(([name]) => (name instanceof Uint8Array ? [name] : [])).reverse();
  }

  get pending(): boolean {
    return this.next < this.queued.length || this.spools.length > 0;
  }

  /** Call within a transaction. After a failure, go on with a new Converter. */
  step(): void {
    const frame = new FrameWriter();
    if (this.next < this.queued.length) this.moveQueued(frame);
    else if (!this.moveSpool(frame, this.spools[0])) this.spools.shift();
    this.applier.events(frame.buffer, frame.at);
  }

  private moveQueued(frame: FrameWriter): void {
    const moved = new Map<Row[0], Row[0]>();
    let message: Message | null = null;
    for (let count = 0; this.next < this.queued.length; count++, this.next++) {
      const row = this.queued[this.next];
      const repeats = count > 0 && row[2] === this.queued[this.next - 1][2];
      if (!repeats && (count >= STEP_ROWS || frame.at >= STEP_BYTES)) break;
      if (!repeats) message = this.unlessDamaged(() => this.message(row[2]));
      if (!repeats && message !== null) writeMessageEvent(frame, message);
      const entry = message === null ? null : this.unlessDamaged(entryOf.bind(null, row, message, this.nowMs));
      if (entry === null) this.skipped++;
      else writeEntry(frame, Number(row[0]), entry);
      moved.set(row[0], row[1]);
      const left = (this.uses.get(row[2]) ?? 1) - 1;
      this.uses.set(row[2], left);
      if (left === 0) this.sql.run('DELETE FROM message WHERE id = ?', [row[2]]);
    }
    for (const upTo of moved) this.sql.run('DELETE FROM queued WHERE session = ? AND sequence <= ?', upTo);
    if (this.next < this.queued.length) return;
    this.sql.run('DELETE FROM queued', []);
    this.sql.run('DELETE FROM message', []);
  }

  private message(id: Row[0]): Message {
    const row = this.sql.get(MESSAGE_ROW, [id]);
    if (row === undefined) throw new RangeError('no such message');
    return messageOf(row, 0, unpackOrigin(bytes(row[5])));
  }

  /** Returns false if the spool has no entry left. */
  private moveSpool(frame: FrameWriter, raw: Uint8Array): boolean {
    const name = this.unlessDamaged(() => string(raw));
    const rows = this.sql.all(SPOOL_SIZES, [raw, STEP_ROWS]);
    if (name === null || isMarksSpool(name) || rows.length === 0) {
      if (name === null) this.skipped += rows.length;
      this.sql.run(`DELETE ${IN_SPOOL}`, [raw]);
      return false;
    }
    const key = laneKey(name, 0);
    const known = this.sql.get('SELECT slot FROM queue WHERE name = ?', [key])?.[0];
    const slot = Number(known ?? this.newSlot());
    frame.event(QUEUE_NAME, slot);
    frame.text(key);
    const read = ([id, sequence]: Row): { sequence: number; message: Message | null } => {
      const stored = this.sql.get(SPOOL_BYTES, [id])?.[0];
      const intact = stored instanceof Uint8Array && Number.isSafeInteger(sequence);
      return { sequence: Number(sequence), message: intact ? decodeSpooled(name, stored) : null };
    };
    // All that may have been in flight goes with the first step.
    const marks = known === undefined ? marksSpoolOf(name) : null;
    const front = marks === null ? [] : rows.slice(0, OLD_WINDOW).map(read);
    const received = marks === null ? [] : this.sql.all(`SELECT ${safely(['sequence'])} ${IN_SPOOL}`, [marks]);
    const progress = new OldProgress(front, new Set(received.map(([sequence]) => Number(sequence))));
    for (const [i, row] of rows.entries()) {
      if (i >= front.length && frame.at >= STEP_BYTES) break;
      const { sequence, message } = front[i] ?? read(row);
      this.sql.run('DELETE FROM spool WHERE id = ?', [row[0]]);
      if (message === null) this.skipped++;
      else {
        writeMessageEvent(frame, message);
        writeEntry(frame, slot, { ...readyMade(sequence, message, this.nowMs), ...progress.of(sequence) });
      }
    }
    return true;
  }

  private newSlot(): number {
    const highest =
      'SELECT max(coalesce((SELECT max(id) FROM session), 0), coalesce((SELECT max(slot) FROM queue), 0))';
    return Number(this.sql.get(highest, [])?.[0]) + 1;
  }

  private unlessDamaged<T>(read: () => T): T | null {
    try {
      return read();
    } catch (error) {
      if (error instanceof RangeError) return null;
      throw error;
    }
  }
}

function writeEntry(frame: FrameWriter, slot: number, entry: StoredMessage): void {
  frame.event(QUEUED, slot);
  writeQueued(frame, entry, STATES.indexOf(entry.state), entry.packetId);
}

/** The entry for the message of an old spool. */
export function readyMade(sequence: number, message: Message, queuedAt: number): StoredMessage {
  const { qos, retain } = message;
  const envelope = {
    qos,
    retain,
    priority: 0,
    tag: READY_MADE,
    label: null,
    subscriptionIdentifiers: null,
    reason: null,
  };
  return { ...envelope, sequence, message, size: storedSize(message), queuedAt, state: 'queued', packetId: 0 };
}

function entryOf(row: Row, message: Message, queuedAt: number): StoredMessage {
  whole(row[0], 0xffff_ffff);
  const flags = whole(row[3], 7);
  const stored = Buffer.from(bytes(row[6]) ?? []);
  const identifiers = Array.from({ length: stored.length >> 2 }, (_, i) => stored.readUInt32LE(4 * i));
  return {
    ...readyMade(whole(row[1]), message, queuedAt),
    qos: KINDS.upToTwo(flags & 3),
    retain: (flags & 4) !== 0,
    tag: 0,
    label: KINDS.textOrNull(row[7]),
    subscriptionIdentifiers: identifiers.length > 0 ? identifiers : null,
    state: STATES[whole(row[4], 2)],
    packetId: whole(row[5], 0xffff),
  };
}
