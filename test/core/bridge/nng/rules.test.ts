// NNG bridge rules: src/core/bridge/nng/rules.ts against the truth tables of test/vectors.

import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Compat, SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { FrameHead, FrameHeads } from '../../../../src/core/bridge/nng/heads.ts';
import { buildFrame } from '../../../../src/core/bridge/nng/outgoing.ts';
import { type Extraction, Extractor, ForwardHead } from '../../../../src/core/bridge/nng/rules.ts';
import { matches } from '../../../../src/core/mqtt/topic.ts';
import { taking } from '../../../harness/bridges.ts';
import extractTable from '../../../vectors/sp-extract.json' with { type: 'json' };
import forwardTable from '../../../vectors/sp-forward.json' with { type: 'json' };

const bytesOf = (text: string): Buffer =>
  text.startsWith('hex:') ? Buffer.from(text.slice(4), 'hex') : Buffer.from(text);
const showBytes = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

function subscription(row: {
  remote: string;
  delim: string;
  local: string;
  qos?: number;
  match?: string;
}): SubscriptionOptions {
  return {
    enable: true,
    remoteTopic: row.remote,
    nngDelimiter: row.delim,
    localTopic: row.local,
    qos: (row.qos ?? 0) as 0 | 1 | 2,
    retain: false,
    match: (row.match ?? 'prefix') as SubscriptionOptions['match'],
  };
}

type Got = [string, number, string] | string | null;

function run(extractor: Extractor, body: Buffer): Got {
  // Not at offset 0: positions in the chunk must not leak into the result.
  const chunk = Buffer.concat([Buffer.from('..'), body, Buffer.from('::/')]);
  const end = 2 + body.length;
  const result = extractor.extract(chunk, 2, end);
  if (result === 'invalid-topic') return result;
  if (result !== 'match' && result !== 'fallback') return null;
  return [extractor.topic, extractor.rule?.qos ?? 0, showBytes(chunk.subarray(extractor.payloadStart, end))];
}

describe('frames from messages', () => {
  for (const entry of forwardTable) {
    const [localTopic, remoteTopic, nngDelimiter] = entry.rule as [string, string, string];
    const compat = (('compat' in entry ? entry.compat : undefined) ?? 'documented') as Compat;
    for (const [topic, payload, frame] of entry.rows as [string, string, string | null][]) {
      test(`${localTopic} -> "${remoteTopic}" "${nngDelimiter}" ${compat}: ${frame ?? 'nothing'} for ${topic}`, () => {
        expect(matches(localTopic, topic)).toBe(frame !== null);
        if (frame === null) return;
        const sample = { topic, payload: bytesOf(payload), qos: 0, retain: false } as const;
        const made = buildFrame({ localTopic, remoteTopic, nngDelimiter }, compat, sample);
        expect(showBytes(made)).toBe(showBytes(bytesOf(frame)));
      });
    }
  }
  test('head is built once per topic, also when topics alternate', () => {
    const head = new ForwardHead({ localTopic: '#', remoteTopic: '', nngDelimiter: ':' }, 'documented');
    const a = head.of('a/1');
    const b = head.of('b/1');
    expect(head.of('a/1')).toBe(a);
    expect(head.of('b/1')).toBe(b);
  });
  test('head keeps working past the number of topics it caches', () => {
    const head = new ForwardHead({ localTopic: '#', remoteTopic: '', nngDelimiter: ':' }, 'documented');
    for (let i = 0; i < 5000; i++) expect(Buffer.from(head.of(`t/${i}`)).toString()).toBe(`t/${i}:`);
  });
});

describe('messages from frames', () => {
  for (const [number, entry] of extractTable.entries()) {
    for (const compat of ['documented', '0.25.6', '0.25.5'] as const) {
      if ('only' in entry && entry.only !== compat) continue;
      const extractor = new Extractor(entry.rules.map(subscription), compat, true);
      for (const row of entry.rows) {
        const own = compat !== 'documented' && compat in row ? (row as Record<string, unknown>)[compat] : row.want;
        const want = Array.isArray(own) ? [own[0], own[1], showBytes(bytesOf(own[2]))] : own;
        test(`table ${number} (${compat}) takes "${row.body}" as ${JSON.stringify(own)}`, () => {
          const body = bytesOf(row.body);
          // A fresh extractor, one that has seen the table, and one that has just seen the same body: caches must not
          // affect the result.
          expect(run(new Extractor(entry.rules.map(subscription), compat, true), body)).toEqual(want);
          expect(run(extractor, body)).toEqual(want);
          expect(run(extractor, body)).toEqual(want);
        });
      }
    }
  }
  test('a disabled rule does not match and does not move the others', () => {
    const rules = [
      subscription({ remote: 'a', delim: ':', local: 'l/1' }),
      subscription({ remote: 'a', delim: ':', local: 'l/2' }),
    ];
    const extractor = new Extractor([{ ...rules[0], enable: false }, rules[1]], 'documented', true);
    expect(run(extractor, Buffer.from('a:x'))).toEqual(['l/2', 0, '78']);
    expect(extractor.index).toBe(1);
  });
  test('caches never change what a body means', () => {
    const piece = fc.constantFrom('a', 'b', '/', ':', ';', '::', 'a/b');
    const text = fc.array(piece, { maxLength: 5 }).map((parts) => parts.join(''));
    const rule = fc.record({
      remote: text,
      delim: fc.constantFrom(':', '/', '::', ';'),
      local: fc.constantFrom('', 'l/x', 'in/{topic}', 'o{suffix}'),
      match: fc.constantFrom('prefix', 'level', 'exact'),
    });
    const compats = fc.constantFrom<Compat>('documented', '0.25.6', '0.25.5');
    fc.assert(
      fc.property(
        fc.array(rule, { maxLength: 5 }),
        fc.array(text, { minLength: 1, maxLength: 20 }),
        compats,
        (rows, bodies, compat) => {
          const rules = rows.map(subscription);
          const warm = new Extractor(rules, compat, true);
          for (const body of bodies) {
            const fresh = new Extractor(rules, compat, true);
            expect(run(warm, Buffer.from(body))).toEqual(run(fresh, Buffer.from(body)));
            if (fresh.index >= 0) expect(warm.index).toBe(fresh.index);
          }
        },
      ),
      { numRuns: 2000 },
    );
  });
});

