// The frame of a queued message is made from the label that was stored with it.

import { expect, test, vi } from 'vitest';
import {
  buildFrame,
  type FrameRule,
  labelOf,
  Outgoing,
  QueuedFrames,
} from '../../../../src/core/bridge/nng/outgoing.ts';
import { joinFrame } from '../../../../src/core/bridge/nng/rules.ts';
import { stampOf } from '../../../../src/core/bridge/stamps.ts';
import { givenTime } from '../../../../src/core/mqtt/arrival-time.ts';
import { Message } from '../../../../src/core/mqtt/message.ts';
import { type Entry, READY_MADE } from '../../../../src/core/queue/queue.ts';
import { forward } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

const RULE = forward('a/+', 'r/{1}');
const SAMPLE = { topic: 'a/b', payload: Buffer.from('x'), qos: 0, retain: false } as const;

function frameOf(label: string | null, otherwise: Outgoing | null = null, tag = 0): string {
  const message = new Message(SAMPLE.topic, SAMPLE.payload, 0, false, null, 0, CLIENT);
  const { head, bytes, start, end } = new QueuedFrames().of({ message, label, tag } as Entry, otherwise);
  return joinFrame(head, bytes, start, end).toString();
}

test.each<[Partial<FrameRule>, string, string]>([
  [{}, '["raw","topic","keep","documented","a/+","r/{1}",":"]', 'r/b:x'],
  [{ frame: 'tag', tag: 'T' }, '["raw","tag","keep","documented","T"]', 'Tx'],
  [{ frame: 'payload', payload: 'base64' }, '["base64","payload","keep","documented"]', 'eA=='],
])('the rule %j is stored as %s', (more, label, frame) => {
  const rule = { ...RULE, ...more };
  expect(labelOf(rule, 'documented')).toBe(label);
  expect([frameOf(label), frameOf(labelOf(rule, 'documented', ['note']))]).toEqual([frame, frame]);
});

test.each([null, 'text', '{}', '["raw","other"]', '["raw","tag","keep","documented",1]'])(
  'an entry with the foreign label %s gets the given format, or none',
  (label) => {
    expect([frameOf(label, new Outgoing(RULE, 'documented')), frameOf(label)]).toEqual(['r/b:x', 'x']);
  },
);

test('a trace header that a message already has stays in front of its encoded payload', () => {
  const rule = { ...RULE, frame: 'payload', trace: 'add' } as const;
  const traced = buildFrame(rule, 'documented', SAMPLE);
  const frame = buildFrame({ ...rule, payload: 'base64' }, 'documented', { ...SAMPLE, payload: traced });
  expect(frame).toEqual(Buffer.concat([traced.subarray(0, -1), Buffer.from('eA==')]));
});

test('a note is the last field of a label', () => {
  expect(JSON.parse(labelOf(RULE, 'documented', ['note'])).at(-1)).toEqual(['note']);
});

test.each([
  ['json', 'json+metadata'],
  ['base64', 'base64'],
] as const)('payload = %s with metadata is stored as %s', (payload, form) => {
  expect(JSON.parse(labelOf({ ...RULE, payload, metadata: true }, 'documented'))[0]).toBe(form);
});

test('a queued message with metadata has the time in its stamp', () => {
  const label = labelOf({ ...RULE, frame: 'payload', payload: 'json', metadata: true }, 'documented');
  expect(JSON.parse(frameOf(stampOf(givenTime(1234)) + label))).toMatchObject({ topic: 'a/b', time: 1234 });
});

test('a time since some boot is not passed off as wall-clock time', () => {
  const label = labelOf(forward('#', 'at {time}'), 'documented');
  expect(frameOf(stampOf({ boot: 'other', sinceMs: 1234 }) + label)).toBe('at :x');
});

test('a sample without a time has none in its metadata', () => {
  const frame = buildFrame({ ...RULE, frame: 'payload', payload: 'json', metadata: true }, 'documented', SAMPLE);
  expect(JSON.parse(frame.toString()).time).toBeUndefined();
});

test('an entry with a topic is never taken for a ready-made frame', () => {
  expect(frameOf(labelOf(RULE, 'documented'), null, READY_MADE)).toBe('r/b:x');
});

test.each([
  [1234, 'at 1234:x'],
  [undefined, 'at :x'],
])('a sample with the time %s becomes %j', (timeMs, frame) => {
  expect(buildFrame(forward('#', 'at {time}'), 'documented', { ...SAMPLE, timeMs }).toString()).toBe(frame);
});

test.each<[Partial<FrameRule>, number]>([
  [{}, 0],
  [{ remoteTopic: '{time}' }, 1],
  [{ payload: 'json', metadata: true }, 1],
])('times are kept across restarts only for a rule that sends them: %j', (more, calls) => {
  const times = { keep: vi.fn(), wallMs: () => null };
  new Outgoing({ ...RULE, ...more }, 'documented', { clock: new FakeClock(), times });
  expect(times.keep).toHaveBeenCalledTimes(calls);
});
