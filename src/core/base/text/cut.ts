// Cuts text to a length without splitting a character. Runs in browsers too.

/** At most the first `most` UTF-16 code units: one less if the last would be the first half of a surrogate pair. */
export function cutText(text: string, most: number): string {
  if (text.length <= most) return text;
  return text.slice(0, (text.codePointAt(most - 1) ?? 0) > 0xffff ? most - 1 : most);
}

/** The start of longer UTF-8, without its last character if that is incomplete. Other bytes may lose up to three. */
export function wholeCharacters<Bytes extends Uint8Array>(start: Bytes): Bytes {
  for (let have = 1; have <= Math.min(3, start.length); have++) {
    const byte = start[start.length - have];
    if (byte >> 6 === 0b10) continue;
    // The first byte of a character begins with as many ones as the character has bytes.
    const needed = byte > 0xf4 ? 0 : Math.clz32(~(byte << 24));
    return have < needed ? (start.subarray(0, start.length - have) as Bytes) : start;
  }
  return start;
}