describe('the cache of frame heads', () => {
  test.each([3, 1000, 9000])('%i topics in one chunk keep their meaning when their order changes', (count) => {
    const extractor = new Extractor([subscription({ remote: 'in/', delim: ':', local: '' })], 'documented', true);
    const topics = [1, 1, 1, 7, 7, 0].flatMap((step) =>
      Array.from({ length: count }, (_, i) => `in/${(i * step) % count}/value`),
    );
    const chunk = Buffer.from(topics.map((topic) => `${topic}:x`).join(''));
    let end = 0;
    const found = topics.map((topic) => {
      const start = end;
      end += topic.length + 2;
      return extractor.extract(chunk, start, end) === 'match' && extractor.payloadStart === end - 1 && extractor.topic;
    });
    expect(found).toEqual(topics);
  });

  test('a peer cannot fill it with long heads', () => {
    const heads = new FrameHeads<string>();
    const cached = [256, 257, 1 << 20].map((length) => {
      const bytes = Buffer.alloc(length, 'a');
      heads.add(new FrameHead('rule', bytes, null, true));
      return heads.find('rule', bytes, 0, length) !== null;
    });
    expect(cached).toEqual([true, false, false]);
  });
});

test('a catch-all rule does not take the frames of another rule that follow in a run', () => {
  const extractor = new Extractor([taking('a', 'own', '/'), taking('', 'rest', '/')], 'documented', true);
  const run = Buffer.from('xxx1a/12');
  expect([extractor.extract(run, 0, 4), extractor.extract(run, 4, 8), extractor.topic]).toEqual([
    'match',
    'match',
    'own',
  ]);
});

test('the head of a topic above 256 characters is not cached', () => {
  const head = new ForwardHead({ localTopic: '#', remoteTopic: '', nngDelimiter: ':' }, 'documented');
  const topics = [256, 257].map((length) => 'x'.repeat(length));
  const first = topics.map((topic) => head.of(topic));
  expect(topics.map((topic, i) => head.of(topic) === first[i])).toEqual([true, false]);
});

test.each<[string, Compat, SubscriptionOptions[], string, Extraction, Partial<Extractor>]>([
  ['an empty payload matches no rule', '0.25.6', [taking('a', 'l')], 'a:', 'unmatched', {}],
  ['an empty payload has no topic', '0.25.5', [taking('a', 'l')], 'a:', 'empty-payload', { topic: '' }],
  ['an invalid topic is not shown', 'documented', [taking('a', '')], 'a+:x', 'invalid-topic', { topic: '' }],
  ['a fixed topic needs no UTF-8', 'documented', [taking('a', 'l')], 'a\xff:x', 'match', { topic: 'l' }],
  ['the fallback is no rule', '0.25.5', [taking('a', 'l')], 'ab', 'fallback', { index: -1, rule: null }],
  ['an empty remote_topic has no fallback', '0.25.5', [taking('', 'l')], 'ab', 'unmatched', {}],
  ['a remote_topic alone has no fallback', '0.25.5', [taking('a', 'l'), taking('ab', 'l')], 'ab', 'unmatched', {}],
  ['a remote_topic must end within the frame', '0.25.5', [taking('a.', 'l')], 'a', 'unmatched', {}],
  ['match is ignored', '0.25.5', [taking('a', 'l', ':', { match: 'exact' })], 'ab:x', 'match', {}],
  ['{topic} is plain text', '0.25.6', [taking('a', 'l/{topic}')], 'a:x', 'match', { topic: 'l/{topic}' }],
  ['{json:id} is left to the payload', '0.25.6', [taking('a', '{json:id}')], 'a:x', 'match', { topic: '' }],
  [
    'match = exact gives no precedence',
    'documented',
    [taking('a', 'l'), taking('a', 'l', ':', { match: 'exact' })],
    'a:x',
    'match',
    { index: 0 },
  ],
  [
    'a catch-all rule has no precedence',
    'documented',
    [taking('', 'l'), taking('', 'l', '/', { match: 'exact' })],
    'a:x',
    'match',
    { index: 0 },
  ],
])('%s (%s)', (_, compat, rules, body, outcome, fields) => {
  const extractor = new Extractor(rules, compat, true);
  expect(extractor.extract(Buffer.from(`..${body}..`, 'latin1'), 2, 2 + body.length)).toBe(outcome);
  expect(extractor).toMatchObject(fields);
});

test.each([
  ['a frame of a longer rule', 'a/1', 'match', { topic: 'own' }],
  ['an empty frame', '', 'unmatched', {}],
])('a catch-all rule that has taken many frames does not take %s', (_, body, outcome, fields) => {
  const rules = [taking('', 'rest', '/'), taking('a', 'own', '/', { enable: body !== '' })];
  const extractor = new Extractor(rules, 'documented', true);
  const chunk = Buffer.from(`xxxx${body}`.padEnd(64, '.'));
  for (let at = 0; at < 4; at++) extractor.extract(chunk, at, at + 1);
  expect(extractor.extract(chunk, 4, 4 + body.length)).toBe(outcome);
  expect(extractor).toMatchObject(fields);
});
