// The bytes of stored queues: blocks of entries, and bodies of messages that several queues share. The main thread
// encodes messages and envelopes (journal/encode.ts) and decodes pages; the writer thread assembles blocks
// (sqlite/queue-tables.ts). A block is written once and never changed: what has become of its entries is in its marks.
//
//   block    bodies   varint id of each body it refers to
//            entries  for each: varint distance from the previous sequence (the first: to the last), varint size
//            data     u32 CRC-32 of bodies, entries and the rest; then for each entry:
//                     varint 2 * milliseconds since the previous one + shared, phrase envelope, and
//                     shared: varint index in `bodies`, varint index in that body | else: phrase origin, message
//   body     u32 CRC-32 of the rest; then for each message: phrase origin, message
//   marks    for each entry: u8 state (3 = done), u16 packet id
//   phrase   varint 0 and a span, or varint n for the nth such span of its kind in this block or body
//   envelope u8 qos | retain << 2 | more << 3 | priority << 4; more: varint tag, short label, short reason,
//            varint count and a varint for each Subscription Identifier
//   origin   u8 kind, short clientId, short username, short bridge
//   message  u8 qos | retain << 2 | expires << 3 | properties << 4, short topic, [f64 expiresAt], [span properties],
//            span payload
//
// A span is a varint length and bytes; a short is a varint length + 1 (0 = null) and UTF-8. A RELATIVE time in
// a label (mqtt/arrival-time.ts) is stored less the entry's own.
import { shiftedLabel } from '../../mqtt/arrival-time.ts';
import { packProperties, unpackProperties } from '../../mqtt/codec/property.ts';
import { Message, type Origin } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Envelope, QueuedState, StoredMessage } from '../store.ts';
import { FrameReader, type FrameWriter, messageFlags, ORIGIN_KINDS } from './frame.ts';

export const CHECKSUM_BYTES = 4;
export const MARK_BYTES = 3;
/** The state of a mark beyond those of QueuedState. */
export const FINISHED = 3;
export const STATES: readonly QueuedState[] = ['queued', 'sent', 'received'];

const MORE = 8;
const EXPIRES = 8;
const PROPERTIES = 16;

export function writeEnvelope(out: FrameWriter, envelope: Envelope, queuedAt: number): void {
  const { tag, label, reason, subscriptionIdentifiers: identifiers } = envelope;
  const more = tag !== 0 || label !== null || reason !== null || identifiers !== null;
  out.u8(messageFlags(envelope.qos, envelope.retain) | (more ? MORE : 0) | (envelope.priority << 4));
  if (!more) return;
  out.varint(tag);
  out.short(shiftedLabel(label, -Math.floor(queuedAt)));
  out.short(reason);
  out.varint(identifiers === null ? 0 : identifiers.length);
  if (identifiers !== null) for (let i = 0; i < identifiers.length; i++) out.varint(identifiers[i]);
}

export function writeOrigin(out: FrameWriter, origin: Origin): void {
  out.u8(ORIGIN_KINDS.indexOf(origin.kind));
  out.short(origin.clientId);
  out.short(origin.username);
  out.short(origin.bridge);
}

export function writeMessage(out: FrameWriter, message: Message): void {
  const { expiresAt, properties } = message;
  const present = (expiresAt > 0 ? EXPIRES : 0) | (properties !== null ? PROPERTIES : 0);
  out.u8(messageFlags(message.qos, message.retain) | present);
  out.short(message.topic);
  if (expiresAt > 0) out.f64(expiresAt);
  if (properties !== null) out.span(packProperties(properties));
  out.span(message.payload);
}

function readEnvelope(from: FrameReader): Envelope {
  const flags = from.u8();
  const more = (flags & MORE) !== 0;
  const tag = more ? from.varint() : 0;
  const label = more ? from.short() : null;
  const reason = more ? from.short() : null;
  const identifiers = Array.from({ length: more ? from.varint() : 0 }, () => from.varint());
  const subscriptionIdentifiers = identifiers.length > 0 ? identifiers : null;
  const qos = (flags & 3) as Qos;
  return { qos, retain: (flags & 4) !== 0, priority: flags >> 4, tag, label, reason, subscriptionIdentifiers };
}

function readOrigin(from: FrameReader): Origin {
  const kind = ORIGIN_KINDS[from.u8()];
  return { kind, clientId: from.short() ?? '', username: from.short(), bridge: from.short() };
}

function readPhrase<T>(from: FrameReader, known: T[], read: (from: FrameReader) => T): T {
  const number = from.varint();
  if (number > 0) return known[number - 1];
  from.varint();
  const phrase = read(from);
  known.push(phrase);
  return phrase;
}

/** The payload is a view of `from`. */
function readMessage(from: FrameReader, origins: Origin[]): Message {
  const origin = readPhrase(from, origins, readOrigin);
  const flags = from.u8();
  const topic = from.short() ?? '';
  const expiresAt = flags & EXPIRES ? from.f64() : 0;
  const properties = flags & PROPERTIES ? unpackProperties(from.span()) : null;
  const [qos, retain, bytes] = [(flags & 3) as Qos, (flags & 4) !== 0, from.varint()];
  from.at += bytes;
  return new Message(topic, from.bytes, qos, retain, properties, expiresAt, origin, from.at - bytes, bytes);
}

function readerOf(bytes: Uint8Array, skip = 0): FrameReader {
  const reader = new FrameReader(bytes.buffer as ArrayBuffer, bytes.byteOffset + bytes.length);
  reader.at = bytes.byteOffset + skip;
  return reader;
}

