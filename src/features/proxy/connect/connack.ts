// Inspects a server's CONNACK for the result and Server Keep Alive. Can insert an Assigned Client Identifier. Called by
// session.ts for the server's first bytes only. An invalid or oversized response is forwarded unchanged. Source: MQTT
// 5.0 sections 3.2 and 3.15 (AUTH packets may come first), 3.2.2.3.7 (Assigned Client Identifier), 3.2.2.3.14 (Server
// Keep Alive).
import { ProtocolError } from '../../../core/base/errors.ts';
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnack } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import type { Version } from '../../../core/mqtt/packet.ts';
import { AUTH, CONNACK } from '../../../core/mqtt/packet-type.ts';
import { skipVarint, varintAt, varintBytes, writeVarint } from '../../../core/mqtt/varint.ts';

/** More than any server's properties need. A larger CONNACK is not inspected. */
const MAX_BYTES = 64 * 1024;
const ASSIGNED_CLIENT_IDENTIFIER = 0x12;

export interface ConnackSeen {
  /** null: the response was not a valid CONNACK. */
  readonly reasonCode: number | null;
  /** Seconds. */
  readonly serverKeepAlive: number | null;
  /** All bytes so far, with the identifier inserted. */
  readonly bytes: Buffer;
  /** `bytes` are AUTH packets that the client must answer first: CONNACK is still to come. */
  readonly pending?: true;
}

export class ConnackWatch {
  private readonly version: Version;
  /** The id assigned to a client that sent none; null if it sent one. */
  private readonly assigned: string | null;
  private held: Buffer | null = null;

  constructor(version: Version, assigned: string | null) {
    this.version = version;
    this.assigned = assigned;
  }

  /** Consumes a chunk, which must not be modified afterwards. Returns null if more bytes are needed. */
  push(chunk: Buffer): ConnackSeen | null {
    const bytes = this.held === null ? chunk : Buffer.concat([this.held, chunk]);
    this.held = null;
    const seen = this.look(bytes);
    if (seen === null) this.held = bytes;
    else if (seen.pending && seen.bytes.length < bytes.length) this.held = bytes.subarray(seen.bytes.length);
    return seen;
  }

  /** Returns the buffered bytes, for when the server closes mid-packet. */
  rest(): Buffer | null {
    const { held } = this;
    this.held = null;
    return held;
  }

  private look(bytes: Buffer): ConnackSeen | null {
    const frame = newFrame();
    const none = { reasonCode: null, serverKeepAlive: null, bytes };
    try {
      for (let at = 0; ; at = frame.end) {
        if (readFrame(bytes, at, bytes.length, frame, MAX_BYTES) === 0) {
          if (bytes.length > at && !possible(bytes[at] >> 4)) return none;
          return at === 0 ? null : { ...none, bytes: bytes.subarray(0, at), pending: true };
        }
        if (frame.type === CONNACK && (frame.flags === 0 || this.version === 3)) break;
        if (this.version !== 5 || frame.type !== AUTH) return none;
      }
      const { reasonCode, properties } = decodeConnack(bytes, frame, this.version);
      const { assigned } = this;
      const put =
        assigned !== null &&
        this.version === 5 &&
        reasonCode === 0 &&
        properties?.assignedClientIdentifier === undefined;
      return {
        reasonCode,
        serverKeepAlive: properties?.serverKeepAlive ?? null,
        bytes: put ? withIdentifier(bytes, frame.packetStart, frame.bodyStart, frame.end, assigned) : bytes,
      };
    } catch (error) {
      if (error instanceof ProtocolError) return none;
      throw error;
    }
  }
}

function possible(type: number): boolean {
  return type === CONNACK || type === AUTH;
}

/** Returns a copy with the Assigned Client Identifier inserted as the first property. */
function withIdentifier(bytes: Buffer, start: number, bodyStart: number, end: number, clientId: string): Buffer {
  const text = Buffer.from(clientId);
  const propertiesAt = skipVarint(bytes, bodyStart + 2);
  const newLength = varintAt(bytes, bodyStart + 2) + 3 + text.length;
  const remaining = 2 + varintBytes(newLength) + newLength;
  const packet = Buffer.allocUnsafe(1 + varintBytes(remaining) + remaining);
  packet[0] = bytes[start];
  let at = writeVarint(packet, 1, remaining);
  at += bytes.copy(packet, at, bodyStart, bodyStart + 2);
  at = writeVarint(packet, at, newLength);
  packet[at] = ASSIGNED_CLIENT_IDENTIFIER;
  at = packet.writeUInt16BE(text.length, at + 1);
  packet.set(text, at);
  bytes.copy(packet, at + text.length, propertiesAt, end);
  return Buffer.concat([bytes.subarray(0, start), packet, bytes.subarray(end)]);
}
