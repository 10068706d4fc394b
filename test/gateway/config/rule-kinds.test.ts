// What `check` says of the keys beside `each`, `silent_for` and `window`.
import { expect, test } from 'vitest';
import { checkRules } from '../../../src/features/rules/part/part.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';

async function warningsOf(keys: string): Promise<string[]> {
  const text = `rules.r { from = "s/+", to = out, ${keys} }`;
  const { config, warnings } = loadConfig({ text: { text, dialect: 'hocon' } });
  await checkRules(config);
  return warnings.flatMap(({ key, message }) => (key.startsWith('rules') ? `${key}: ${message}` : []));
}

test.each([
  ['silent_for = 1m, each = payload', 'rules.r.each: cannot be used with silent_for'],
  ['silent_for = 1m, throttle = 1s', 'rules.r.throttle: cannot be used with silent_for'],
  ['silent_for = 1m, to = "a/{json:id}"', 'rules.r.to: {json:id} cannot be used with silent_for'],
  ['silent_for = 1m, to = "a/{key}"', 'rules.r.to: {key} cannot be used with silent_for'],
  ['silent_for = 1m, set.t = "payload.t"', 'set has only topic, silent, last and now'],
  ['silent_for = 1m, where = silent', 'rules.r.where: Unknown variable: silent'],
  ['set.t = last', 'set has it in a rule with silent_for'],
  ['where = active', 'where and set have it in a rule with for'],
  ['for = 1m, where = "since < now"', 'set has it in a rule with for'],
  [`where = "unpack(payload, 0, 'u8') > 1"`, 'rules.r.where: unpack(payload, ...) needs payload = bytes'],
  [`payload = bytes, set.a = "unpack(payload, 0, 'u16')"`, 'rules.r.set.a: unpack() has no type "u16"'],
  [`payload = bytes, every = 1s, hold = 0, set.a = "unpack(payload, 0, 'u8')"`, 'the payload of set is the sample'],
  ['value = "fromHex(payload)"', 'rules.r.value: fromHex(payload) needs payload = text'],
  ['set.a = "size(fromBase64( payload ))"', 'needs payload = text'],
  ['payload = bytes, where = "size(fromHex(payload)) > 1"', 'needs payload = text'],
  ['window = 7m', 'rules.r.window: must be at least 1s and divide a day'],
  ['window = 500ms', 'rules.r.window: must be at least 1s'],
  ['window = 2d', 'rules.r.window: '],
  ['window = 1m, silent_for = 1m', 'rules.r.silent_for: cannot be used with window'],
  ['window = 1m, throttle = 1m', 'rules.r.throttle: cannot be used with window'],
  ['window = 1m, changed = payload', 'rules.r.changed: cannot be used with window'],
  ['window = 1m, to = "a/{json:id}"', 'a topic first, in a rule with to = "device/{json:id}"'],
  ['window = 1m, each = payload, to = "a/{item:name}"', `each = "keyBy(..., 'name')"`],
  ['window = 1m, set.t = "payload.t"', 'with window, set has only topic, key, start'],
  ['window = 1m, where = "mean > 1"', 'set has it in a rule with window'],
  ['window = 1m, value = "payload."', 'rules.r.value: '],
  ['window = 1m, time = item', 'rules.r.time: Unknown variable: item'],
  ['window = 1m, each = payload', 'rules.r.to: the results of the items could not be told apart'],
  ['each = "payload."', 'rules.r.each: '],
  ['each = payload, to = "b/{item}"', 'rules.r.to: {item} is not a placeholder'],
  ['each = payload, to = "b/{item.name}"', 'rules.r.to: {item.name} is not a placeholder'],
  ['each = payload, to = "b/{key:a}"', 'rules.r.to: {key:a} is not a placeholder'],
  ['each = payload, payload = text', 'rules.r.each: with payload = text'],
  ['each = "payload.a[0]", payload = bytes', 'rules.r.each: with payload = bytes'],
  ['each = rawPayload', 'rules.r.each: rawPayload is never'],
  ['each = topic', 'rules.r.each: the value must be a map or a list'],
  ['each = "payload.a > 1"', 'rules.r.each: the value must be a map or a list'],
])('%s is refused', async (keys, problem) => {
  await expect(warningsOf(keys)).rejects.toThrow(problem);
});

