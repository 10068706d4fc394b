// Configurations of 0.1.0 mean the same today. The vector holds the files of its etc/, the examples of its documents
// and the texts of its tests, each with the value of every key as 0.1.0 itself read it, defaults included.
import { expect, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { readVector } from './scene.ts';

interface Recorded {
  readonly name: string;
  readonly text: string;
  readonly dialect: 'hocon' | 'toml';
  readonly tree: {
    readonly bridges: { readonly nng: Record<'pub' | 'sub', object> };
    readonly proxy?: Record<string, { bind: unknown }>;
  };
}

const RECORDED = readVector<Recorded[]>('configurations-0.1.0');
/** 0.1.0 ignored NanoMQ's `bridges.mqtt.nodes` with a warning; its entries are bridges now. */
const hasNodes = ({ text }: Recorded): boolean => /\bnodes = /.test(text);

/** These defaults have become "absent", which loses less or admits fewer. A written value still has to be the same. */
const OLD_DEFAULTS: Readonly<Record<string, unknown>> = {
  max_mqueue_len: 1024,
  max_send_queue_len: 1024,
  max_mqueue_bytes: 16 * 1024 * 1024,
  max_session_expiry: 7 * 86_400_000,
  fail_if_no_peer_cert: false,
  proto_ver: 4,
  session_expiry_interval: 0,
};

/** These defaults of an MQTT bridge have another value now. They are put back only if the text lacks the key. */
const CHANGED_DEFAULTS: Readonly<Record<string, unknown>> = { clean_start: true, retain_as_published: false };

function withOldDefaults(tree: unknown, text: string): unknown {
  const old = (key: string, value: unknown): unknown => {
    if (Object.hasOwn(CHANGED_DEFAULTS, key) && !text.includes(key)) return CHANGED_DEFAULTS[key];
    // The rule of an NNG bridge.
    if (Object(value).nng_delimiter !== undefined) return { ...Object(value), qos: Object(value).qos ?? 0 };
    return value ?? OLD_DEFAULTS[key] ?? null;
  };
  return JSON.parse(JSON.stringify(tree), old);
}

/**
 * These have a store without a path, TLS settings beside clear text, only allow rules, or an unknown key in a guard,
 * and are refused.
 */
const OPEN_DOORS =
  /^config\/load\.test\.ts 171$|^etc\/tidegate\.reference\.|^config\/bridges\.test\.ts 217$|^config\/core\.test\.ts 146$/;

test.each(RECORDED.filter((one) => !hasNodes(one) && !OPEN_DOORS.test(one.name)))(
  '$name gives every key the value that it had',
  ({ tree, ...text }) => {
    // One address is shown as a list of one.
    for (const proxy of Object.values(tree.proxy ?? {})) proxy.bind = [proxy.bind];
    expect(withOldDefaults(loadConfig({ text, cwd: '/' }).tree, text.text)).toMatchObject(tree);
  },
);

test('an entry of bridges.mqtt.nodes needs its server once it is switched on', () => {
  const texts = RECORDED.filter(hasNodes);
  expect(texts).toHaveLength(1);
  expect(() => loadConfig({ text: texts[0], cwd: '/' })).not.toThrow();
  const text = { ...texts[0], text: texts[0].text.replace('name = x', 'name = x, enable = true') };
  expect(() => loadConfig({ text, cwd: '/' })).toThrow('bridges.mqtt.x.server');
});

test.each([
  ['', null],
  ['max_send_queue_len = 1024', 1024],
])('max_send_queue_len shows a limit only if one is written: "%s"', (key, limit) => {
  const text = `bridges.mqtt.m { server = "mqtt-tcp://127.0.0.1:1"\n${key} }`;
  const { tree, config } = loadConfig({ text: { text, dialect: 'hocon' }, cwd: '/' });
  expect(tree).toMatchObject({ bridges: { mqtt: { m: { max_send_queue_len: limit } } } });
  expect(config.bridges.mqtt[0].maxSendQueueLen).toBe(limit);
});

test.each([
  ['persistence.path = "t.db"', 'max_send_queue_len = 1024', 1],
  ['persistence.path = "t.db"', 'max_send_queue_len = 1024, queue.max_count = 5000', 0],
  ['persistence.path = "t.db"', '', 0],
  ['', 'max_send_queue_len = 1024', 0],
])("NanoMQ's default gets a warning where it would limit a queue on disk: %s, %s", (store, keys, count) => {
  const text = `${store}\nbridges.mqtt.m { server = "mqtt-tcp://127.0.0.1:1"\n${keys} }`;
  const { warnings } = loadConfig({ text: { text, dialect: 'hocon' }, cwd: '/' });
  expect(warnings.filter((one) => JSON.stringify(one).includes('an outage keeps only 1024'))).toHaveLength(count);
});