/** The numbers in a column of varints. */
export function readVarints(bytes: Uint8Array | null): number[] {
  const numbers: number[] = [];
  if (bytes !== null) for (const from = readerOf(bytes); from.more; ) numbers.push(from.varint());
  return numbers;
}

export interface BlockIndex {
  readonly sequences: number[];
  readonly sizes: number[];
}

/** Decodes the `entries` of the block that ends with sequence `last`. */
export function readIndex(entries: Uint8Array, last: number): BlockIndex {
  const index: BlockIndex = { sequences: [], sizes: [] };
  let sequence = -1;
  for (const from = readerOf(entries); from.more; ) {
    sequence = index.sizes.length === 0 ? last - from.varint() : sequence + from.varint();
    index.sequences.push(sequence);
    index.sizes.push(from.varint());
  }
  return index;
}

/** A stored block whose checksums hold. */
export interface StoredBlock {
  readonly last: number;
  readonly queuedAt: number;
  readonly bodies: Uint8Array | null;
  readonly entries: Uint8Array;
  readonly data: Uint8Array;
  readonly marks: Uint8Array | null;
}

/** Consecutive blocks of one queue, as they travel from the writer thread. */
export interface BlockPage {
  readonly blocks: readonly StoredBlock[];
  readonly bodies: ReadonlyMap<number, Uint8Array>;
  /** Unfinished entries of the blocks that were left out as damaged: their number, size, and how many were sent. */
  readonly damaged: number;
  readonly damagedBytes: number;
  readonly damagedSent: number;
  /** The sequence to go on from, and whether the queue has no further block. */
  readonly next: number;
  readonly last: boolean;
}

/** Copies a page into one buffer, which can be transferred to the main thread. */
export function packPage(page: BlockPage): { packed: BlockPage; buffer: ArrayBuffer } {
  const parts = [
    ...page.blocks.flatMap((one) => [one.bodies, one.entries, one.data, one.marks]),
    ...page.bodies.values(),
  ];
  const memory = new Uint8Array(parts.reduce((sum, part) => sum + (part?.length ?? 0), 0));
  let at = 0;
  const moved = (part: Uint8Array): Uint8Array => {
    memory.set(part, at);
    return memory.subarray(at, (at += part.length));
  };
  const blocks = page.blocks.map(({ last, queuedAt, bodies, entries, data, marks }) => {
    return {
      last,
      queuedAt,
      bodies: bodies && moved(bodies),
      entries: moved(entries),
      data: moved(data),
      marks: marks && moved(marks),
    };
  });
  const bodies = new Map([...page.bodies].map(([id, body]) => [id, moved(body)]));
  return { packed: { ...page, blocks, bodies }, buffer: memory.buffer };
}

/** Queues that are read at the same time share the messages of this many recent bodies. */
const RECENT_BODIES = 64;

export class PageDecoder {
  /** Oldest first. The references are weak, so that nothing stays when its entries have gone. */
  private readonly recent = new Map<string, WeakRef<readonly Message[]>>();
  /** Keeps a body's list alive as long as its last message is. */
  private readonly lists = new WeakMap<Message, readonly Message[]>();

  /** The unfinished entries from sequence `from` on. Their payloads are views of the page. */
  decode(page: BlockPage, from: number): StoredMessage[] {
    const bodies = new Map<number, readonly Message[]>();
    for (const [id, bytes] of page.bodies) bodies.set(id, this.body(id, bytes));
    const found: StoredMessage[] = [];
    for (const block of page.blocks) decodeBlock(block, bodies, from, found);
    return found;
  }

  private body(id: number, bytes: Uint8Array): readonly Message[] {
    const reader = readerOf(bytes);
    // Ids are reused once a body is deleted.
    const name = `${id} ${reader.u32()}`;
    const known = this.recent.get(name)?.deref();
    if (known !== undefined) return known;
    const origins: Origin[] = [];
    const messages: Message[] = [];
    while (reader.more) messages.push(readMessage(reader, origins));
    this.lists.set(messages[messages.length - 1], messages);
    this.recent.set(name, new WeakRef(messages));
    for (const [oldest] of this.recent) {
      if (this.recent.size <= RECENT_BODIES) break;
      this.recent.delete(oldest);
    }
    return messages;
  }
}

function decodeBlock(
  block: StoredBlock,
  bodies: ReadonlyMap<number, readonly Message[]>,
  from: number,
  into: StoredMessage[],
): void {
  const { sequences, sizes } = readIndex(block.entries, block.last);
  const ids = readVarints(block.bodies);
  const { marks } = block;
  const reader = readerOf(block.data, CHECKSUM_BYTES);
  const envelopes: Envelope[] = [];
  const origins: Origin[] = [];
  let { queuedAt } = block;
  for (let i = 0; i < sequences.length; i++) {
    const head = reader.varint();
    queuedAt += Math.floor(head / 2);
    const envelope = readPhrase(reader, envelopes, readEnvelope);
    const message = head % 2 === 1 ? bodies.get(ids[reader.varint()])?.[reader.varint()] : readMessage(reader, origins);
    const state = marks === null ? 0 : marks[i * MARK_BYTES];
    if (sequences[i] < from || state === FINISHED || message === undefined) continue;
    into.push({
      sequence: sequences[i],
      message,
      qos: envelope.qos,
      retain: envelope.retain,
      priority: envelope.priority,
      tag: envelope.tag,
      label: shiftedLabel(envelope.label, queuedAt),
      subscriptionIdentifiers: envelope.subscriptionIdentifiers,
      reason: envelope.reason,
      size: sizes[i],
      queuedAt,
      state: STATES[state],
      packetId: marks === null ? 0 : marks[i * MARK_BYTES + 1] | (marks[i * MARK_BYTES + 2] << 8),
    });
  }
}
