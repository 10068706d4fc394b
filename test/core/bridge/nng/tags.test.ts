// Frames with a tag and no delimiter, in both directions: src/core/bridge/nng/rules.ts, incoming.ts and outgoing.ts.
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { hexTag } from '../../../../src/core/base/text/frame-tag.ts';
import type { Compat, ForwardOptions, SubscriptionOptions } from '../../../../src/core/bridge/bridge.ts';
import { publishOf } from '../../../../src/core/bridge/nng/incoming.ts';
import { buildFrame, labelOf, Outgoing, QueuedFrames } from '../../../../src/core/bridge/nng/outgoing.ts';
import { Extractor } from '../../../../src/core/bridge/nng/rules.ts';
import { Message } from '../../../../src/core/mqtt/message.ts';
import type { Entry } from '../../../../src/core/queue/queue.ts';
import { forward, taking } from '../../../harness/bridges.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

const TRACE = `\x0a\xce${'\x01'.repeat(24)}`;
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

function tagged(tag: string, localTopic: string, more: Partial<SubscriptionOptions> = {}): SubscriptionOptions {
  return taking('', localTopic, '/', { frame: 'tag', tag, ...more });
}

/** "topic payload" for each frame, or the reason why there is none. */
function sorted(rules: SubscriptionOptions[], frames: string[], compat: Compat = 'documented'): string[] {
  const extractor = new Extractor(rules, compat, true);
  return frames.map((frame) => {
    const outcome = extractor.extract(bytesOf(frame), 0, frame.length);
    return outcome === 'match' ? `${extractor.topic} ${frame.slice(extractor.payloadStart)}` : outcome;
  });
}

describe('NNG to MQTT', () => {
  test.each(['documented', '0.25.5', '0.25.6'] as const)('a tag is removed or kept, with compat %s', (compat) => {
    const rules = [tagged('0x00ff', 'kept', { keepTag: true }), tagged('TEMP', 'temp')];
    const frames = ['TEMP21/5', '\x00\xff\x01', 'TEMP', '\x00\xff', 'TEM', '\x00\xfe\x01', ''];
    const messages = ['temp 21/5', 'kept \x00\xff\x01', 'temp ', 'kept \x00\xff', ...Array(3).fill('unmatched')];
    expect(sorted(rules, frames, compat)).toEqual(messages);
  });

  test('tags and topics share a socket: the longest wins, then a topic, and frame = payload takes the rest', () => {
    const rest = taking('', 'rest', '/', { frame: 'payload' });
    const rules = [rest, tagged('T', 't'), tagged('TEMP', 'tag'), taking('TEMP', 'topic'), tagged('TEMPMAX', 'max')];
    const frames = ['T1', 'TEMP1', 'TEMP:1', 'TEMPMAX:1', 'x1'];
    expect(sorted(rules, frames)).toEqual(['t 1', 'tag 1', 'topic 1', 'max :1', 'rest x1']);
  });

  test.each([
    ['a field after a binary tag', tagged('0xff', 'in/{json:id}'), '\xff{"id":"a"}', 'in/a {"id":"a"}'],
    ['a field in a kept tag', tagged('{"id"', 'in/{json:id}', { keepTag: true }), '{"id":"a"}', 'in/a {"id":"a"}'],
    ['a trace header after a tag', tagged('0xff', 'in', { trace: 'strip' }), `\xff${TRACE}1`, 'in 1'],
    ['base64 after a tag', tagged('B', 'in', { payload: 'base64' }), 'BYWJj', 'in abc'],
  ])('a rule reads %s', (_name, rule, frame, message) => {
    const made = publishOf(rule, 'documented', bytesOf(frame), true);
    if (typeof made === 'string') throw new Error(made);
    expect(`${made.topic} ${textOf(made.bytes.subarray(made.start, made.end))}`).toBe(message);
  });

  test('the longest tag wins whatever came before, also in runs of frames of one length', () => {
    const byte = fc.constantFrom(0x00, 0x2f, 0xff);
    const rule = fc.record({ tag: fc.array(byte, { minLength: 1, maxLength: 5 }), keepTag: fc.boolean() });
    const run = fc.nat(6).chain((length) => fc.array(fc.array(byte, { minLength: length, maxLength: length })));
    const runs = fc.array(run, { minLength: 10, maxLength: 30 });
    const holds = fc.property(fc.array(rule, { maxLength: 6 }), runs, (rules, drawn) => {
      const options = rules.map(({ tag, keepTag }, i) => tagged(hexTag(tag), `t/${i}`, { keepTag }));
      const extractor = new Extractor(options, 'documented', true);
      const longestFirst = rules.toSorted((a, b) => b.tag.length - a.tag.length);
      const expected = (frame: number[]): string => {
        const winner = longestFirst.find(({ tag }) => tag.every((one, at) => frame[at] === one));
        return winner ? `t/${rules.indexOf(winner)} ${winner.keepTag ? 0 : winner.tag.length}` : 'unmatched';
      };
      for (const frames of drawn) {
        const [bytes, found] = [Buffer.from(frames.flat()), [] as string[]];
        while (found.length < frames.length) {
          const { length } = frames[0];
          const at = found.length * length;
          if (extractor.extract(bytes, at, at + length) !== 'match') found.push('unmatched');
          else found.push(`${extractor.topic} ${extractor.payloadStart - at}`);
        }
        expect(found).toEqual(frames.map(expected));
      }
    });
    fc.assert(holds, { numRuns: 200 });
  });
});

describe('MQTT to NNG', () => {
  const tagging = (tag: string, more: Partial<ForwardOptions> = {}): ForwardOptions =>
    forward('a/#', '', '/', { frame: 'tag', tag, ...more });

  test.each([
    ['text', tagging('TEMP'), '21', 'TEMP21'],
    ['bytes', tagging('0x00 FF'), '21', '\x00\xff21'],
    ['text in UTF-8', tagging('温'), '', '\xe6\xb8\xa9'],
    ['its tag before the trace header', tagging('T', { trace: 'add' }), `${TRACE}21`, `T${TRACE}21`],
    ['its tag outside the encoding', tagging('T', { payload: 'base64' }), 'abc', 'TYWJj'],
  ])('a rule sends %s', (_name, rule, payload, frame) => {
    const sample = { topic: 'a/b', payload: bytesOf(payload), qos: 0, retain: false } as const;
    expect(textOf(buildFrame(rule, 'documented', sample))).toBe(frame);
  });

  test.each([[undefined], [['note']]])('a queued message keeps its tag, and its payload is not copied', (note) => {
    const message = new Message('a/b', bytesOf('21'), 1, false, null, 0, CLIENT);
    const entry = { message, label: labelOf(tagging('0x80'), 'documented', note), tag: 0 } as Entry;
    const { head, bytes, start, end } = new QueuedFrames().of(entry, new Outgoing(tagging('NEW'), 'documented'));
    expect([textOf(head), textOf(bytes.subarray(start, end))]).toEqual(['\x80', '21']);
    expect(bytes.buffer).toBe(message.payload.buffer);
  });
});
