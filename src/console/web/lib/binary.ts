// Payloads that are CBOR or MessagePack, in the notation of JSON. Loaded only when somebody asks for it. What is
// not of the format, or goes on behind its value, gives null. The text is written while the bytes are read, because
// both formats allow what JavaScript's values cannot hold, such as a key that occurs twice. O(n), without recursion.
import { layOutJson } from '../../../base/text/json-layout.ts';
import { VIEW_CHARACTERS } from './bytes.ts';
import { nextCbor } from './cbor.ts';
import { nextMessagePack } from './message-pack.ts';
import { type Container, END, type PackedItem, PackedReader } from './packed-reader.ts';

export type Packing = 'cbor' | 'msgpack';

/** Deeper values are left out. */
const DEEPEST = 100;

/** A container whose items are being read. */
interface Level {
  readonly container: Container;
  read: number;
}

export function unpacked(bytes: Uint8Array, packing: Packing): string | null {
  const reader = new PackedReader(bytes);
  try {
    const text = written(() => (packing === 'cbor' ? nextCbor : nextMessagePack)(reader));
    return reader.isAtEnd ? layOutJson(text, 2, VIEW_CHARACTERS) : null;
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

/** Reads one value. Throws RangeError if it is malformed. */
function written(next: () => PackedItem): string {
  const levels: Level[] = [];
  let text = '';
  const write = (piece: string): void => {
    if (levels.length <= DEEPEST && text.length <= VIEW_CHARACTERS) text += piece;
  };
  const close = (): void => {
    const { container } = levels.pop() as Level;
    write(levels.length === DEEPEST ? '' : container.closing);
  };
  do {
    const item = next();
    const level = levels.at(-1);
    const isKey = level?.container.closing === '}' && level.read % 2 === 0;
    if (item === END) {
      const mayEnd = level?.container.items === Number.POSITIVE_INFINITY && (isKey || level.container.closing === ']');
      if (!mayEnd) throw new RangeError('nothing can end here');
      close();
    } else {
      if (level !== undefined && level.read++ > 0) write(level.container.closing === '}' && !isKey ? ':' : ',');
      // Quoting a key that is itself a map would double its escapes at each level.
      if (typeof item === 'string') write(isKey && /^[^"{]/.test(item) ? `"${item}"` : item);
      else {
        write(levels.length === DEEPEST ? '…' : item.opening);
        levels.push({ container: item, read: 0 });
      }
    }
    for (let last = levels.at(-1); last && last.read === last.container.items; last = levels.at(-1)) close();
  } while (levels.length > 0);
  return text;
}
