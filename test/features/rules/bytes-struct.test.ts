// unpack(), bits() and signedBits() on drawn frames, against Python's struct and its integers.
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { Expressions, type Scope } from '../../../src/features/rules/expression.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { PYTHON } from '../../harness/samples.ts';

/** struct has no integers of 3, 5, 6 or 7 bytes. numpy gives the shortest decimal of a float of 32 bits. */
const JUDGE = `
import decimal, json, math, numpy, struct, sys
CODES = dict(u8='B', i8='b', u16='H', i16='h', u32='I', i32='i', u64='Q', i64='q', f32='f', f64='d')
for frame, at, kind, order, first, count in json.load(sys.stdin):
    frame, size = bytes.fromhex(frame), int(kind[1:]) // 8
    if at + size > len(frame):
        print('short')
        continue
    if order in ('badc', 'cdab'):
        words = [frame[i:i + 2] for i in range(at, at + size, 2)]
        frame, at = b''.join([word[::-1] for word in words] if order == 'badc' else words[::-1]), 0
    if kind in CODES:
        [n] = struct.unpack_from(('<' if order == 'le' else '>') + CODES[kind], frame, at)
    else:
        n = int.from_bytes(frame[at:at + size], 'little' if order == 'le' else 'big', signed=kind[0] == 'i')
    if kind == 'f32' and not n.is_integer():
        shortest = decimal.Decimal(numpy.format_float_scientific(numpy.float32(n), unique=True))
        # Of two that are equally near, numpy takes the even one, and JavaScript the one away from zero.
        away = decimal.Decimal(n).quantize(shortest, decimal.ROUND_HALF_UP)
        n = float(away if numpy.float32(away) == n else shortest)
    if kind[0] == 'f':
        print(struct.pack('>d', n).hex() if math.isfinite(n) else 'null')
        continue
    cut = (n >> first) % 2 ** count
    print(n, cut, cut - 2 ** count if cut >> (count - 1) else cut)
`;
const KINDS = [...[8, 16, 24, 32, 40, 48, 56, 64].flatMap((bits) => [`u${bits}`, `i${bits}`]), 'f32', 'f64'];

test.skipIf(PYTHON === undefined)('numbers from bytes agree with Python (needs pynng, numpy and paho-mqtt)', () => {
  const random = new Random(Number(process.env.SEED ?? 1));
  const cases = Array.from({ length: rounds(5000, 200_000) }, () => {
    const frame = random.bytes(random.below(16)).map((byte) => random.pick([byte, byte, byte, 0, 0x7f, 0x80, 0xff]));
    const [kind, first] = [random.pick(KINDS), random.below(random.pick([8, 64]))];
    const order = kind.length === 2 ? '' : random.pick(['le', 'be', ...(/32|64/.test(kind) ? ['badc', 'cdab'] : [])]);
    return [Buffer.from(frame).toString('hex'), random.below(5), kind, order, first, 1 + random.below(64 - first)];
  });
  const n = 'unpack(fromHex(payload[0]), payload[1], payload[2] + payload[3])';
  const cuts = ['bits', 'signedBits'].map((name) => `${name}(${n}, payload[4], payload[5])`);
  const expression = new Expressions().compile(`payload[2].startsWith('f') ? dyn(${n}) : dyn([${n}, ${cuts}])`);
  if (typeof expression === 'string') throw new Error(expression);
  const ours = cases.map((payload) => {
    try {
      const value = expression.evaluate({ payload } as Scope);
      if (typeof value !== 'number') return Array.isArray(value) ? value.join(' ') : String(value);
      return Buffer.from(Float64Array.of(value).buffer).reverse().toString('hex');
    } catch (error) {
      return String(error).includes('there is no') ? 'short' : String(error);
    }
  });
  const judged = spawnSync(String(PYTHON), ['-c', JUDGE], { input: JSON.stringify(cases), maxBuffer: 1 << 26 });
  expect(ours).toEqual(judged.stdout.toString().trimEnd().split('\n'));
});
