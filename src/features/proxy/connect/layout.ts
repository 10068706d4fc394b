// Field offsets of a CONNECT, so rewrite.ts can change three fields and keep all other bytes. Called once per client,
// when the packet is complete. codec/ validates it first, so the walk needs no checks. Source: MQTT 5.0 section 3.1,
// 3.1.1 section 3.1, 3.1 section 3.1.
//
//   fixed header | name, level, flags, keep alive, 5.0: properties | client id | will | user name | password
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { isText } from '../../../core/mqtt/codec/text.ts';
import type { ConnectPacket } from '../../../core/mqtt/packet.ts';
import { skipVarint, varintAt } from '../../../core/mqtt/varint.ts';

/** Offsets into `bytes`. A field's start is its content, after the two-byte length; -1 if the field is absent. */
export interface ConnectLayout {
  readonly bytes: Buffer;
  readonly packet: ConnectPacket;
  /** null = absent, or not valid text (3.1 allows that). */
  readonly username: string | null;
  readonly bodyStart: number;
  readonly flagsAt: number;
  readonly idStart: number;
  readonly idEnd: number;
  /** End of the will, including its properties and lengths; equals idEnd if there is none. */
  readonly willEnd: number;
  readonly usernameStart: number;
  readonly usernameEnd: number;
  readonly passwordStart: number;
  readonly passwordEnd: number;
  readonly end: number;
}

export const USERNAME_FLAG = 0x80;
export const PASSWORD_FLAG = 0x40;
const WILL_FLAG = 0x04;

/** `bytes` must start with the complete packet; anything after it is ignored. Throws ConnectError. */
export function readLayout(bytes: Buffer, maxBytes: number): ConnectLayout {
  const frame = newFrame();
  readFrame(bytes, 0, bytes.length, frame, maxBytes);
  const packet = decodeConnect(bytes, frame);
  const { bodyStart, end } = frame;
  const flagsAt = bodyStart + 2 + bytes.readUInt16BE(bodyStart) + 1;
  const flags = bytes[flagsAt];
  let at = flagsAt + 3;
  if (packet.version === 5) at = skipProperties(bytes, at);
  const idStart = at + 2;
  const idEnd = skipField(bytes, at);
  at = idEnd;
  if ((flags & WILL_FLAG) !== 0) {
    if (packet.version === 5) at = skipProperties(bytes, at);
    at = skipField(bytes, skipField(bytes, at));
  }
  const willEnd = at;
  let usernameStart = -1;
  let usernameEnd = -1;
  // In 3.1 a field may be missing although its flag is set.
  if ((flags & USERNAME_FLAG) !== 0 && at < end) {
    usernameStart = at + 2;
    at = usernameEnd = skipField(bytes, at);
  }
  let passwordStart = -1;
  let passwordEnd = -1;
  if ((flags & PASSWORD_FLAG) !== 0 && at < end) {
    passwordStart = at + 2;
    passwordEnd = skipField(bytes, at);
  }
  const username = usernameStart >= 0 && isText(bytes, usernameStart, usernameEnd) ? packet.username : null;
  return {
    bytes,
    packet,
    username,
    bodyStart,
    flagsAt,
    idStart,
    idEnd,
    willEnd,
    usernameStart,
    usernameEnd,
    passwordStart,
    passwordEnd,
    end,
  };
}

function skipField(bytes: Buffer, at: number): number {
  return at + 2 + bytes.readUInt16BE(at);
}

function skipProperties(bytes: Buffer, at: number): number {
  return skipVarint(bytes, at) + varintAt(bytes, at);
}
