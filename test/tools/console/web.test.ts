// The pure functions of the console pages: figures, payloads, frames, rates, trees, documents, words.
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { buildFrame } from '../../../src/core/bridge/nng/outgoing.ts';
import { isTopicFilter as isFilter } from '../../../src/core/mqtt/topic.ts';
import type { KeyInfo } from '../../../src/tools/admin/api/settings.ts';
import { CHINESE } from '../../../src/tools/console/chinese/chinese.ts';
import { barsOf } from '../../../src/tools/console/lib/bars.ts';
import { asText, fromBase64, fromHex, hexDump, prettyJson, toBase64 } from '../../../src/tools/console/lib/bytes.ts';
import { bytes, count, duration, percent, short } from '../../../src/tools/console/lib/format.ts';
import { cut, cutPayload, indexOf, partAt } from '../../../src/tools/console/lib/frame.ts';
import { SampleSeries } from '../../../src/tools/console/lib/rates.ts';
import { KeyBook, settings } from '../../../src/tools/console/lib/settings.ts';
import { agreeing, SINGULARS } from '../../../src/tools/console/lib/singulars.ts';
import { isTopicFilter } from '../../../src/tools/console/lib/topic-filter.ts';
import {
  addRetained,
  addSubscriber,
  addTraffic,
  nodeOf,
  sorted,
  TopicNode,
} from '../../../src/tools/console/lib/topic-tree.ts';
import { directionOf, tracksOf } from '../../../src/tools/console/lib/tracks.ts';
import type { BridgeActivity, Traffic } from '../../../src/tools/console/lib/types.ts';
import { pageSources, textsIn } from './untranslated.ts';

const text = (value: string): Uint8Array => Buffer.from(value);

describe('figures', () => {
  test('counts keep the digits that matter', () => {
    expect([0, 7, 1.25, 999, 9999, 12_345, 1_234_567, 2.5e9].map(count)).toEqual([
      '0',
      '7',
      '1.3',
      '999',
      '9,999',
      '12.3 k',
      '1.23 M',
      '2.50 G',
    ]);
    expect(count(Number.NaN)).toBe('-');
  });

  test('sizes are in units of 1024', () => {
    expect([0, 512, 1024, 1536, 10 * 1024 * 1024, 3.4 * 1024 ** 3].map(bytes)).toEqual([
      '0 B',
      '512 B',
      '1 KB',
      '1.50 KB',
      '10 MB',
      '3.40 GB',
    ]);
  });

  test('durations name the two largest units', () => {
    expect([0, 0.4, 250, 1000, 61_000, 3_600_000, 90_061_000].map(duration)).toEqual([
      '0 ms',
      '400 µs',
      '250 ms',
      '1s',
      '1m 1s',
      '1h',
      '1d 1h',
    ]);
  });

  test('shares are percent, with a digit more when small', () => {
    expect([percent(0.042), percent(0.5), percent(Number.NaN)]).toEqual(['4.2 %', '50 %', '-']);
  });

  test('long values are cut for a table', () => {
    expect(short({ a: 1 })).toBe('{"a":1}');
    expect(short('x'.repeat(50), 10)).toBe(`${'x'.repeat(9)}…`);
  });
});

describe('a distribution', () => {
  test('has a bar for each bucket from the first to the last non-empty one', () => {
    expect(barsOf([0.00001, 0.0001, 0.001, 0.01], [0, 3, 0, 1, 0])).toEqual([
      { bound: 0.0001, over: false, count: 3, share: 0.75 },
      { bound: 0.001, over: false, count: 0, share: 0 },
      { bound: 0.01, over: false, count: 1, share: 0.25 },
    ]);
    expect(barsOf([0.001], [0, 2])).toEqual([{ bound: 0.001, over: true, count: 2, share: 1 }]);
    expect(barsOf([0.001], [0, 0])).toEqual([]);
  });
});

