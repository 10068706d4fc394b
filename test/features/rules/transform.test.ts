// Runs src/features/rules/transform.ts on test/vectors/rules.json and checks exact results and invalid rules.
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { Properties } from '../../../src/core/mqtt/property.ts';
import { type CompiledRule, Compiler } from '../../../src/features/rules/compiler.ts';
import { readSql } from '../../../src/features/rules/keys/rule-sql.ts';
import type { RuleOptions } from '../../../src/features/rules/rules.ts';
import { Transform } from '../../../src/features/rules/transform.ts';
import { tryRule } from '../../../src/features/rules/trial.ts';
import { benchLimit } from '../../harness/timing.ts';
import { RULE } from './support.ts';

const NOW_MS = Date.UTC(2026, 0, 2, 3, 4, 5, 678);

interface Vector {
  readonly name: string;
  readonly rule: Partial<Omit<RuleOptions, 'set'>> & { readonly set?: Record<string, string>; readonly sql?: string };
  readonly from?: string;
  readonly topic: string;
  readonly payload: string | null;
  readonly base64?: string;
  /** Opening text, nesting depth, closing text. */
  readonly repeat?: [string, number, string];
  /** Prefix, filler, repeat count, suffix. */
  readonly fill?: [string, string, number, string];
  readonly properties?: Properties;
  readonly expect: { payload?: string; base64?: string; topic?: string; outcome?: string; error?: string };
}
const text = readFileSync(new URL('../../vectors/rules.json', import.meta.url), 'utf8');
const vectors = JSON.parse(text) as Vector[];
const compiler = new Compiler();

function payloadOf({ payload, base64, repeat, fill }: Vector): Buffer {
  if (base64 !== undefined) return Buffer.from(base64, 'base64');
  if (repeat !== undefined) return Buffer.from(repeat[0].repeat(repeat[1]) + repeat[2].repeat(repeat[1]));
  if (fill !== undefined) return Buffer.from(fill[0] + fill[1].repeat(fill[2]) + fill[3]);
  return Buffer.from(payload ?? '');
}
/** An object's fields in source order, which an object with __proto__ would not preserve. */
function compiled({ rule, from }: Pick<Vector, 'rule' | 'from'>): CompiledRule {
  const { set = {}, sql, ...rest } = rule;
  const read = sql === undefined ? {} : readSql(sql);
  if (typeof read === 'string') throw new Error(read);
  const lenient = sql !== undefined;
  const options = { ...RULE, lenient, ...rest, set: Object.entries(set), ...read, from: [from ?? '#'] };
  const result = compiler.compile(options);
  if (!('sources' in result)) throw new Error(JSON.stringify(result));
  return result;
}

describe('rule vectors', () => {
  test.each(vectors.map((vector) => [vector.name, vector] as const))('%s', (_name, vector) => {
    const rule = compiled(vector);
    const transform = new Transform(rule, () => NOW_MS);
    const buffer = Buffer.concat([Buffer.from('head'), payloadOf(vector), Buffer.from('tail')]);
    const input = {
      topic: vector.topic,
      buffer,
      payloadStart: 4,
      payloadEnd: buffer.length - 4,
      retain: false,
      properties: vector.properties ?? null,
    };
    const before = performance.now();
    const outcome = transform.run(rule.sources[0], input, 1, 'dev-1', 'ann');
    // No message may take long to process.
    benchLimit(performance.now() - before, 500);
    const { payload, base64, topic, outcome: wanted = 'passed', error } = vector.expect;
    expect([outcome, error === undefined ? '' : transform.error]).toEqual([wanted, error ?? '']);
    if (wanted !== 'passed') return;
    const made = Buffer.from(transform.bytes.subarray(transform.start, transform.end));
    expect(transform.topic).toBe(topic);
    expect(base64 === undefined ? made.toString() : made.toString('base64')).toBe(base64 ?? payload);
  });
  test('there are at least sixty', () => expect(vectors.length).toBeGreaterThanOrEqual(60));
  test('no vector pollutes Object.prototype', () => expect(Object.keys(Object.prototype)).toEqual([]));
});

