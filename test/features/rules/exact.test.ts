// Values pass through rules unchanged: 64-bit integers, any field name, and Sparkplug's NaN.
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Compiler } from '../../../src/features/rules/compiler.ts';
import { Expressions } from '../../../src/features/rules/expression.ts';
import { Changes } from '../../../src/features/rules/pace.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { Transform } from '../../../src/features/rules/transform.ts';
import { RULE } from './support.ts';

/** A function that runs the rule on a payload. @param metrics what a decoder reads in place of the payload */
function ruleOf(options: Partial<RuleOptions>, metrics?: object) {
  const rule = new Compiler({ samples: () => metrics && [metrics] }).compile({ ...RULE, from: ['#'], ...options });
  if (!('sources' in rule)) throw new Error(JSON.stringify(rule));
  const transform = new Transform(rule, () => 0);
  const run = (payload: string): string => {
    const buffer = Buffer.from(payload);
    const input = { topic: 't', buffer, payloadStart: 0, payloadEnd: buffer.length, retain: false, properties: null };
    const outcome = transform.run(rule.sources[0], input, 0, 'c', null);
    if (outcome !== 'passed') return `${outcome} ${transform.error}`;
    return Buffer.from(transform.bytes.subarray(transform.start, transform.end)).toString();
  };
  return { run, transform };
}

it.each([
  ['payload.n + payload.d', '{"n":9007199254740993,"d":2}', '9007199254740995'],
  ['payload.n + payload.d', '{"n":9007199254740991,"d":2}', '9007199254740993'],
  ['payload.n + 1', '{"n":18446744073709551614}', '18446744073709551615'],
  ['payload.n + 2.0', '{"n":9007199254740993}', '9007199254740995'],
  ['payload.ms * 1000000', '{"ms":1790000000123}', '1790000000123000000'],
  ['payload.n % payload.d', '{"n":9007199254740993,"d":10}', '3'],
  ['payload.n / payload.d', '{"n":18014398509481986,"d":2}', '9007199254740993'],
  ['payload.l.map(x, x + payload.d)', '{"l":[9007199254740993],"d":2}', '[9007199254740995]'],
  ['round(payload.n + payload.d, 2)', '{"n":9007199254740993,"d":2}', '9007199254740995'],
  ['payload.n == 9007199254740993', '{"n":9007199254740992.0}', 'false'],
  ['payload.n / 2', '{"n":5}', '2.5'],
  ['payload.n + payload.d', '{"n":1,"d":0.5}', '1.5'],
  ['payload.a', '{"a":2,"constructor":{"x":1}}', '2'],
  ['payload', '{"a":2,"constructor":{"x":1}}', '{"a":2,"constructor":{"x":1}}'],
  ['payload.constructor.x', '{"a":2,"constructor":{"x":1}}', '1'],
  ['payload.a.b', '{"a":{"b":1,"constructor":null}}', '1'],
  ['payload.l.map(x, x.b)', '{"l":[{"b":1,"\\u0063onstructor":"Ferrari"}]}', '[1]'],
  ['has(payload.a) && "a" in payload && size(payload) == 2', '{"a":1,"constructor":1}', 'true'],
  ['{"constructor": payload.a, "prototype": 2}', '{"a":1}', '{"constructor":1,"prototype":2}'],
  ...['prototype', 'constructor', '__proto__'].map((state) => ['{payload.s: 1}', `{"s":"${state}"}`, `{"${state}":1}`]),
  ['{payload.n: "on"}[1]', '{"n":1}', '"on"'],
  ...['1.10', '2.0e3', '1E5', '0.10', '-0', '123456789012345678901234'].map((id) => ['string(payload)', id, `"${id}"`]),
  ['string(payload)', ' 1.10\r\n\0', '"1.10"'],
  ['string(payload)', '1.0', '"1"'],
  ['string(payload + 0)', '1.10', '"1.1"'],
  ['[2.5].map(payload, string(payload))', '1.10', '["2.5"]'],
  ['int(payload.v)', '{"v":"0"}', '0'],
  ...['Mon, 04 Jan 2027 10:00:00 GMT', 'January 4, 2027 10:00 UTC', '2027/01/04 11:00:00 +0100'].map((text) => [
    'timestamp(payload)',
    text,
    '"2027-01-04T10:00:00.000Z"',
  ]),
  ['payload == 65535 ? null : round(payload)', '65535', 'null'],
  ['payload != 65535 ? "on" : null', '1', '"on"'],
  ['(payload > 9 ? 5.5 : 7) / 2', '1', '3.5'],
  ['(payload > 9 ? 5.5 : 7u) / 2', '1', '3.5'],
  ['(payload > 9 ? 5 : 7) / 2', '1', '3'],
  ['(payload > 9 ? 5.5 : payload > 5 ? null : 7) / 2', '1', '3.5'],
])('%s of %s is %s', (expression, payload, value) => {
  expect(ruleOf({ set: [['v', expression]] }).run(payload)).toBe(`{"v":${value}}`);
});