describe('payloads', () => {
  test('base64 and back gives the same bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 9000 }), (raw) => {
        expect(Buffer.from(fromBase64(toBase64(raw)))).toEqual(Buffer.from(raw));
      }),
    );
  });

  test('hex takes white space and refuses everything else', () => {
    expect(fromHex('00 ff\n53')).toEqual(new Uint8Array([0, 255, 0x53]));
    expect(fromHex('')).toEqual(new Uint8Array(0));
    for (const text of ['0x01ff', '0X01 0xFF', '01:ff', '0x01, 0xff'])
      expect(fromHex(text)).toEqual(new Uint8Array([1, 255]));
    expect(['0', 'zz', '0x1 0x2', '1:2', '10x1'].map(fromHex)).toEqual([null, null, null, null, null]);
  });

  test('a hex dump shows offset, bytes and characters, and says what it leaves out', () => {
    const [first, second] = hexDump(text('0123456789abcdef\n')).split('\n');
    expect(first).toBe('000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef');
    expect(second).toMatch(/^000010 {2}0a .*·$/);
    expect(hexDump(new Uint8Array(40), 16).split('\n')).toEqual([expect.stringMatching(/^000000/), '… 24']);
  });

  test('bytes that are not text or not JSON are recognised', () => {
    expect(asText(new Uint8Array([0xff, 0xfe]))).toBeNull();
    expect(prettyJson('{"a":[1]}')).toBe('{\n  "a": [\n    1\n  ]\n}');
    expect(prettyJson('{')).toBeNull();
  });
});

describe('frames', () => {
  test('a trace header is a separate part, with and without a topic', () => {
    const header = new Uint8Array(26);
    header.set([0x0a, 0xce]);
    const whole = (...parts: Uint8Array[]): Uint8Array => Uint8Array.from(parts.flatMap((part) => [...part]));
    const parts = (segments: readonly { part: string; end: number }[]): string[] =>
      segments.map(({ part, end }) => `${part} ${end}`);
    expect(parts(cut(whole(text('r:'), header, text('{}')), text('{}'), text(':')))).toEqual([
      'topic 1',
      'delimiter 2',
      'trace 28',
      'payload 30',
    ]);
    expect(parts(cutPayload(whole(header, text('{}'))))).toEqual(['trace 26', 'payload 28']);
    expect(parts(cutPayload(text('a/b:c')))).toEqual(['payload 5']);
  });
  test('a frame is split before and after its delimiter', () => {
    expect(cut(text('sensors:21.5'), text('21.5'), text(':'))).toEqual([
      { part: 'topic', start: 0, end: 7 },
      { part: 'delimiter', start: 7, end: 8 },
      { part: 'payload', start: 8, end: 12 },
    ]);
  });

  test('a payload that holds the delimiter is not cut', () => {
    const [topic] = cut(text('a::b:c'), text(':b:c'), text(':'));
    expect(topic).toEqual({ part: 'topic', start: 0, end: 1 });
  });

  test('a frame with an encoded payload is split at the first delimiter', () => {
    expect(cut(text('a:MQ=='), text('1'), text(':')).map(({ part }) => part)).toEqual([
      'topic',
      'delimiter',
      'payload',
    ]);
    expect(cut(text('abc'), text('1'), text(':'))).toEqual([{ part: 'frame', start: 0, end: 3 }]);
  });

  test('parts are contiguous and fill the frame, for any rule', () => {
    const words = fc.string({ minLength: 1, maxLength: 8, unit: 'grapheme-ascii' });
    fc.assert(
      fc.property(words, words, fc.uint8Array({ maxLength: 20 }), (topic, nngDelimiter, payload) => {
        const rule = {
          enable: true,
          localTopic: '#',
          remoteTopic: '',
          nngDelimiter,
          qos: 0,
          retain: 'any',
          from: 'any',
        } as const;
        const frame = buildFrame(rule, 'documented', { topic, payload, qos: 0, retain: false });
        const segments = cut(frame, payload, text(nngDelimiter));
        let at = 0;
        for (const { start, end } of segments) {
          expect(start).toBe(at);
          at = end;
        }
        expect(at).toBe(frame.length);
        if (frame.length > 0) expect(partAt(segments, 0)).not.toBe('frame');
      }),
    );
  });

  test('a missing part is not found', () => {
    expect([indexOf(text('abc'), text('bc')), indexOf(text('abc'), text('x')), indexOf(text('abc'), text(''))]).toEqual(
      [1, -1, -1],
    );
  });
});

