// The message that a frame becomes under a rule that decodes it: src/core/bridge/nng/incoming.ts.
import { expect, test } from 'vitest';
import type { Compat, SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { needsWork, publishOf } from '../../../../src/core/bridge/nng/incoming.ts';
import { taking } from '../../../harness/bridges.ts';

const HEADER = `\x0a\xce${'\x11'.repeat(16)}${'\x22'.repeat(8)}`;
const TRACEPARENT = `00-${'11'.repeat(16)}-${'22'.repeat(8)}-01`;
const DESCRIBED = { frame: 'payload', payload: 'json', metadata: true, trace: 'strip' } as const;

/** The message, or the reason why there is none. */
function take(more: Partial<SubscriptionOptions>, frame: string, compat: Compat = 'documented') {
  const made = publishOf(taking('r', 'l', ':', more), compat, Buffer.from(frame, 'latin1'), false);
  if (typeof made === 'string') return { fault: made };
  const { topic, properties, bytes, start, end } = made;
  return { topic, properties, payload: Buffer.from(bytes).toString('latin1', start, end) };
}

test.each<[Partial<SubscriptionOptions>, boolean]>([
  [{}, false],
  [{ payload: 'base64' }, true],
  [{ trace: 'strip' }, true],
  [{ localTopic: '{json:id}' }, true],
])('the rule %j needs more than the split of a frame: %s', (more, needed) => {
  expect(needsWork(taking('r', 'l/{topic}', ':', more))).toBe(needed);
});

test('trace = add puts a header in front of a payload that has none', () => {
  const { payload = '' } = take({ trace: 'add' }, 'r:x');
  expect([payload.slice(0, 2), payload.slice(HEADER.length)]).toEqual(['\x0a\xce', 'x']);
});

test.each([
  ['', { contentType: 'text' }],
  [HEADER, { contentType: 'text', userProperties: [['traceparent', TRACEPARENT]] }],
])('a message has the properties of its JSON, and the ids of any trace header (%#)', (header, properties) => {
  expect(take(DESCRIBED, `${header}{"payload":"x","properties":{"content_type":"text"}}`)).toEqual({
    topic: 'l',
    payload: 'x',
    properties,
  });
});

test.each([
  ['', { topic: 't' }, { topic: 't' }],
  ['l/{topic}/{suffix}', { topic: 't' }, { topic: 'l/t/t' }],
  ['l/{topic}', {}, { fault: 'missing-field' }],
  ['l/{suffix}', {}, { fault: 'missing-field' }],
  ['l/{json:id}', {}, { topic: 'l/7' }],
  ['l', { qos: 7 }, { fault: 'payload-form' }],
])('local_topic %j with the members %j gives %j', (localTopic, members, result) => {
  const frame = HEADER + JSON.stringify({ ...members, payload: '{"id":7}' });
  for (const compat of ['documented', '0.25.6'] as const)
    expect(take({ ...DESCRIBED, localTopic }, frame, compat)).toMatchObject(result);
});

test('a topic in front of the JSON wins over the one in it', () => {
  const rule = { ...DESCRIBED, frame: undefined, localTopic: '' };
  expect(take(rule, `r/1:${HEADER}{"topic":"t","payload":"x"}`).topic).toBe('r/1');
});

test.each([
  ['r/1', { topic: 'r/1/7/1' }],
  ['r/+', { fault: 'invalid-topic' }],
  ['r/\xff', { fault: 'invalid-topic' }],
])('a topic with a field and the part %j of its frame gives %j', (part, result) => {
  expect(take({ localTopic: '{topic}/{json:id}{suffix}' }, `${part}:{"id":7}`)).toMatchObject(result);
});

test('the fallback topic of 0.25.5 gets a frame without decoding', () => {
  expect(take({ payload: 'base64' }, 'r*', '0.25.5')).toMatchObject({ topic: 'nng', payload: 'r*' });
});
