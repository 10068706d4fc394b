// Payloads and frames as bytes: base64, hex, text, JSON. Pure.
import { layOutJson } from '../../../core/base/text/json-layout.ts';

/** The most that any view shows of a payload. */
export const VIEW_CHARACTERS = 200_000;

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function toBase64(bytes: Uint8Array): string {
  let raw = '';
  // In chunks: the number of call arguments is limited.
  for (let i = 0; i < bytes.length; i += 4096) raw += String.fromCharCode(...bytes.subarray(i, i + 4096));
  return btoa(raw);
}

export function encodeText(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** The bytes as text, null when they are not UTF-8. */
export function asText(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Parses hex such as `01 ff`, `01:ff` or `0x01, 0xff`; null if invalid. */
export function fromHex(text: string): Uint8Array | null {
  const groups = text.split(/[:,]|\b0x/i).map((group) => group.replace(/\s+/g, ''));
  const digits = groups.join('');
  // Otherwise 0x1 0x2 would be the one byte 0x12.
  if (groups.some((group) => group.length % 2 !== 0) || !/^[0-9a-f]*$/i.test(digits)) return null;
  const bytes = new Uint8Array(digits.length / 2);
  for (let i = 0; i < bytes.length; i++) bytes[i] = Number.parseInt(digits.slice(i * 2, i * 2 + 2), 16);
  return bytes;
}

export function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, '0');
}

/** The byte's character if printable, otherwise a dot. */
export function visible(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '·';
}

/** Each line has the offset, sixteen bytes and their characters. */
export function hexDump(bytes: Uint8Array, limit = 4096): string {
  const lines: string[] = [];
  const end = Math.min(bytes.length, limit);
  for (let at = 0; at < end; at += 16) {
    const row = [...bytes.subarray(at, Math.min(at + 16, end))];
    const hex = row.map(hexByte);
    const left = hex.slice(0, 8).join(' ').padEnd(23);
    const right = hex.slice(8).join(' ').padEnd(23);
    lines.push(`${at.toString(16).padStart(6, '0')}  ${left}  ${right}  ${row.map(visible).join('')}`);
  }
  if (bytes.length > end) lines.push(`… ${bytes.length - end}`);
  return lines.join('\n');
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Indented JSON, which ends soon after VIEW_CHARACTERS; null if the text is not JSON. */
export function prettyJson(text: string): string | null {
  return isJson(text) ? layOutJson(text, 2, VIEW_CHARACTERS) : null;
}