describe('invalid rules', () => {
  test.each([
    [{ where: 'payload.' }, 'where: Expected IDENTIFIER, got EOF'],
    [{ where: 'unknown > 1' }, 'where: Unknown variable: unknown'],
    [{ where: 'process.exit(1)' }, 'where: Unknown variable: process'],
    [{ where: 'payload.constructor("return 1")()' }, "where: Unexpected character: '('"],
    [{ where: 'topic + 1 == ""' }, 'where: no such overload: string + int'],
    [{ where: 'payload.s.matches(payload.p)' }, 'where: matches() takes one literal pattern'],
    [
      { where: 'payload.s.matches("(a)\\\\1")' },
      expect.stringContaining('where: this pattern could take unbounded time'),
    ],
    [{ where: 'cel.bind(a, payload + payload, a == a)' }, 'where: cel.bind is not supported'],
    [{ where: 'x'.repeat(5000) }, 'where: longer than 4096 characters'],
    [{ where: `${'('.repeat(60)}true${')'.repeat(60)}` }, 'where: Exceeded maxDepth (48)'],
    [{ set: [['a', '{"__proto__": payload}']] }, 'set.a: __proto__ is not allowed as a key of an object literal'],
    [{ changed: '1 +' }, 'changed: Unexpected token: EOF'],
    [{ from: [] }, 'from: names no topic filter'],
    [{ from: ['a/#/b'] }, 'from: "a/#/b" is not a topic filter'],
    [{ from: ['$share/g/a'] }, 'from: "$share/g/a" is not a topic filter'],
    [{ to: 'a/+' }, 'to: "a/+" is not a topic name'],
    [{ to: '' }, 'to: is required, unless the rule has to_table, to_nng or to_webhook'],
    [{ fallbackTopic: '#' }, 'fallback_topic: "#" is not a topic name'],
  ] as [Partial<RuleOptions>, unknown][])('%j', (options, problem) => {
    const result = compiler.compile({ ...RULE, ...options });
    expect('sources' in result ? [] : result.map(({ key, text: why }) => `${key}: ${why}`)).toEqual([problem]);
  });
});

describe('a loop over a large message', () => {
  const a = Array.from({ length: 3000 }, (_, i) => i);
  const byName = Object.fromEntries(a.map((i) => [`k${i}`, i]));
  const buffer = Buffer.from(
    JSON.stringify({ a, few: [1, 2], byName, deep: { a, limit: 5 }, text: 'x'.repeat(50_000) }),
  );
  function errorOf(expression: string): string {
    const rule = compiled({ rule: { set: { result: expression } } });
    const transform = new Transform(rule, () => NOW_MS);
    const input = { topic: 't', buffer, payloadStart: 0, payloadEnd: buffer.length, retain: false, properties: null };
    transform.run(rule.sources[0], input, 0, '', null);
    return transform.error;
  }

  test.each([
    'payload.a.exists(x, x in payload.deep.a)',
    'payload.a.exists(x, x in payload.deep["" + "a"])',
    'payload.a.filter(x, true).exists(x, x in payload.?a.orValue([]))',
    'payload.a.exists(x, payload.text.contains(string(x)))',
    'payload.a.exists(x, size(payload.text) > x)',
    'payload.a.exists(x, json(payload) != "")',
    'size(payload.a.map(x, payload.deep))',
  ])('is refused when every step reads a large value: %s', (expression) => {
    expect(errorOf(expression)).toContain('too large');
  });
  test.each([
    'payload.a.filter(x, x > payload.deep.limit)',
    'payload.a.filter(x, x in payload.few)',
    'payload.few.all(x, x in payload.a)',
    '[1.0, 2.0].all(x, x in payload.a)',
    'payload.a.map(x, x / size(payload.a) + payload.a.size())',
    'payload.byName.all(k, payload.byName[k] >= 0)',
  ])('runs when its steps are few or cheap: %s', (expression) => {
    expect(errorOf(expression)).toBe('');
  });
});

describe('errors within loops', () => {
  const run = (where: string, wrong: number, maxValues = 20_000): string => {
    const rule = compiled({ rule: { where, maxValues } });
    const buffer = Buffer.from(`[${'"text",'.repeat(wrong)}5]`);
    const input = { topic: 't', buffer, payloadStart: 0, payloadEnd: buffer.length, retain: false, properties: null };
    return new Transform(rule, () => NOW_MS).run(rule.sources[0], input, 0, '', null);
  };

  test.each(['payload.exists(x, x > 3)', '!payload.all(x, x < 3)', 'payload.filter(x, x > 3 || true).size() > 0'])(
    'are ignored by %s up to a bound, which max_values raises',
    (where) => {
      expect([run(where, 1000), run(where, 1001), run(where, 1001, 40_000)]).toEqual(['passed', 'error', 'passed']);
    },
  );
});

