// Reads text from an archive file that may be damaged. SQLite's checks do not look at the content of a value, and
// libsql aborts the process on text that is not UTF-8, so text is selected as bytes and decoded here.
import { parseJson } from '../../core/base/text/json.ts';
import type { Value } from '../../core/store/sqlite/driver.ts';

/** SQL for the bytes of a column, whatever its type. */
export function bytesOf(column: string): string {
  return `CAST(${column} AS BLOB)`;
}

/** A damaged character becomes U+FFFD. */
export function textOf(bytes: Value): string {
  return bytes instanceof Uint8Array ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString() : '';
}

/** The text of a JSON object; an empty one if damage has made it something else. */
export function objectTextOf(bytes: Value): string {
  const text = textOf(bytes);
  return text.startsWith('{') && parseJson(text, false) !== undefined ? text : '{}';
}
