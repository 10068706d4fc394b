// The time model (attack.ts) for texts that the gateway interprets: JSON in the costliest shapes, at and far above
// its limit, wherever it is read; texts for patterns; HOCON in the values of REST calls.
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MOST_VALUES } from '../../../src/core/base/text/json.ts';
import { freePort } from '../../harness/port.ts';
import { START_LIMIT_MS, startTarget, withstands } from './attack.ts';
import { bytesOf, spPeer, type WatchedGateway, Wire } from './watch.ts';

const PATTERNS = ['^(a+)+$', '\\S{30}@', '^.*[a-z]{200}0', '^(a?){100}a*$'];
const quoted = (value: unknown): string => JSON.stringify(JSON.stringify(value));
const patternBlocks = PATTERNS.map(
  (pattern, n) => `
  validation.p${n} { topics = ["pattern/check/${n}"], content = json, schema = ${quoted({ contains: { pattern } })} }
  rules.p${n} { from = "pattern/rule/${n}", to = out, where = """payload.exists(x, x.matches(r'${pattern}'))""" }`,
);
const CONF = `
  validation.unique { topics = ["json/check"], content = json, schema = ${quoted({ uniqueItems: true })} }
  rules.copy { from = "json/copy", set.all = payload, to = out }
  rules.loop { from = "json/loop", where = "payload.exists(x, x.level > 3 && false)", to = out }
  rules.flags { from = "json/flags", where = "payload.exists(x, x)", to = out }
  rules.loops { from = "json/loops", where = "payload.exists(x, payload.exists(y, x.id == y.id))", to = out }
  bridges.nng.sub.in {
    enable = true, sub_url = "tcp://127.0.0.1:0", mode = listen
    subscription = [
      { remote_topic = field, local_topic = "nng/{json:id}" }, { remote_topic = envelope, payload = json }
    ]
  }
  bridges.nng.rep.ask { enable = true, rep_url = "tcp://localhost:0", topics = ["#"] }
  ${patternBlocks.join('')}`;

let gateway: WatchedGateway;
let api: string;

async function start(conf: string): Promise<void> {
  const port = await freePort();
  api = `http://127.0.0.1:${port}/api/v4`;
  gateway = await startTarget(`${conf}
    listeners.tcp.bind = "127.0.0.1:0"
    persistence.enable = false
    http_server { port = ${port}, username = admin, password = right-Pw, users.viewer.password = right-Pw }`);
}

beforeAll(() => start(CONF), START_LIMIT_MS);

afterAll(() => gateway.stop());

let names = 0;
/** V8 is slowest with names that it has not seen. */
const member = (): string => `"${(names++).toString(36)}_":1`;
let draw = 1;
function familiar(): string {
  draw = (draw * 48_271) % 0x7fffffff;
  return `"n${draw % 200}":1`;
}
const many = (count: number, item: () => string): string => Array.from({ length: count }, item).join();

/** Each with about `count` values. */
const SHAPES: Record<string, (count: number) => string> = {
  'one wide object': (count) => `{${many(count / 2, member)}}`,
  'objects that all differ': (count) => `[${many(count / 201, () => `{${many(100, member)}}`)}]`,
  'a few names in ever new orders': (count) => `[${many(count / 201, () => `{${many(100, familiar)}}`)}]`,
  'empty objects': (count) => `[${many(count / 2, () => '{}')}]`,
  'nested lists': (count) => '['.repeat(count) + ']'.repeat(count),
  'integers beyond 2^53': (count) => `[${many(count, () => '18014398509481985')}]`,
  'a number of a million digits': () => '9'.repeat(1e6),
  'a long text, nested': () => `${'[1,'.repeat(1500)}"${'123456789012345 '.repeat(60_000)}"${']'.repeat(1500)}`,
};

/** Returns the reason codes. */
async function publish(topics: readonly string[], payload: () => string): Promise<number[]> {
  const wire = await Wire.client(gateway.port, 'documents');
  wire.codes.clear();
  for (const topic of topics) {
    wire.send(bytesOf.publish(topic, Buffer.from(payload()), { qos: 1 }));
    await wire.ping();
  }
  wire.drop();
  return [...wire.codes.keys()];
}