describe('rates', () => {
  const at = (time: number, n: number) => ({ time, values: { n, g: n } });

  test('a counter becomes a rate, the first sample has none', () => {
    const series = new SampleSeries(10);
    for (const sample of [at(0, 100), at(2000, 120), at(4000, 120)]) series.add(sample, ['n']);
    expect(series.rates('n')).toEqual([null, 10, 0]);
    expect([series.rate('n'), series.latest('n'), series.times()]).toEqual([0, 120, [0, 2, 4]]);
    expect(series.gauge('g', 2)).toEqual([200, 240, 240]);
  });

  test('a gap has no rate', () => {
    const series = new SampleSeries(10);
    for (const sample of [at(0, 0), at(60_000, 60)]) series.add(sample, ['n']);
    expect(series.rate('n')).toBeNull();
  });

  test('a counter that decreases starts over, and an out-of-order sample is ignored', () => {
    const series = new SampleSeries(10);
    for (const sample of [at(0, 100), at(2000, 5), at(1000, 50)]) series.add(sample, ['n']);
    expect(series.length).toBe(1);
    expect(series.latest('n')).toBe(5);
  });

  test('a series keeps a bounded number', () => {
    const series = new SampleSeries(3);
    for (let i = 0; i < 10; i++) series.add(at(i * 1000, i), ['n']);
    expect(series.times()).toEqual([7, 8, 9]);
  });
});

describe('the tree of topics', () => {
  test('level counts include their descendants', () => {
    const root = new TopicNode();
    for (const topic of ['a/b', 'a/c', 'a/b', '/x']) addRetained(root, topic);
    for (const filter of ['a/#', 'a/b']) addSubscriber(root, filter);
    const a = root.children.get('a');
    expect([root.retainedBelow, root.subscribersBelow, a?.retainedBelow, a?.subscribersBelow]).toEqual([3, 2, 2, 2]);
    expect(a?.children.get('b')).toMatchObject({ topic: 'a/b', retained: true, subscribers: 1 });
    expect(root.children.get('')?.children.get('x')?.topic).toBe('/x');
  });

  test('wildcards come first, numbers in their order', () => {
    const root = new TopicNode();
    for (const filter of ['b10', 'b2', '+', '#', 'a']) addSubscriber(root, filter);
    expect(sorted(root.children).map(({ name }) => name)).toEqual(['#', '+', 'a', 'b2', 'b10']);
  });

  test('branches sum the rates below them, and can be sorted by rate', () => {
    const root = new TopicNode();
    const traffic = (rate: number): Traffic => ({ messages: 9, bytes: 90, messages_rate: rate, bytes_rate: rate * 10 });
    addSubscriber(root, 'c/#');
    addTraffic(root, 'a/x', traffic(1));
    addTraffic(root, 'b', traffic(5));
    addTraffic(root, 'b/y', traffic(0.5));
    expect(root).toMatchObject({ topicsBelow: 3, messageRate: 6.5, byteRate: 65, traffic: null });
    expect(nodeOf(root, 'b')).toMatchObject({ topicsBelow: 2, messageRate: 5.5, traffic: { messages_rate: 5 } });
    expect(nodeOf(root, 'a')).toMatchObject({ topicsBelow: 1, messageRate: 1, traffic: null });
    expect(nodeOf(root, 'a/nothing')).toBeUndefined();
    expect(sorted(root.children, true).map(({ name }) => name)).toEqual(['b', 'a', 'c']);
  });

  test('topic filters are validated as in the gateway', () => {
    const text = fc
      .array(fc.constantFrom('a', '+', '#', '', 'a+', '#a', '\0', ' '), { maxLength: 4 })
      .map((levels) => levels.join('/'));
    fc.assert(
      fc.property(text, (filter) => {
        expect(isTopicFilter(filter)).toBe(isFilter(filter));
      }),
    );
  });
});

