// The payload of a batch: many messages, compressed, in one ordinary message. docs/reference/batch-format.md is its
// specification. Nothing is inflated beyond the size that the header declares.
//
//   batch   "TB", u8 version, u8 chained | several << 1, number size of the records, the records as one zlib stream
//   record  u8 qos | retain << 2 | identified << 3 | timed << 4 | properties << 5
//           identified: 8 bytes stream, number serial; otherwise it follows the previous record in its stream
//           timed: signed number, milliseconds since the previous time in this batch, or since 1970
//           properties: number size, the properties as in MQTT 5.0
//           number payload size, number topic size, topic, payload
import { promisify } from 'node:util';
import { deflate, deflateSync, inflate, inflateSync } from 'node:zlib';
import { errorText, ProtocolError } from '../../base/errors.ts';
import type { Qos } from '../packet.ts';
import type { Properties } from '../property.ts';
import { MALFORMED_PACKET } from '../reason.ts';
import { packProperties, unpackProperties } from './property.ts';
import { FieldReader } from './reader.ts';
import { isText } from './text.ts';

export const MOST_BATCH_MESSAGES = 4096;
/** An empty message on this topic says that the hub's next refusal is due to its disk. */
export const AWAY_TOPIC = '$tidegate/away';
/**
 * A box asks for that notice with this packet id on the first batch of a connection. A broker in between would pass a
 * flag on, and some clouds close the connection on a subscription.
 */
export const NOTICE_PACKET_ID = 65_535;
const STREAM_BYTES = 8;
/** Decoded properties take many times their size. */
const MOST_PROPERTY_BYTES = 1024 * 1024;
/** Up to this size, zlib is done sooner than a hand-over to its thread would be. */
const INLINE_BYTES = 16 * 1024;

const MAGIC = 'TB';
const VERSION = 1;
const FLAGS_AT = 3;
const CHAINED = 1;
const SEVERAL = 2;
const QOS = 3;
const RETAIN = 4;
const IDENTIFIED = 8;
const TIMED = 16;
const PROPERTIES = 32;
const RESERVED = 0xc0;
/** Numbers have at most 49 bits, so that sums of them stay exact. */
const NUMBER_BYTES = 7;
/** The end of the year 9999. */
const LAST_MS = 253_402_300_799_999;

export interface BatchedMessage {
  /** With `serial`, identifies the message for ever. Hexadecimal. */
  readonly stream: string;
  /** Counts from 1 in its stream. */
  readonly serial: number;
  /** Wall-clock milliseconds when the sender took it; null = unknown. */
  readonly timeMs: number | null;
  /** Decodes as "" if it is not valid text. Like the properties, it has yet to be checked. */
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties: Properties | null;
}

// ---- encoding

/** The largest size of records whose batch fits into `batchBytes` even if they cannot be compressed. */
export function recordRoom(batchBytes: number): number {
  return Math.floor((batchBytes - 32) * 0.999);
}

export class BatchEncoder {
  /** The size of the records so far. */
  bytes = 0;
  private count = 0;
  private readonly pieces: Uint8Array[] = [];
  private last: BatchedMessage | null = null;
  private timeMs = 0;

  /** Returns false if the batch has no room for the message. The first one is always taken. */
  add(message: BatchedMessage, mostBytes: number): boolean {
    const pieces = this.recordOf(message);
    const bytes = pieces.reduce((sum, piece) => sum + piece.length, this.bytes);
    if (this.count === MOST_BATCH_MESSAGES || (this.count > 0 && bytes > mostBytes)) return false;
    this.pieces.push(...pieces);
    this.bytes = bytes;
    this.count++;
    this.last = message;
    this.timeMs = message.timeMs ?? this.timeMs;
    return true;
  }

  /** The payload of the batch. A large one is compressed off the event loop. */
  finish(): Buffer | Promise<Buffer> {
    const records = Buffer.concat(this.pieces.splice(0));
    const header = Buffer.from([
      ...Buffer.from(MAGIC),
      VERSION,
      this.count > 1 ? SEVERAL : 0,
      ...numberBytes(records.length),
    ]);
    if (records.length <= INLINE_BYTES) return Buffer.concat([header, deflateSync(records)]);
    return promisify(deflate)(records).then((body) => Buffer.concat([header, body]));
  }

  private recordOf({ stream, serial, timeMs, topic, payload, qos, retain, properties }: BatchedMessage): Uint8Array[] {
    const head = [qos | (retain ? RETAIN : 0)];
    if (stream !== this.last?.stream || serial !== this.last.serial + 1) {
      head[0] |= IDENTIFIED;
      head.push(...Buffer.from(stream, 'hex'), ...numberBytes(serial));
    }
    if (timeMs !== null) {
      const laterMs = timeMs - this.timeMs;
      head[0] |= TIMED;
      head.push(...numberBytes(laterMs < 0 ? -2 * laterMs - 1 : 2 * laterMs));
    }
    const name = Buffer.from(topic);
    const sizes = [...numberBytes(payload.length), ...numberBytes(name.length)];
    if (properties === null) return [Buffer.from([...head, ...sizes]), name, payload];
    const packed = packProperties(properties);
    head[0] |= PROPERTIES;
    return [Buffer.from([...head, ...numberBytes(packed.length)]), packed, Buffer.from(sizes), name, payload];
  }
}

/** Marks a batch that is sent before the previous one is answered. */
export function chain(batch: Buffer): void {
  batch[FLAGS_AT] |= CHAINED;
}