describe('expressions for rows', () => {
  const fieldOf = (source: string, payload: unknown): unknown => {
    const rule = compiled({ rule: { set: { v: source, size: 'size(rawPayload)' } } });
    const transform = new Transform(rule, () => NOW_MS);
    const buffer = Buffer.from(JSON.stringify(payload));
    const input = {
      topic: 'a/k1',
      buffer,
      payloadStart: 0,
      payloadEnd: buffer.length,
      retain: false,
      properties: null,
    };
    if (transform.run(rule.sources[0], input, 0, '', null) !== 'passed') return transform.error;
    return JSON.parse(Buffer.from(transform.bytes.subarray(transform.start, transform.end)).toString()).v;
  };

  test.each([
    ['2026-08-24T07:17:52', new Date(2026, 7, 24, 7, 17, 52).toISOString()],
    ['2026-08-24T07:17:52.775023242+00:00', '2026-08-24T07:17:52.775Z'],
    ['2026-08-24 09:17+02', '2026-08-24T07:17:00.000Z'],
    ['Mon, 24 Aug 2026 07:17:52 GMT', '2026-08-24T07:17:52.000Z'],
    [1_700_000_000.5, '2023-11-14T22:13:20.500Z'],
    [1_700_000_000_123, '2023-11-14T22:13:20.123Z'],
    ['1700000000', '2023-11-14T22:13:20.000Z'],
    ['04.01.2027', expect.stringContaining('ISO 8601')],
    [null, expect.stringContaining('ISO 8601')],
  ])('timestamp() reads %s', (time, expected) => {
    expect(fieldOf('timestamp(payload.t)', { t: time })).toEqual(expected);
  });

  test('timestamp() counts an int in seconds, unless it is too large for that', () => {
    expect([-1, 253_402_300_799, 1_700_000_000_123].map((n) => fieldOf(`timestamp(${n})`, 0))).toEqual([
      '1969-12-31T23:59:59.000Z',
      '9999-12-31T23:59:59.000Z',
      '2023-11-14T22:13:20.123Z',
    ]);
  });

  test('braces in a text are no placeholder', () => {
    const problems = compiler.compile({ ...RULE, where: "topic.matches('k[0-9]{3}') && paylod.t > 3" });
    expect(problems).toEqual([{ key: 'where', text: 'Unknown variable: paylod' }]);
  });

  test('the topic of a large message can be split', () => {
    expect(fieldOf("topic.split('/')[1]", 'x'.repeat(300_000))).toBe('k1');
    expect(fieldOf("rawPayload.split('')[1]", 'x'.repeat(300_000))).toMatch(/too large/);
  });

  test.each([
    ['{1}', "topic.split('/')[1]"],
    ['k-{2}', "topic.split('/')[3]"],
    ['{topic}', 'topic'],
    ['{json:a.b}', 'payload.a.b'],
  ])('%s in set names its expression', (source, advice) => {
    const problems = compiler.compile({ ...RULE, from: ['app/+/device/+'], set: [['v', source]] });
    expect(problems).toEqual([{ key: 'set.v', text: expect.stringContaining(`write ${advice}`) }]);
  });
});