describe('the configuration compared with its defaults', () => {
  const key = (name: string, value: KeyInfo['default']): KeyInfo => ({
    ...{ key: name, type: 'text', text: '', unit: null, restart: false, secret: false },
    ...(value === undefined ? {} : { default: value }),
  });
  const book = new KeyBook([
    key('mqtt.max_qos', 2),
    key('listeners.tcp.*.bind', '127.0.0.1:1883'),
    key('bridges.nng.pub.*.forwards.[].qos', 0),
    key('bridges.nng.pub.*.pub_url', undefined),
  ]);

  test('named and unnamed blocks find their key', () => {
    expect(book.find(['listeners', 'tcp', 'bind'])?.key).toBe('listeners.tcp.*.bind');
    expect(book.find(['listeners', 'tcp', 'second', 'bind'])?.key).toBe('listeners.tcp.*.bind');
    expect(book.find(['listeners', 'nothing', 'bind'])).toBeNull();
  });

  test('default values do not count as changed; values without a default do', () => {
    const tree = {
      mqtt: { max_qos: 2 },
      listeners: { tcp: { bind: '0.0.0.0:1883' } },
      bridges: { nng: { pub: { out: { pub_url: ['x'] } } } },
      webhook: null,
    };
    const found = settings(tree, book);
    expect(found.map(({ path: where, differs }) => [where, differs])).toEqual([
      ['mqtt.max_qos', false],
      ['listeners.tcp.bind', true],
      ['bridges.nng.pub.out.pub_url', true],
    ]);
  });
});

describe('tracks', () => {
  const counters = (index: number) => ({ index, matched: 0, forwarded: 0, bytes: 0, dropped: {} });
  const state = { name: 'x', enable: true, state: 'listening', last_error: null };

  test('rules of every kind of bridge are found with their direction', () => {
    const found = (bridge: BridgeActivity): string[] => tracksOf(bridge).map(({ key }) => key);
    expect(found({ ...state, kind: 'nng', type: 'pull', rules: [counters(0)] })).toEqual(['nng/pull/x/in/0']);
    expect(found({ ...state, kind: 'nng', type: 'pair', rules: [counters(0)], taking: [counters(0)] })).toEqual([
      'nng/pair/x/out/0',
      'nng/pair/x/in/0',
    ]);
    const remote = { queued: 0, fetching: [counters(1)] };
    expect(found({ ...state, kind: 'mqtt', type: null, rules: [], remote })).toEqual(['mqtt//x/in/1']);
  });

  test('the direction is shown with arrows', () => {
    const told = (kind: 'nng' | 'mqtt', type: BridgeActivity['type']): string => directionOf({ kind, type });
    expect([told('nng', 'pub'), told('nng', 'pull'), told('nng', 'pair'), told('mqtt', null)]).toEqual([
      'MQTT → NNG',
      'NNG → MQTT (pull)',
      'MQTT ↔ NNG (pair)',
      'MQTT ↔ MQTT',
    ]);
  });
});

describe('words', () => {
  const sources = pageSources();
  const used = textsIn(sources);

  test('a text that counts something has a singular', () => {
    const neverOne = /busiest topics|topic filters at the same|next \{n\} seconds|\{n\} (is|gets|times|comes) /;
    const counting = [...used].filter((word) => /\{n\} (\w+ )?\w+s\b/.test(word) && !neverOne.test(word));
    expect(counting.filter((word) => agreeing(word, 1) === word)).toEqual([]);
    expect(Object.keys(SINGULARS).filter((word) => !used.has(word))).toEqual([]);
    expect(['0', '1', '11'].map((n) => agreeing('{n} peers', n))).toEqual(['{n} peers', '1 peer', '{n} peers']);
  });

  test('translations have the same placeholders as the texts', () => {
    const gaps = (word: string): string[] => (word.match(/\{\w+\}/g) ?? []).sort();
    for (const [english, chinese] of Object.entries(CHINESE)) {
      expect(chinese, english).not.toBe('');
      expect(gaps(chinese), english).toEqual(gaps(english));
    }
  });

  test('the pages name no address outside the gateway', () => {
    for (const source of sources) expect(source).not.toMatch(/https?:\/\/(?!www\.w3\.org|host:)/);
  });
});
