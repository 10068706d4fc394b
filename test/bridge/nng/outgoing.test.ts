// The frame of a queued message is made from the label that was stored with it.
import { expect, test } from 'vitest';
import { buildFrame, type FrameRule, labelOf, Outgoing, QueuedFrames } from '../../../src/bridge/nng/outgoing.ts';
import { joinFrame } from '../../../src/bridge/nng/rules.ts';
import { Message } from '../../../src/mqtt/message.ts';
import type { Entry } from '../../../src/queue/queue.ts';
import { forward } from '../../harness/bridges.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

const RULE = forward('a/+', 'r/{1}');
const SAMPLE = { topic: 'a/b', payload: Buffer.from('x'), qos: 0, retain: false } as const;

function frameOf(label: string | null, otherwise: Outgoing | null = null): string {
  const message = new Message(SAMPLE.topic, SAMPLE.payload, 0, false, null, 0, CLIENT);
  const { head, bytes, start, end } = new QueuedFrames().of({ message, label, tag: 0 } as Entry, otherwise);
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
