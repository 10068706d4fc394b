// Truncates untrusted text that is only stored or displayed. The result never references the long original string. In
// tables and buffers, 64 KB names then cost no more than short ones.
import { createHash } from 'node:crypto';
import { cutText } from './cut.ts';

/** Longest text used as a key without hashing. */
const KEY_CHARACTERS = 64;

/**
 * Returns an independent copy. In V8, a slice of 13 characters or more keeps its whole parent string alive, so use this
 * for slices that outlive their parent. O(n).
 */
export function ownText(text: string): string {
  return text.length < 13 ? text : Buffer.from(text).toString();
}

/** The text, or its first `most` characters and its length. */
export function brief(text: string, most: number): string {
  return text.length <= most ? text : `${ownText(cutText(text, most))}... (${text.length} characters)`;
}

/**
 * Returns a key of bounded length: long text is hashed. Names never contain U+0000, so a hash cannot collide with a
 * short key.
 */
export function boundedKey(text: string, most = KEY_CHARACTERS): string {
  return text.length <= most ? text : `\0${createHash('sha256').update(text).digest('base64')}`;
}
