// Formats bytes and times for responses. Pure.
import { wholeCharacters } from '../../../core/base/text/cut.ts';

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** The bytes as text, or null when they are not valid UTF-8. */
export function asText(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes);
  } catch {
    return null;
  }
}

type PayloadFields<Name extends string> = Partial<Record<Name, string>> & Record<`${Name}_base64`, string>;

/**
 * A payload in an answer: as text under `name` where it is UTF-8, and always in base64 under `<name>_base64`.
 * @param isCut they are only its first bytes, and may end within a character
 */
export function payloadFields<Name extends string>(bytes: Uint8Array, name: Name, isCut = false): PayloadFields<Name> {
  const base64 = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
  const text = asText(isCut ? wholeCharacters(bytes) : bytes);
  const fields = text === null ? { [`${name}_base64`]: base64 } : { [name]: text, [`${name}_base64`]: base64 };
  return fields as PayloadFields<Name>;
}

/** The size of a payload and up to `most` bytes of it; `cut` if there are more. */
export function payloadStart(payload: Uint8Array, most: number) {
  const cut = payload.length > most;
  return { bytes: payload.length, ...(cut && { cut }), ...payloadFields(payload.subarray(0, most), 'payload', cut) };
}

/** "3 Hours, 2 minutes, 1 seconds", in NanoMQ's wording. */
export function uptimeText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  return `${Math.floor(seconds / 3600)} Hours, ${Math.floor(seconds / 60) % 60} minutes, ${seconds % 60} seconds`;
}

/** "YYYY-MM-DD HH:MM:SS" in local time. */
export function dateText(ms: number): string {
  const d = new Date(ms);
  const two = (n: number): string => String(n).padStart(2, '0');
  const day = `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())}`;
  return `${day} ${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`;
}
