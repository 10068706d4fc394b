// Reads protobuf messages field by field with the protobufjs reader. Used by payload.ts and value.ts. Unlike generated
// decoders, which build whatever a payload describes, it charges every field to a budget first. Source:
// https://protobuf.dev/programming-guides/encoding/.
import protobuf from 'protobufjs/minimal.js';

export const VARINT = 0;
const FIXED64 = 1;
export const BYTES = 2;
const FIXED32 = 5;
/** Wire types of int, long, float, double, boolean and string: the field order in every Sparkplug value. */
const SCALARS = [VARINT, VARINT, FIXED32, FIXED64, VARINT, BYTES];

/** A bigint only beyond 2^53. */
export type Integer = number | bigint;
export type Scalar = Integer | boolean | string;

/** Fields and array elements that may still be decoded. */
export class DecodeBudget {
  private left: number;

  constructor(count: number) {
    this.left = count;
  }

  /** Throws when the budget is exceeded. */
  spend(count: number): void {
    this.left -= count;
    if (this.left < 0) throw new Error('too many fields');
  }
}

export function narrow(value: bigint): Integer {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

export function tag(field: number, wireType: number): number {
  return (field << 3) | wireType;
}

/** Every method throws for malformed input. */
export class ProtobufFields {
  readonly reader: protobuf.Reader;
  /** The current field's tag. */
  tag = 0;
  private readonly budget: DecodeBudget;

  constructor(bytes: Uint8Array, budget: DecodeBudget) {
    this.reader = protobuf.Reader.create(bytes);
    this.budget = budget;
  }

  get more(): boolean {
    return this.reader.pos < this.reader.len;
  }

  /** False at the end of the message. */
  next(): boolean {
    if (!this.more) return false;
    this.budget.spend(1);
    this.tag = this.reader.tag();
    return true;
  }

  is(field: number, wireType: number): boolean {
    return this.tag === tag(field, wireType);
  }

  skip(): void {
    this.reader.skipType(this.tag & 7, 0, this.tag >>> 3);
  }

  /** Reads the field as a nested message; `read` must consume all of it. */
  inside<T>(read: (fields: ProtobufFields) => T): T {
    const { reader } = this;
    const outer = reader.len;
    const end = reader.uint32() + reader.pos;
    if (end > outer) throw new Error('a field is longer than its message');
    reader.len = end;
    const value = read(this);
    reader.len = outer;
    return value;
  }

  /** Unsigned, 64 bits. */
  integer(): Integer {
    const { low, high } = this.reader.uint64();
    if (high >>> 21 === 0) return high * 2 ** 32 + (low >>> 0);
    return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
  }

  /** Reads the field if it is one of the six scalars numbered from `first`; otherwise skips it and returns null. */
  scalar(first: number): Scalar | null {
    const { reader } = this;
    const index = (this.tag >>> 3) - first;
    if (index < 0 || SCALARS[index] !== (this.tag & 7)) {
      this.skip();
      return null;
    }
    if (index < 2) return index === 0 ? reader.uint32() : this.integer();
    if (index < 4) return index === 2 ? reader.float() : reader.double();
    return index === 4 ? reader.bool() : reader.string();
  }

  /** Reads the scalar in a wrapper message; null if it has none. */
  wrapped(first: number): Scalar | null {
    return this.inside(() => {
      let value: Scalar | null = null;
      while (this.next()) value = this.scalar(first) ?? value;
      return value;
    });
  }
}
