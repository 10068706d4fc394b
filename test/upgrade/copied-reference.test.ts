// People begin their file as a copy of the reference, which spells out blocks that they do not use.
import { expect, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import type { Key } from '../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../src/gateway/config/schema/schema.ts';
import { conditionsOf } from '../../src/gateway/config/schema/when.ts';
import { DEFAULTS, Sink } from '../../src/gateway/config/sink.ts';

/** By the name of the block, the keys with a default that 3.0.0 has printed. A later one needs addition(). */
const PRINTED = {
  persistence: 'path url broker node lease sync ack_delay interval max_size on_corrupt',
  sparkplug: 'enable request_rebirth certificates max_series max_memory max_payload',
  delayed: 'enable max_delay max_messages max_bytes max_share',
  tls: 'verify verify_name min_version verify_peer',
  properties: 'payload_format_indicator message_expiry_interval will_delay_interval',
  ssl: 'enable verify_peer verify_name min_version',
  websocket: 'max_message_size',
  next_upstream: 'tries timeout',
  topic_routing: 'lost max_sessions max_packet_bytes max_held_bytes memory_bytes',
  limit_rate: 'connects per_ip per_clientid burst ban',
  filter: 'prefix denied messages',
  sites: 'enable topic_prefix max_sites',
  rotation: 'size count',
};

const defaultOf = (key: Key<unknown>): unknown => key.missing(DEFAULTS, '', new Sink());

/** The blocks that `check` reports even at their defaults, unless they are printed, and the keys that prove that. */
function proofsOf(key: Key<unknown>, name: string): (readonly [block: string, keys: string])[] {
  const { inside, doc } = key;
  if (inside === null) return [];
  if (inside.kind !== 'fields') return proofsOf(inside.item, name);
  const fields = Object.entries(inside.fields);
  const valued = fields.filter(([, one]) => typeof (defaultOf(one) ?? {}) !== 'object');
  const promises = valued.some(([, one]) =>
    conditionsOf(one.doc.when).some(
      (when) => when.evenAtDefault || (when.weight === 'access' && defaultOf(one) === true),
    ),
  );
  const isReported = promises || (conditionsOf(doc.when).length > 0 && Boolean(defaultOf(key)));
  const proof = valued.flatMap(([itsName, one]) => (one.doc.isAddition ? [] : itsName)).join(' ');
  const below = fields.flatMap(([itsName, one]) => proofsOf(one, itsName));
  return isReported && proof !== '' ? [[name, proof], ...below] : below;
}

test('a block passes for a copy without the keys that it has got since', () => {
  const distinct = new Set(proofsOf(ROOT, '').map(String));
  expect(distinct).toEqual(new Set(Object.entries(PRINTED).map(String)));
});

test('the unused persistence block of the reference file of 3.0.0 still loads', () => {
  const text = `persistence {
    path = "", url = "", broker = default, node = "", lease = 10s
    sync = ack, ack_delay = 250ms, interval = 100ms, max_size = 1GB, on_corrupt = start
  }`;
  const { config, warnings } = loadConfig({ text: { text, dialect: 'hocon' }, env: {}, cwd: '/' });
  expect([config.persistence.enable, warnings]).toEqual([false, []]);
});

test('a few of its defaults are no copy, and still ask for a store', () => {
  const text = 'persistence { sync = ack, commit_gap = 0, on_corrupt = start }';
  expect(() => loadConfig({ text: { text, dialect: 'hocon' }, env: {}, cwd: '/' })).toThrow(/nothing would be stored/);
});
