// Converts a Sparkplug metric's wire value according to its data type. Pure. Signed integers are encoded as unsigned,
// arrays as little-endian bytes. Source: Sparkplug 3.0.0 sections 6.4.11 to 6.4.17.
//
//   DataSet  2 columns, 3 types, 4 rows (1 elements (1-6 scalar))
import type { Shown } from './sparkplug.ts';
import { BYTES, type DecodeBudget, narrow, ProtobufFields, type Scalar, VARINT } from './wire.ts';

export type WireValue = Scalar | Uint8Array | null;
export type MetricValue = WireValue | MetricValue[] | { readonly columns: string[]; readonly rows: MetricValue[][] };

/** Indexed by type number. */
const TYPE_NAMES = `Unknown Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean String DateTime Text
  UUID DataSet Bytes File Template PropertySet PropertySetList Int8Array Int16Array Int32Array Int64Array UInt8Array
  UInt16Array UInt32Array UInt64Array FloatArray DoubleArray BooleanArray StringArray DateTimeArray`.split(/\s+/);
export const BOOLEAN = 11;

const SIGNED_BITS: Readonly<Record<string, number>> = { Int8: 8, Int16: 16, Int32: 32, Int64: 64, DateTime: 64 };

/** Element size and reader per array type. */
const ARRAYS: Readonly<Record<string, readonly [number, (bytes: Buffer, at: number) => Scalar]>> = {
  Int8Array: [1, (bytes, at) => bytes.readInt8(at)],
  Int16Array: [2, (bytes, at) => bytes.readInt16LE(at)],
  Int32Array: [4, (bytes, at) => bytes.readInt32LE(at)],
  Int64Array: [8, (bytes, at) => narrow(bytes.readBigInt64LE(at))],
  UInt8Array: [1, (bytes, at) => bytes.readUInt8(at)],
  UInt16Array: [2, (bytes, at) => bytes.readUInt16LE(at)],
  UInt32Array: [4, (bytes, at) => bytes.readUInt32LE(at)],
  UInt64Array: [8, (bytes, at) => narrow(bytes.readBigUInt64LE(at))],
  FloatArray: [4, (bytes, at) => shortFloat(bytes.readFloatLE(at))],
  DoubleArray: [8, (bytes, at) => bytes.readDoubleLE(at)],
  DateTimeArray: [8, (bytes, at) => narrow(bytes.readBigInt64LE(at))],
};

export function typeName(type: number): string {
  return TYPE_NAMES[type] ?? TYPE_NAMES[0];
}

/** 21.3 instead of 21.299999237060547: a short decimal that is the same 32-bit float. */
function shortFloat(value: number): number {
  if (Number.isInteger(value)) return value;
  for (let digits = 7; digits <= 9; digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
  return value;
}

export function scalarOf(raw: Scalar | null, type: number): Scalar | null {
  if (typeof raw !== 'number' && typeof raw !== 'bigint') return raw;
  const name = typeName(type);
  if (name === 'Float') return shortFloat(Number(raw));
  const bits = SIGNED_BITS[name];
  if (bits === undefined || raw < 2 ** (bits - 1) || !Number.isInteger(Number(raw))) return raw;
  return narrow(BigInt.asIntN(bits, BigInt(raw)));
}

function readRow(fields: ProtobufFields): (Scalar | null)[] {
  const row: (Scalar | null)[] = [];
  while (fields.next()) {
    if (fields.is(1, BYTES)) row.push(fields.wrapped(1));
    else fields.skip();
  }
  return row;
}

function readDataSet(bytes: Buffer, budget: DecodeBudget): MetricValue {
  const fields = new ProtobufFields(bytes, budget);
  const columns: string[] = [];
  const types: number[] = [];
  const rows: (Scalar | null)[][] = [];
  const readPacked = (): void => {
    for (; fields.more; budget.spend(1)) types.push(fields.reader.uint32());
  };
  while (fields.next()) {
    if (fields.is(2, BYTES)) columns.push(fields.reader.string());
    else if (fields.is(3, VARINT)) types.push(fields.reader.uint32());
    else if (fields.is(3, BYTES)) fields.inside(readPacked);
    else if (fields.is(4, BYTES)) rows.push(fields.inside(readRow));
    else fields.skip();
  }
  return { columns, rows: rows.map((row) => row.map((raw, i) => scalarOf(raw, types[i]))) };
}

/** A four-byte count, then packed bits, most significant first. */
function readBooleans(bytes: Buffer, budget: DecodeBudget): boolean[] {
  const length = bytes.readUInt32LE(0);
  budget.spend(length);
  if (length > (bytes.length - 4) * 8) throw new Error('an array ends early');
  return Array.from({ length }, (_, i) => (bytes[4 + (i >> 3)] & (0x80 >> (i & 7))) !== 0);
}

/** NUL-terminated strings. */
function readStrings(bytes: Buffer, budget: DecodeBudget): string[] {
  const strings: string[] = [];
  for (let at = 0; at < bytes.length; budget.spend(1)) {
    const end = bytes.indexOf(0, at);
    if (end < 0) throw new Error('an array ends early');
    strings.push(bytes.toString('utf8', at, end));
    at = end + 1;
  }
  return strings;
}

/** Throws for an array or data set that is malformed or has more elements than the budget. Bytes are copied. */
export function typedValue(raw: WireValue, type: number, budget: DecodeBudget): MetricValue {
  if (!(raw instanceof Uint8Array)) return scalarOf(raw, type);
  const name = typeName(type);
  const bytes = Buffer.from(raw.buffer, raw.byteOffset, raw.length);
  if (name === 'DataSet') return readDataSet(bytes, budget);
  if (name === 'BooleanArray') return readBooleans(bytes, budget);
  if (name === 'StringArray') return readStrings(bytes, budget);
  if (ARRAYS[name] === undefined) return new Uint8Array(raw);
  const [size, read] = ARRAYS[name];
  if (bytes.length % size !== 0) throw new Error('an array ends early');
  budget.spend(bytes.length / size);
  return Array.from({ length: bytes.length / size }, (_, i) => read(bytes, i * size));
}

export function shown(value: MetricValue): Shown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  return Array.isArray(value) ? value.map(shown) : { columns: value.columns, rows: value.rows.map(shown) };
}