function numberBytes(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...numberBytes(Math.floor(value / 128))];
}

// ---- decoding

/** The messages of a batch, or why it cannot be read. Their payloads are views of one buffer. */
export type DecodedBatch = readonly BatchedMessage[] | string;

/**
 * Decodes a batch whose records take at most `mostBytes`. Never throws or rejects.
 * @param schedule runs the work for a large batch, which is inflated off the event loop; absent = all is done at once
 */
export function decodeBatch(batch: Buffer, mostBytes: number): DecodedBatch;
export function decodeBatch(batch: Buffer, mostBytes: number, schedule: Schedule): DecodedBatch | Promise<DecodedBatch>;
export function decodeBatch(
  batch: Buffer,
  mostBytes: number,
  schedule?: Schedule,
): DecodedBatch | Promise<DecodedBatch> {
  if (!isBatch(batch)) return 'it is not a batch';
  try {
    const reader = new FieldReader(batch, MAGIC.length, batch.length);
    const version = reader.byte('the version');
    if (version !== VERSION) return `its format has the unknown version ${version}`;
    if (reader.byte('the header') > (CHAINED | SEVERAL)) throw malformed('its header has unknown flags');
    const bytes = readNumber(reader);
    if (bytes > mostBytes) return `it unpacks to ${bytes} bytes, and the limit is ${mostBytes}`;
    if (bytes === 0) return 'it is empty';
    const body = batch.subarray(reader.at);
    // One piece of output saves a copy, and a trip to the thread for every 16 KB.
    const options = { maxOutputLength: bytes, chunkSize: bytes + 64 };
    if (schedule === undefined || bytes <= INLINE_BYTES) return readRecords(inflateSync(body, options), bytes);
    return schedule(async () => readRecords(await promisify(inflate)(body, options), bytes)).catch(damage);
  } catch (error) {
    return damage(error);
  }
}

type Schedule = (work: () => Promise<DecodedBatch>) => Promise<DecodedBatch>;

/** Whether a payload begins like a batch. */
export function isBatch(payload: Uint8Array): boolean {
  return String.fromCharCode(...payload.subarray(0, MAGIC.length)) === MAGIC;
}

export function isChained(batch: Uint8Array): boolean {
  return (batch[FLAGS_AT] & CHAINED) !== 0;
}

/** Whether a refusal of the batch may hold back good messages, whose place the chained batches must not take. */
export function hasSeveral(batch: Uint8Array): boolean {
  return (batch[FLAGS_AT] & SEVERAL) !== 0;
}

function damage(error: unknown): string {
  return `it is damaged: ${errorText(error)}`;
}

function readRecords(records: Buffer, declaredBytes: number): DecodedBatch {
  if (records.length !== declaredBytes) throw malformed('its size is not the declared one');
  const reader = new FieldReader(records, 0, records.length);
  const messages: BatchedMessage[] = [];
  let [stream, serial, timeMs, propertyBytes] = ['', 0, 0, 0];
  while (reader.left > 0) {
    if (messages.length === MOST_BATCH_MESSAGES) return `it has more than ${MOST_BATCH_MESSAGES} messages`;
    const flags = reader.byte('a record');
    if ((flags & RESERVED) !== 0 || (flags & QOS) === QOS) throw malformed('a record has unknown flags');
    if (flags & IDENTIFIED) stream = readBytes(reader, STREAM_BYTES).toString('hex');
    serial = flags & IDENTIFIED ? readNumber(reader) : serial + 1;
    if (stream === '' || serial === 0) throw malformed('a record has no serial number');
    const signed = flags & TIMED ? readNumber(reader) : 0;
    timeMs += signed % 2 === 0 ? signed / 2 : -(signed + 1) / 2;
    if (timeMs < 0 || timeMs > LAST_MS) throw malformed('a time is out of range');
    const packed = flags & PROPERTIES ? readBytes(reader, readNumber(reader)) : null;
    propertyBytes += packed?.length ?? 0;
    if (propertyBytes > MOST_PROPERTY_BYTES) return `it has more than ${MOST_PROPERTY_BYTES} bytes of properties`;
    const properties = packed === null ? null : unpackProperties(packed);
    if (packed !== null && properties === null) throw malformed('a record has unreadable properties');
    const payloadBytes = readNumber(reader);
    const name = readBytes(reader, readNumber(reader));
    messages.push({
      stream,
      serial,
      timeMs: flags & TIMED ? timeMs : null,
      topic: isText(name, 0, name.length) ? name.toString() : '',
      payload: readBytes(reader, payloadBytes),
      qos: (flags & QOS) as Qos,
      retain: (flags & RETAIN) !== 0,
      properties,
    });
  }
  return messages;
}

function readNumber(reader: FieldReader): number {
  let value = 0;
  for (let i = 0; i < NUMBER_BYTES; i++) {
    const byte = reader.byte('a number');
    value += (byte & 127) * 128 ** i;
    if (byte < 128) return value;
  }
  throw malformed('a number is too long');
}

function readBytes(reader: FieldReader, bytes: number): Buffer {
  if (bytes > reader.left) throw malformed('a record is cut off');
  reader.at += bytes;
  return reader.buffer.subarray(reader.at - bytes, reader.at);
}

function malformed(text: string): ProtocolError {
  return new ProtocolError(MALFORMED_PACKET, text);
}
