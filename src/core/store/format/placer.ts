// Distributes the messages of a frame over blocks and bodies: a message with one receiver goes into that queue's block,
// one with several into a body that their blocks refer to.
import { type BlockBuilder, BodyBuilder, type FramedEntry, type FramedMessage } from './block-builder.ts';
import type { FrameReader } from './frame.ts';

export interface PlacerUser {
  /** The open block of the entry's queue, with room for it. */
  blockFor(entry: FramedEntry): BlockBuilder;
  newBodyId(): number;
}

function newFramedEntry(): FramedEntry {
  return { slot: 0, sequence: 0, state: 0, packetId: 0, queuedAt: 0, size: 0, envelope: { start: 0, end: 0 } };
}

export class Placer {
  /** The bodies made since clear(). */
  bodies: BodyBuilder[] = [];
  private readonly user: PlacerUser;
  private frame: Buffer = Buffer.alloc(0);
  private readonly message: FramedMessage = { origin: { start: 0, end: 0 }, record: { start: 0, end: 0 } };
  /** The entries of `message`: the first `uses` of these reusable objects. */
  private readonly entries: FramedEntry[] = [];
  private uses = 0;
  /** The open body of each set of receivers, and that of the latest set. */
  private readonly openBodies = new Map<string, BodyBuilder>();
  private receivers: number[] = [];
  private receiversName = '';

  constructor(user: PlacerUser) {
    this.user = user;
  }

  /** Reads a MESSAGE event. */
  nextMessage(reader: FrameReader): void {
    this.place();
    this.frame = reader.bytes;
    reader.piece(this.message.origin);
    reader.piece(this.message.record);
  }

  /** Reads a QUEUED event. It is placed only if keep() follows. */
  nextEntry(reader: FrameReader, slot: number): FramedEntry {
    const entry = (this.entries[this.uses] ??= newFramedEntry());
    entry.slot = slot;
    entry.sequence = reader.f64();
    entry.state = reader.u8();
    entry.packetId = reader.u32();
    entry.queuedAt = reader.f64();
    entry.size = reader.u32();
    reader.piece(entry.envelope);
    return entry;
  }

  keep(): void {
    this.uses++;
  }

  /** Puts the entries of the message in hand into their queues' blocks. */
  place(): void {
    const { uses, entries, frame, message, user } = this;
    this.uses = 0;
    if (uses === 1) user.blockFor(entries[0]).add(frame, entries[0], message);
    if (uses <= 1) return;
    const body = this.bodyFor(uses);
    const position = body.add(frame, message);
    for (let i = 0; i < uses; i++) user.blockFor(entries[i]).refer(frame, entries[i], body, position);
  }

  clear(): void {
    this.uses = 0;
    this.bodies = [];
    this.openBodies.clear();
    this.frame = Buffer.alloc(0);
  }

  private bodyFor(uses: number): BodyBuilder {
    const { entries } = this;
    let same = uses === this.receivers.length;
    for (let i = 0; same && i < uses; i++) same = entries[i].slot === this.receivers[i];
    if (!same) {
      this.receivers = entries.slice(0, uses).map((entry) => entry.slot);
      this.receiversName = this.receivers.join();
    }
    const open = this.openBodies.get(this.receiversName);
    if (open?.fits(this.message)) return open;
    const body = new BodyBuilder(this.user.newBodyId());
    this.bodies.push(body);
    this.openBodies.set(this.receiversName, body);
    return body;
  }
}
