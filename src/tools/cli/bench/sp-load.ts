// The load generator's SP publisher (pub0 or pair0) and subscriber (sub0 or pair0). The publisher sends prebuilt blocks
// of `prefix + payload` frames; the subscriber counts frames by length and accepts any that end in the payload. Both
// dial.

import { ProtocolError } from '../../../core/base/errors.ts';
import {
  encodeGreeting,
  GREETING_BYTES,
  GreetingReader,
  IPC_HEADER_BYTES,
  readLength,
  TCP_HEADER_BYTES,
  writeFrameHeader,
} from '../../../core/sp/wire.ts';
import { Block, topicDigits } from './block.ts';
import { LoadClient, LoadPublisher } from './client.ts';
import {
  BLOCK_BYTES,
  blockCount,
  type LoadEvents,
  type SpTarget,
  type Subscriber,
  type WorkloadOptions,
} from './load.ts';
import { type LatencyHistogram, Meter } from './meter.ts';
import { makePayload, nowUs } from './payload.ts';

/** Protocol numbers on the wire (sp.ts). */
const PUB0 = 0x20;
const SUB0 = 0x21;
const PAIR0 = 0x10;
const READ_BYTES = 262_144;

/** Checks the peer's greeting at `start`. False while it is incomplete; throws ProtocolError for a wrong one. */
function isGreeting(buffer: Buffer, start: number, end: number, peer: number): boolean {
  if (end - start < GREETING_BYTES) return false;
  const result = new GreetingReader(peer).push(buffer.subarray(start, start + GREETING_BYTES), 0);
  if (result !== 'ok') throw new ProtocolError(0x82, `SP greeting: ${result}`);
  return true;
}

/** The prefix of frame `n`, with {topic} replaced by a fixed-width topic number. */
function prefixOf({ framePrefix, topics }: WorkloadOptions, n: number): string {
  const width = String(Math.max(0, topics - 1)).length;
  return framePrefix.replaceAll('{topic}', String(n % topics).padStart(width, '0'));
}

export class SpPublisher extends LoadPublisher {
  /** The protocol that the peer must announce; null once it has. */
  private awaited: number | null;

  constructor(options: WorkloadOptions, target: SpTarget, index: number, events: LoadEvents) {
    super('SP publisher', events, target.address, BLOCK_BYTES, encodeGreeting(options.pair ? PAIR0 : PUB0));
    this.awaited = options.pair ? PAIR0 : SUB0;
    const payload = makePayload(options.size, index);
    const frame = (n: number): Buffer => {
      const body = Buffer.concat([Buffer.from(prefixOf(options, n)), payload]);
      const header = Buffer.alloc(target.ipc ? IPC_HEADER_BYTES : TCP_HEADER_BYTES);
      writeFrameHeader(header, 0, body.length, target.ipc);
      return Buffer.concat([header, body]);
    };
    const { length } = frame(0);
    this.blockCount = blockCount(length, options.window, options.rate);
    const digits = topicDigits(options.topics, 0, frame);
    const frames = new Array<Buffer>(this.blockCount).fill(frame(0));
    for (let b = 0; b < 8; b++) this.addUnacknowledged(new Block(frames, length - options.size, digits));
  }

  consume(buffer: Buffer, start: number, end: number): number {
    if (this.awaited !== null && !isGreeting(buffer, start, end, this.awaited)) return start;
    this.awaited = null;
    this.becomeReady();
    // The load is one-way: discard any input.
    return end;
  }
}

export class SpSubscriber extends LoadClient implements Subscriber {
  readonly meter: Meter;
  /** The protocol that the peer must announce; null once it has. */
  private awaited: number | null;
  private readonly headerBytes: number;
  private readonly size: number;
  private readonly checkAll: boolean;
  /** Bytes of each frame with its header, known from the first one. */
  private stride = 0;

  constructor(options: WorkloadOptions, target: SpTarget, latency: LatencyHistogram, events: LoadEvents) {
    super('SP subscriber', events, target.address, READ_BYTES, encodeGreeting(options.pair ? PAIR0 : SUB0));
    this.awaited = options.pair ? PAIR0 : PUB0;
    this.headerBytes = target.ipc ? IPC_HEADER_BYTES : TCP_HEADER_BYTES;
    this.size = options.size;
    this.checkAll = options.checkAll;
    this.meter = new Meter(options.publishers, latency, options.checkAll);
  }

  /** SP has no sessions. */
  forget(): Promise<void> {
    return Promise.resolve();
  }

  consume(buffer: Buffer, start: number, end: number): number {
    if (this.awaited === null) return this.frames(buffer, start, end);
    if (!isGreeting(buffer, start, end, this.awaited)) return start;
    this.awaited = null;
    this.becomeReady();
    return this.frames(buffer, start + GREETING_BYTES, end);
  }

  private frames(buffer: Buffer, start: number, end: number): number {
    const { meter, size, headerBytes } = this;
    const timeUs = nowUs();
    const before = meter.received;
    let at = start;
    while (end - at >= headerBytes) {
      const bytes = readLength(buffer, at + headerBytes - 8) + headerBytes;
      if (bytes > size + 66_000 || bytes < size + headerBytes)
        throw new ProtocolError(0x82, `a frame of ${bytes} bytes is not ours`);
      if (end - at < bytes) break;
      const count = bytes === this.stride && !this.checkAll ? Math.floor((end - at) / bytes) : 1;
      this.stride = bytes;
      const last = at + (count - 1) * bytes;
      const fits =
        meter.look(buffer, at + bytes - size, timeUs) &&
        (count === 1 || meter.look(buffer, last + bytes - size, timeUs));
      if (!fits) throw new ProtocolError(0x82, 'a frame from outside this benchmark');
      meter.received += count;
      at = last + bytes;
    }
    if (meter.received !== before) this.events.progress();
    return at;
  }
}