it('sums and differences of any two 64-bit integers are exact if they fit', () => {
  const integer = fc.oneof(fc.bigInt(-(2n ** 62n), 2n ** 62n), fc.bigInt(-(2n ** 54n), 2n ** 54n), fc.bigInt(-9n, 9n));
  const { run } = ruleOf({ set: Object.entries({ s: 'payload.a + payload.b', d: 'payload.a - payload.b' }) });
  const exact = fc.property(integer, integer, (a, b) => run(`{"a":${a},"b":${b}}`) === `{"s":${a + b},"d":${a - b}}`);
  expect(fc.check(exact, { seed: 1, numRuns: 1000 }).counterexample).toBeNull();
});

it('a topic is filled from an object with a field named constructor', () => {
  const { run, transform } = ruleOf({ to: 'out/{json:id}', set: [['*', 'payload']] });
  expect([run('{"id":"k","constructor":1}'), transform.topic]).toEqual(['{"id":"k","constructor":1}', 'out/k']);
});

it('a metric that is NaN or infinite becomes null, and the others arrive', () => {
  const metrics = { a: Number.NaN, b: 2, c: [Number.POSITIVE_INFINITY], constructor: 1 };
  const set = Object.entries({ '*': 'payload', f: 'payload.a * 1.8' });
  expect(ruleOf({ set }, metrics).run('')).toBe('{"a":null,"b":2,"c":[null],"constructor":1,"f":null}');
});

it.each([
  [1, ['9007199254740992', '9007199254740993', '9007199254740993', '9007199254740992'], [true, true, false, true]],
  [2, ['18446744073709551613', '18446744073709551614', '18446744073709551615'], [true, false, true]],
  [1, ['9007199254740991', '9007199254740992'], [true, true]],
  [5e9, ['0', '4999999999', '5000000000'], [true, false, true]],
])('changed with by = %d passes %j as %j', (by, values, passed) => {
  const { run, transform } = ruleOf({ changed: 'payload.n' });
  const changes = new Changes(by);
  const differs = (value: string): boolean => {
    run(`{"n":${value}}`);
    const changed = transform.changedValue();
    return changed !== null && changes.differs('t', changed);
  };
  expect(values.map(differs)).toEqual(passed);
});

it.each([
  ...['int', 'uint'].map((to) => [`${to}(payload)`, '', 'the text is empty']),
  ...[
    '04.01.2027 10:00:00.123',
    '01/04/2027 10:00:00.123',
    '04-01-2027 10:00:00 +0100',
    '04.01.27 10:00:00.123 GMT',
  ].map((text) => ['timestamp(payload)', text, 'timestamp() takes ISO 8601']),
  ['(payload > 9 ? 5.5 : null) + 1.0', '1', 'no such overload'],
  ['payload > 9 ? 5.5 : 9007199254740993', '1', 'too large to stand beside a double'],
])('%s of "%s" fails', (expression, payload, error) => {
  expect(ruleOf({ set: [['v', expression]] }).run(payload)).toContain(error);
});

it.each(['payload > 9 ? 5.5 : "six"', 'payload > 9 ? null : (payload > 5 ? 1 : "one")'])('%s is refused', (value) => {
  expect(() => ruleOf({ value })).toThrow(/branches/);
});

it.each([
  ['payload > 9 ? 5.5 : 6', 'double'],
  ['(payload > 9 ? 5.5 : 6) * 2.0', 'double'],
  ['payload > 9 ? null : 6', 'int'],
  ['payload > 9 ? "on" : null', 'string'],
  ['payload > 9 ? payload : null', 'dyn'],
])('a column learns that %s has the type %s', (source, type) => {
  expect(new Expressions().compile(source)).toMatchObject({ type });
});

it('an int that has become a double is no text', () => {
  expect(() => ruleOf({ value: '(payload > 9 ? 5.5 : 6) + "a"' })).toThrow(/no such overload/);
});

it.each(['Mon, 04 Jan 27 10:00:00 GMT', '04Jan2027 10:00:00 GMT'])('timestamp() reads %s', (text) => {
  expect(ruleOf({ value: 'millis(timestamp(payload))' }).run(text)).toBe(`${Date.UTC(2027, 0, 4, 10)}`);
});

it.each([
  ['now.getHours(5)', '.getHours(int)'],
  ['now.getDayOfYear(1, 2)', '.getDayOfYear(int, int)'],
  ['qos.matches("a")', '.matches(string)'],
])('the error for %s names the function as it is written', (source, name) => {
  expect(new Expressions().compile(source)).toContain(name);
});
