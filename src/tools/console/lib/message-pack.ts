// The items of a MessagePack payload, for binary.ts.
import { Decoder, type DecoderOptions, decodeTimestampToTimeSpec, EXT_TIMESTAMP, ExtData } from '@msgpack/msgpack';
import { listOf, mapOf, type PackedItem, scalarText } from './packed-item.ts';

const TIMESTAMP_SIZES = [4, 8, 12];
const SECOND_NS = 1e9;
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

const OPTIONS: DecoderOptions = {
  useBigInt64: true,
  extensionCodec: { tryToEncode: () => null, decode: (data, type) => new ExtData(type, data) },
  // In quotes, because the library refuses the key __proto__.
  keyDecoder: {
    canBeCached: () => true,
    decode: (bytes, at, length) => JSON.stringify(UTF8.decode(bytes.subarray(at, at + length))),
  },
};

/** The library's decoder with a method that its types hide. The test of the views' heap fails if that one goes. */
const OpenDecoder = Decoder as unknown as new (
  options: DecoderOptions,
) => { decode(bytes: Uint8Array): unknown; pushArrayState(length: number): void };

/**
 * The library allocates each list at its announced length, so 60 KB of nested lists would take 10 GB. Its option
 * maxArrayLength limits only each list by itself. But all lists together cannot have more items than there are bytes.
 */
class BoundedDecoder extends OpenDecoder {
  private itemsLeft = 0;

  override decode(bytes: Uint8Array): unknown {
    this.itemsLeft = bytes.length;
    return super.decode(bytes);
  }

  override pushArrayState(length: number): void {
    this.itemsLeft -= length;
    if (this.itemsLeft < 0) throw new RangeError('the payload ends early');
    super.pushArrayState(length);
  }
}

/** Throws if the payload is malformed. */
export function* messagePackItems(bytes: Uint8Array): Generator<PackedItem> {
  // A map gets the indexes of its keys in this list, so that they keep their type, order and repeats.
  const keys: unknown[] = [];
  const mapKeyConverter = (key: unknown): number => keys.push(typeof key === 'string' ? JSON.parse(key) : key) - 1;
  const pending = [new BoundedDecoder({ ...OPTIONS, mapKeyConverter }).decode(bytes)];
  while (pending.length > 0) {
    const value = pending.pop();
    if (value instanceof ExtData) yield extensionText(value.type, value.data as Uint8Array);
    else if (typeof value !== 'object' || value === null || value instanceof Uint8Array) yield scalarText(value);
    else if (Array.isArray(value)) {
      yield listOf(value.length);
      for (const item of value.reverse()) pending.push(item);
    } else {
      const entries = Object.entries(value);
      yield mapOf(entries.length);
      for (const [index, member] of entries.reverse()) pending.push(member, keys[Number(index)]);
    }
  }
}

function extensionText(type: number, data: Uint8Array): string {
  const time = type === EXT_TIMESTAMP && TIMESTAMP_SIZES.includes(data.length) ? timestampText(data) : null;
  return time === null ? `{"type":${type},"data":${scalarText(data)}}` : `"${time}"`;
}

/** A Date would lose the nanoseconds. null if there are more of them than a second has. */
function timestampText(data: Uint8Array): string | null {
  const { sec, nsec } = decodeTimestampToTimeSpec(data);
  if (nsec >= SECOND_NS) return null;
  const iso: string | null = new Date(sec * 1000).toJSON();
  const fraction = String(nsec).padStart(9, '0');
  return iso === null ? `${sec}.${fraction}` : iso.replace('.000Z', `.${fraction}Z`);
}