describe('payloads that are nearly JSON', () => {
  const resultOf = (rule: Vector['rule'], payload: string | Buffer): string => {
    const one = compiled({ rule });
    const sample = { topic: 't', payload: Buffer.from(payload), qos: 0, retain: false, clientId: '', username: null };
    const trial = tryRule(one, { ...sample, qos: 0 }, () => NOW_MS);
    return trial.outcome === 'passed' ? String(Buffer.from(trial.payload)) : trial.reason;
  };

  test.each([
    [{ set: { v: 'payload.a' } }, '{"a":1}\0', '{"v":1}'],
    [{ each: 'payload', payload: 'json' }, ' [7]\n\0\0', '7'],
    [{ where: 'payload.a == 1' }, '{"a":1}\0', '{"a":1}\0'],
    [{ set: { v: 'payload' } }, '21\0', '{"v":21}'],
    [{ set: { v: 'size(payload)' }, payload: 'text' }, '{}\0', '{"v":2}'],
    [{ set: { v: 'size(payload)' }, payload: 'bytes' }, '{}\0', '{"v":3}'],
    [{ set: { v: 'size(rawPayload)' } }, '{}\0', '{"v":3}'],
  ] as const)('%j reads text without its closing NUL', (rule, payload, expected) => {
    expect(resultOf(rule, payload)).toBe(expected);
  });

  test.each([
    [{ where: "payload != 'nan'", set: { v: 'payload' } }, 'nan', '{"v":null}'],
    [{ set: { v: 'payload', named: "payload == 'inf'" } }, 'nan\0', '{"v":null,"named":false}'],
    [{ where: "payload.a != 'nan'", set: { v: 'payload.a' } }, '{"a":nan}', '{"v":null}'],
    [{ where: 'double(payload) > 80' }, 'inf', expect.stringMatching(/^where: .*null/)],
    [{ set: { v: 'string(payload)' } }, 'Infinity', expect.stringMatching(/^set.v: .*null/)],
    [{ set: { v: 'payload' } }, 'Inf', '{"v":"Inf"}'],
    [{ set: { v: 'payload' } }, '{"a":Inf}', '{"v":{"a":null}}'],
    [{ where: "payload != 'nan'", payload: 'text' }, 'nan', 'where is false'],
    [{ where: 'double(payload) > 80', payload: 'text' }, 'inf', 'inf'],
    [{ set: { v: 'payload' }, payload: 'text' }, 'inf', '{"v":"inf"}'],
  ] as const)('%j reads %j in the same way whatever its expressions are', (rule, payload, expected) => {
    expect(resultOf(rule, payload)).toEqual(expected);
  });

  test.each([
    [{ where: "payload.contains('ERROR')" }, '{"l":"ERROR"}\n{"l":1}', '{"l":"ERROR"}\n{"l":1}'],
    [{ where: "payload != 'offline'" }, '{"a":1,}', '{"a":1,}'],
    [{ changed: 'payload' }, '{"a":1,}', '{"a":1,}'],
    [{ set: { v: 'payload' } }, '{"a', '{"v":"{\\"a"}'],
    [{ set: { '*': 'flatten(payload)' } }, '{"a":1', 'the payload is not JSON since it ends too early'],
  ])('%j gets %j as text only if it reads text', (rule, payload, expected) => {
    expect(resultOf(rule, payload)).toBe(expected);
  });

  const BROKEN = '{"battery":60,"heat":ovf}';
  const LIST = '[60,ovf]';

  test.each([
    [{ set: { v: 'payload.battery' } }, BROKEN, 'the payload is not JSON at character 22'],
    [{ where: 'payload.battery > 1' }, '{"battery":60', 'the payload is not JSON since it ends too early'],
    [{ where: 'has(payload.battery)' }, LIST, 'where is false; the payload is not JSON at character 5'],
    [{ changed: 'payload.battery' }, 'Online', 'changed: the payload is not JSON at character 1'],
    [{ each: 'payload' }, LIST, expect.stringMatching(/not a string; the payload is not JSON at character 5$/)],
    [{ set: { v: 'payload.a' } }, Buffer.from('{"a":"\xb0"}', 'latin1'), expect.stringContaining('not UTF-8')],
    [{ set: { v: 'payload.a' } }, '{"b":1}', 'set.v: No such key: a'],
    [{ set: { v: "{'ON':1}[payload]" } }, 'TOGGLE', 'set.v: No such key: TOGGLE'],
    [{ set: { v: 'payload["a-1"]' } }, 'on', 'set.v: the payload is not JSON at character 1'],
    [{ each: 'payload.?a.orValue({})' }, LIST, 'each gives no item; the payload is not JSON at character 5'],
    [{ where: 'payload == "on"' }, 'off', 'where is false'],
  ])('%j names the cause', (rule, payload, expected) => {
    expect(resultOf(rule, payload)).toEqual(expected);
  });

  test("the guide's each passes over a device without the field", () => {
    const rule = { each: 'payload.?ENERGY.orValue({})' };
    expect([resultOf(rule, '{"ENERGY":{"Power":42}}'), resultOf(rule, '{}')]).toEqual(['42', 'each gives no item']);
  });
});
