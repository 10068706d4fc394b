// What the load generator's MQTT and SP clients share: a connection that becomes ready, and a ring of blocks to send.
import type { DialTarget } from '../../../core/transport/transport.ts';
import type { Block } from './block.ts';
import type { LoadEvents } from './load.ts';
import { Wire, type WireUser } from './wire.ts';

export abstract class LoadClient implements WireUser {
  protected becomeReady: () => void = () => {};
  /** Resolves when it may send, or has subscribed. */
  readonly ready = new Promise<void>((resolve) => {
    this.becomeReady = resolve;
  });
  protected readonly wire: Wire;
  protected readonly events: LoadEvents;
  private readonly name: string;

  constructor(name: string, events: LoadEvents, target: DialTarget, bufferBytes: number, greeting: Uint8Array) {
    this.name = name;
    this.events = events;
    this.wire = new Wire(target, bufferBytes, this, greeting);
  }

  abstract consume(buffer: Buffer, start: number, end: number): number;

  lost(why: string): void {
    this.events.failed(`${this.name}: ${why}`);
  }

  close(): void {
    this.wire.close();
  }
}

export abstract class LoadPublisher extends LoadClient {
  /** Messages per block. */
  blockCount = 1;
  sent = 0;
  /** Acknowledged by the broker; QoS 0 and SP: written. */
  acknowledged = 0;
  protected readonly blocks: Block[] = [];
  /** For each block that is free again once it is written. */
  private readonly written: (() => void)[] = [];
  private next = 0;

  /** Whether a block is free. */
  free(): boolean {
    return this.blocks[this.next].pending === 0;
  }

  /** Sends `count` messages (1 to blockCount), stamped with `timeUs`. */
  send(count: number, timeUs: number): void {
    const block = this.blocks[this.next];
    block.pending = count;
    const bytes = block.fill(count, timeUs, this.sent);
    this.sent += count;
    this.wire.write(bytes, this.written[this.next]);
    this.next = (this.next + 1) % this.blocks.length;
  }

  /** Adds a block whose messages nobody acknowledges. */
  protected addUnacknowledged(block: Block): void {
    this.blocks.push(block);
    this.written.push(() => {
      this.acknowledged += block.pending;
      block.pending = 0;
      this.events.progress();
    });
  }
}
