// The notation of a tag, the fixed bytes at the start of an SP frame: UTF-8 text, or "0x" and hexadecimal bytes. It has
// no backslash, so it is written alike in HOCON, TOML, JSON and a form. Pure; also runs in the browser.

/** Tags have a few bytes; the bound keeps the comparison of many rules cheap. */
const MAX_TAG_BYTES = 255;
const HEX_MARK = /^0x/i;
const HEX_BYTES = /^0x(?:[0-9a-f]{2} ?)+$/i;

/** The bytes of a tag that tagProblem() accepts. */
export function tagBytes(tag: string): Uint8Array {
  if (!HEX_BYTES.test(tag)) return new TextEncoder().encode(tag);
  return Uint8Array.from(tag.slice(2).match(/[0-9a-f]{2}/gi) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** Writes bytes as a tag, in hexadecimal. */
export function hexTag(bytes: Iterable<number>): string {
  return `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

/** Why `tag` is not valid; null if it is. */
export function tagProblem(tag: string): string | null {
  if (HEX_MARK.test(tag) && !HEX_BYTES.test(tag))
    return 'after 0x, write two hexadecimal digits for each byte, as in "0x01ff"';
  return tagBytes(tag).length > MAX_TAG_BYTES ? `a tag can have at most ${MAX_TAG_BYTES} bytes` : null;
}

/** A warning for text that looks like an attempt to write single bytes; null for any other tag. */
export function tagDoubt(tag: string): string | null {
  const unescaped = tag.replace(/\\x([0-9a-f]{2})/gi, (_, pair) => String.fromCharCode(Number.parseInt(pair, 16)));
  const codes = Array.from(unescaped, (character) => character.charCodeAt(0));
  if (codes.some((code) => code > 0xff)) return null;
  const [meant, actual] = [hexTag(codes), hexTag(new TextEncoder().encode(tag))];
  return meant === actual ? null : `as UTF-8 text, this is "${actual}"; for single bytes, write "${meant}"`;
}
