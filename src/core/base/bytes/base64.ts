// Base64 decoding that refuses what Buffer.from() would silently skip.

/** Strict base64 (RFC 4648 section 4, padding needed); null when it is anything else. */
export function strictBase64(text: string): Buffer | null {
  if (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(text)) return null;
  return Buffer.from(text, 'base64');
}