async function sendFrame(url: string, protocol: number, text: string): Promise<void> {
  const frame = Buffer.from(`12345678${text}`, 'latin1');
  frame.writeBigUInt64BE(BigInt(text.length));
  await once(spPeer(url, protocol).end(frame), 'close');
}

const headersOf = (user: string) => ({
  'content-type': 'application/json',
  authorization: `Basic ${btoa(`${user}:right-Pw`)}`,
});

async function call(path: string, body: string, user = 'admin'): Promise<number> {
  const response = await fetch(`${api}/${path}`, { method: 'POST', body, headers: headersOf(user) });
  await response.arrayBuffer();
  return response.status;
}

/** An attack that closes its own connections. */
const bears = (work: () => Promise<unknown>): Promise<void> => withstands(gateway, () => work().then(() => []));

describe.each(Object.entries(SHAPES))('JSON, %s:', (_, shape) => {
  const inEachSize = (send: (text: () => string) => Promise<unknown>): Promise<void> =>
    bears(async () => {
      for (const count of [440, MOST_VALUES, 100_000, 500_000]) await send(() => shape(count));
    });

  test('for checks and rules', () =>
    inEachSize((text) => publish(['json/check', 'json/copy', 'json/loop', 'json/flags', 'json/loops'], text)));

  test('from NNG peers', () =>
    inEachSize(async (text) => {
      for (const topic of ['field', 'envelope']) await sendFrame(gateway.nng[0], 0x20, `${topic}/${text()}`);
      await sendFrame(gateway.nng[1], 0x30, `\x80\0\0\x01${text()}`);
    }));

  test('in REST calls of a viewer', () =>
    inEachSize(async (text) => {
      expect([400, 413]).toContain(await call('nng/test', text(), 'viewer'));
    }));
});

test('JSON at the limit is read; one value more is refused and counted', async () => {
  const errors = async (): Promise<number> =>
    (await gateway.report(false)).numbers['tidegate_rule_dropped_total/copy/error'];
  const before = await errors();
  const topics = ['json/check', 'json/copy'];
  expect(await publish(topics, () => `{${many(MOST_VALUES / 2, member)}}`)).not.toContain(0x99);
  expect(await errors()).toBe(before);
  expect(await publish(topics, () => `[{${many(MOST_VALUES / 2, member)}}]`)).toContain(0x99);
  expect(await errors()).toBe(before + 1);
});

test.each([...PATTERNS.entries()])('pattern %i, %s, on texts of every length', (n) =>
  bears(async () => {
    for (let length = 1; length < 1e6; length *= 4) {
      const texts = `[${many(Math.min(MOST_VALUES, 1e6 / (length + 4)), () => `"${'a'.repeat(length)}!"`)}]`;
      await publish([`pattern/check/${n}`, `pattern/rule/${n}`], () => texts);
    }
  }),
);

test('HOCON bombs in REST calls stay plain text, also when they are kept and read again', async () => {
  await gateway.stop();
  await start('validation.unique { topics = [t], content = utf8 }');
  const doubling = Array.from({ length: 40 }, (_, n) => `a${n + 1} = \${a${n}}\${a${n}}`).join(', ');
  const bombs = [`a0 = x, ${doubling}`, '['.repeat(4000), 'include "/dev/zero"'];
  return bears(async () => {
    for (const bomb of bombs.flatMap((text) => [text, `", ${text}, b = "`, `""", ${text}, b = """`])) {
      const set = (key: string) => call('config?keep=true', JSON.stringify({ values: { [key]: bomb } }));
      expect([await set('validation.unique.tag'), await set('mqtt'), await call('reload', '')]).toEqual([
        200, 400, 200,
      ]);
      const shown = await (await fetch(`${api}/config`, { headers: headersOf('admin') })).json();
      expect(shown).toMatchObject({ data: { validation: { unique: { tag: bomb } } } });
    }
  });
});

test('a batch of 1,000 publishes to 100 topics each', () => {
  const entry = () => JSON.stringify({ topics: many(100, () => (names++).toString(36)), payload: 'x' });
  return bears(async () => expect(await call('mqtt/publish_batch', `[${many(1000, entry)}]`)).toBe(200));
});