test.each([
  ['to = "a/{key}"', ['rules.r.to: {key} stays as it is without each']],
  ['each = payload, to = "a/{1}/{key}/{item:a#b}", fallback_topic = other', []],
  ['each = "payload.a.map(x, x)", set.v = item', []],
  ['each = "{1: 2}"', []],
  ['payload = text, value = "fromHex(payload)"', []],
  ['payload = json, value = "fromBase64(payload)"', []],
  ['enable = false, value = "fromHex(payload)"', []],
  [`each = "payload.split(',')", payload = text`, []],
  ['to = "a/{item}"', []],
  ['window = 1m, each = payload, set.name = key', []],
  [`window = 1m, each = payload, where = "key == 'a'"`, []],
  ['value = payload', []],
  [`where = "payload != 'nan'"`, [expect.stringMatching(/^rules.r.where: the payload nan .* payload = text$/)]],
  [`set.a = "payload in ['err', 'inf']"`, [expect.stringContaining('rules.r.set: the payload inf is read as null')]],
  [`where = "payload != 'nan'", payload = text`, []],
  [`where = "payload.a != 'nan'", changed = "payload == 'Inf'"`, []],
  ['value = payload, set.a = topic', [expect.stringContaining('has no effect with silent_for, set or to_table')]],
  ['value = payload, silent_for = 1m', [expect.stringContaining('has no effect with silent_for')]],
  ['value = payload, for = 1m, where = active', [expect.stringMatching(/with for: .*where = "payload.active"/)]],
  ['value = payload, set.a = mean, window = 1m', []],
  [`where = "unpack(fromHex(payload.a), 0, 'u8') > 1"`, []],
  ['window = 1d, each = "flatten(payload)", value = item, time = "payload.t", wait = 0, to = "a/{key}"', []],
  ['silent_for = 1m, where = "payload.t > 0", changed = "payload.t", by = 1, retain = true', []],
])('%s gives the warnings %j', async (keys, warnings) => {
  expect(await warningsOf(keys)).toEqual(warnings);
});

const INFLUX = 'url = "http://127.0.0.1:8086/write?db=d"';
const ITEMS = 'window = 1m, each = payload';
const TIMED = 'set { topic = topic, time = "payload.t" }';

test.each([
  [`${INFLUX}, tags = [topic]`, [ITEMS], 'overwrite each other'],
  [`${INFLUX}, tags = [topic]`, [`${ITEMS}, set { topic = topic, name = key, v = mean }`], 'overwrite each other'],
  ['path = t.db, key = [topic]', [ITEMS], 'overwrite each other'],
  [`${INFLUX}, tags = [topic, key]`, [ITEMS], null],
  [`${INFLUX}, tags = [name]`, [`${ITEMS}, set { name = key, v = mean }`], null],
  [`${INFLUX}, tags = []`, [`${ITEMS}, set.volt = "key == 'volt' ? dyn(mean) : null"`], null],
  ['path = t.db', [ITEMS], null],
  ['path = t.db, key = [topic]', [TIMED, 'set { topic = topic, v = payload }'], null],
  ['path = t.db, key = [topic]', [`${TIMED}, set.v = payload`, 'set { topic = topic, V = payload }'], 'has no time'],
  ['path = t.db, key = [topic]', ['window = 1m', 'set { topic = topic, payload = payload }'], 'has no time'],
  ['path = t.db, key = [topic]', [TIMED, 'set { topic = topic, time = now }'], null],
])('a table with %s and the rules %j has the problem %s', (table, rules, problem) => {
  const blocks = rules.map((keys, i) => `rules.r${i} { from = "s/+", to_table = t, ${keys} }`);
  const load = (): unknown =>
    loadConfig({ text: { text: `tables.t { ${table} }\n${blocks.join('\n')}`, dialect: 'hocon' } });
  if (problem === null) expect(load).not.toThrow();
  else expect(load).toThrow(problem);
});

test.each([
  ['', 'result/{1}', 'result/+/a', true],
  ['', '{topic}/done', 'in/+/done', true],
  ['', 'result/{1}', 'other/+', false],
  ['', '', '#', false],
  ['order = topic', 'result/{1}', 'result/+', false],
  ['order = none', 'result/{1}', 'result/+', false],
  ['affinity = topic', 'result/{1}', 'result/+', false],
])('workers with "%s" and results on %j, and a window of %s: the order is named: %s', (keys, result, from, isNamed) => {
  const text = `rules.r { from = "${from}", window = 1m, to = out }
    bridges.nng.req.w { enable = true, req_url = "ipc:///tmp/w.ipc"
      work = [{ local_topic = "in/#", result_topic = "${result}" }], ${keys} }`;
  const { warnings } = loadConfig({ text: { text, dialect: 'hocon' } });
  expect(warnings.some(({ message }) => message.includes('order = topic'))).toBe(isNamed);
});
