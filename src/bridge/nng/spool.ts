// Frames that NNG bridges keep for offline peers, in memory and in the journal if durable. Spools (one per gateway)
// holds restored frames and outlives workers; each bridge has one Spool. Used by backlog.ts. A frame is deleted once a
// peer's transport has it; a crash before that causes a resend, not a loss. The file may be damaged: unreadable entries
// are counted and dropped.
//
//   byte 0      format, 1
//   bytes 1-2   rule (position in `forwards`), for counting
//   bytes 3-6   payload length, for counting
//   rest        the frame's body
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { Fifo } from '../../base/queue.ts';
import { copyBytes } from '../../base/writer.ts';
import type { Restored, SpoolEntry } from '../../store/store.ts';
import type { NngBridgeOptions } from '../bridge.ts';
import { Keeping, type SpoolJournal } from '../keeping.ts';

const FORMAT = 1;
const HEAD_BYTES = 7;
/** Object and queue overhead per frame, so that the byte limit also bounds small frames. */
const FRAME_COST = 150;
/** How rule -1 is stored: a frame from a gateway rule, for a bridge without `forwards`. */
const NO_RULE = 0xffff;

const NO_FRAME = Buffer.alloc(0);

/** One spooled frame. */
export interface SpooledFrame {
  readonly sequence: number;
  readonly frame: Buffer;
  readonly payloadBytes: number;
  /** Position in `forwards`. */
  readonly rule: number;
  done: boolean;
}

/** Estimated memory use of a frame of this size. */
export function spoolCost(frameBytes: number): number {
  return frameBytes + FRAME_COST;
}

function decode({ sequence, bytes: stored }: SpoolEntry): SpooledFrame | null {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.byteLength);
  if (bytes.length < HEAD_BYTES || bytes[0] !== FORMAT) return null;
  const frame = bytes.subarray(HEAD_BYTES);
  const payloadBytes = Math.min(bytes.readUInt32BE(3), frame.length);
  const rule = bytes.readUInt16BE(1);
  return { sequence, frame, payloadBytes, rule: rule === NO_RULE ? -1 : rule, done: false };
}

/** The frames of one bridge, oldest first. */
export class Spool {
  /** Memory used by pending frames. */
  bytes = 0;
  /** Total memory of the frames that were sent or dropped; only rises. */
  doneBytes = 0;
  damaged = 0;
  private readonly keeping: Keeping;
  private readonly frames = new Fifo<SpooledFrame>();

  /** @param journal null = memory only */
  constructor(name: string, journal: SpoolJournal | null, clock: Clock, restored: readonly SpoolEntry[]) {
    this.keeping = new Keeping(name, journal, clock, restored);
    for (const entry of restored) {
      const frame = decode(entry);
      if (frame !== null) {
        this.add(frame);
        continue;
      }
      this.damaged++;
      this.frames.push({ sequence: entry.sequence, frame: NO_FRAME, payloadBytes: 0, rule: 0, done: true });
    }
    this.trim();
  }

  /** Whether frames survive a restart; if so, acknowledgements must wait for the commit. */
  get durable(): boolean {
    return this.keeping.durable;
  }

  /** False while the store rejects writes: disk full or max_size reached. */
  get accepting(): boolean {
    return this.keeping.accepting;
  }

  /** Pending frames, oldest first. */
  *pending(): Iterable<SpooledFrame> {
    for (const frame of this.frames) if (!frame.done) yield frame;
  }

  /** Stores a copy of head + body[start, end). Check `bytes` and `accepting` first. */
  put(rule: number, head: Uint8Array, body: Uint8Array, start: number, end: number): SpooledFrame {
    const payloadBytes = end - start;
    const bytes = Buffer.allocUnsafeSlow(HEAD_BYTES + head.length + payloadBytes);
    bytes[0] = FORMAT;
    bytes.writeUInt16BE(rule < 0 ? NO_RULE : Math.min(rule, NO_RULE), 1);
    bytes.writeUInt32BE(payloadBytes, 3);
    copyBytes(head, 0, bytes, HEAD_BYTES, head.length);
    copyBytes(body, start, bytes, HEAD_BYTES + head.length, payloadBytes);
    const sequence = this.keeping.put(bytes);
    const frame = { sequence, frame: bytes.subarray(HEAD_BYTES), payloadBytes, rule, done: false };
    this.add(frame);
    return frame;
  }

  /** Marks a frame as delivered or dropped. It leaves the journal once all earlier frames are done too. */
  done(frame: SpooledFrame): void {
    if (frame.done) return;
    frame.done = true;
    const cost = spoolCost(frame.frame.length);
    this.bytes -= cost;
    this.doneBytes += cost;
    this.trim();
  }

  private trim(): void {
    let last = -1;
    for (let first = this.frames.peek(); first?.done === true; first = this.frames.peek()) {
      this.frames.shift();
      last = first.sequence;
    }
    if (last >= 0) this.keeping.forget(last);
  }

  /** Called when the bridge is removed. */
  clear(): void {
    this.frames.clear();
    this.bytes = 0;
    this.keeping.clear();
  }

  private add(frame: SpooledFrame): void {
    this.frames.push(frame);
    this.bytes += spoolCost(frame.frame.length);
  }
}

/** A bridge's key in the journal. */
function spoolName({ type, name }: Pick<NngBridgeOptions, 'type' | 'name'>): string {
  return `nng:${type}:${name}`;
}

export class Spools {
  private readonly journal: SpoolJournal | null;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly restored: Map<string, readonly SpoolEntry[]>;
  private readonly open = new Map<string, Spool>();

  /** @param bridges all configured bridges, enabled or not; spools of any other are deleted */
  constructor(
    journal: SpoolJournal | null,
    clock: Clock,
    log: Log,
    restored: Restored['spools'],
    bridges: readonly Pick<NngBridgeOptions, 'type' | 'name'>[],
  ) {
    this.journal = journal;
    this.clock = clock;
    this.log = log;
    this.restored = new Map([...restored].filter(([name]) => name.startsWith('nng:')));
    const known = new Set(bridges.map(spoolName));
    for (const [name, entries] of this.restored) {
      const kept = known.has(name);
      log(kept ? 'info' : 'warn', 'NNG-SPOOL', { bridge: name.slice(4), frames: entries.length, kept });
      if (kept) continue;
      this.restored.delete(name);
      journal?.spoolDelete(name, Number.POSITIVE_INFINITY);
    }
  }

  /** A bridge's spool, shared by its successive workers. */
  of(bridge: Pick<NngBridgeOptions, 'type' | 'name'>): Spool {
    const name = spoolName(bridge);
    let spool = this.open.get(name);
    if (spool === undefined) {
      spool = new Spool(name, this.journal, this.clock, this.restored.get(name) ?? []);
      this.restored.delete(name);
      this.open.set(name, spool);
      if (spool.damaged > 0) this.log('error', 'NNG-SPOOL', { bridge: name.slice(4), damaged: spool.damaged });
    }
    return spool;
  }

  /** Drops the spool of a removed bridge. */
  forget(bridge: Pick<NngBridgeOptions, 'type' | 'name'>): void {
    this.of(bridge).clear();
    this.open.delete(spoolName(bridge));
  }
}
