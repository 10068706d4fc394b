// Payloads that are CBOR or MessagePack, in the notation of JSON. Loaded only when somebody asks for it. What is
// not of the format, or goes on behind its value, gives null. The text is written item by item, because
// both formats allow what JavaScript's values cannot hold, such as a key that occurs twice. O(n), without recursion.
import { layOutJson } from '../../../core/base/text/json-layout.ts';
import { VIEW_CHARACTERS } from './bytes.ts';
import { cborItems } from './cbor.ts';
import { messagePackItems } from './message-pack.ts';
import { type Container, END, type PackedItem } from './packed-item.ts';

export type Packing = 'cbor' | 'msgpack';

/** Deeper values are left out. */
const DEEPEST = 100;

/** A container whose items are being read. */
interface Level {
  readonly container: Container;
  read: number;
}

export function unpacked(bytes: Uint8Array, packing: Packing): string | null {
  try {
    return layOutJson(written(packing === 'cbor' ? cborItems(bytes) : messagePackItems(bytes)), 2, VIEW_CHARACTERS);
  } catch {
    return null;
  }
}

/** Throws unless the items make exactly one value. */
function written(items: Iterator<PackedItem, void>): string {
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
    const { done, value: item } = items.next();
    if (done) throw new RangeError('the payload ends early');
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
  if (!items.next().done) throw new RangeError('the payload goes on');
  return text;
}
