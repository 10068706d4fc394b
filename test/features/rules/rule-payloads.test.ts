// One table of awkward payloads through every kind of rule. features/tables runs it through every database.
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { FakeClock } from '../../harness/clock.ts';
import { testGateway } from '../../harness/gateway.ts';
import { Plant } from '../../harness/plant.ts';
import { until } from '../../harness/wait.ts';
import { AWKWARD, BROKEN, earlierOf, GONE, LAST_VALUES, MEANT, READING } from './awkward.ts';

const RULES = {
  set: `set.v = "${READING}"`,
  value: `value = "[${READING}]"`,
  each: `each = "[${READING}]", set.v = item`,
  every: `every = 10s, hold = 0, value = "${READING}"`,
  doubled: `every = 10s, hold = 0, value = "type(${READING}) == string ? dyn(${READING}) : dyn(double(${READING}))"`,
  window: `window = 10s, value = "${READING}", set { count = count, last = last }`,
  for: `for = 5s, where = "${READING} != null", set.v = "${READING}"`,
  silent: `silent_for = 5s, where = "${READING} != 7 && ${READING} != 'before' && ${READING} != null", set.v = silent`,
};

it('every kind of rule finds the same value in a payload', async () => {
  const clock = new FakeClock();
  const rules = Object.entries(RULES).map(
    ([name, keys]) => `rules.${name} { from = "in/+", to = "out/${name}/{1}", ${keys} }`,
  );
  const made = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\n${rules.join('\n')}`, 0, clock);
  const client = await connectAsync(`mqtt://127.0.0.1:${made.port}`, { keepalive: 0 });
  const last = new Map<string, unknown>();
  onTestFinished(async () => {
    await client.endAsync(true);
    let isOver = false;
    void made.stop().finally(() => (isOver = true));
    await until(() => {
      clock.advance(100);
      return isOver;
    });
  });
  client.on('message', (topic, payload) => last.set(topic, JSON.parse(payload.toString())));
  await client.subscribeAsync('out/#');
  for (const [i, [payload, value]] of AWKWARD.entries())
    for (const one of [earlierOf(value), payload]) await client.publishAsync(`in/${i}`, one, { qos: 1 });
  for (let second = 0; second < 12; second++) {
    clock.advance(1000);
    await client.publishAsync('unheard', '', { qos: 1 });
  }
  const resultsOf = (rule: string): unknown[] => AWKWARD.map((_, i) => last.get(`out/${rule}/${i}`));
  for (const rule of ['set', 'each']) expect(resultsOf(rule)).toEqual(LAST_VALUES.map((v) => ({ v })));
  expect(resultsOf('value')).toEqual(LAST_VALUES.map((v) => [v]));
  for (const rule of ['every', 'doubled'])
    expect(resultsOf(rule)).toEqual(LAST_VALUES.map((value) => (value === null ? undefined : { value })));
  const hasValue = AWKWARD.map(([, value]) => value !== GONE && value !== BROKEN);
  expect(resultsOf('for')).toEqual(LAST_VALUES.map((v, i) => (hasValue[i] ? { v } : undefined)));
  expect(resultsOf('silent')).toEqual(hasValue.map((has) => (has ? { v: true } : undefined)));
  // A window needs numbers, and so takes those in quotes too.
  const windowOf = ([, value]: (typeof AWKWARD)[number]): object | undefined => {
    if (typeof value === 'string') return Number.isNaN(Number(value)) ? undefined : { count: 1, last: Number(value) };
    return typeof value === 'number' ? { count: 2, last: value } : { count: 1, last: 7 };
  };
  expect(resultsOf('window')).toEqual(AWKWARD.map(windowOf));
  const broken = AWKWARD.filter(([, value]) => value === BROKEN).length;
  // A window has no use for text, so one that begins with a bracket is more likely a broken list.
  const bracketed = LAST_VALUES.filter((value) => /^[[{]/.test(String(value))).length;
  expect(made.gateway.rules.list().map(({ dropped }) => dropped.error)).toEqual(
    Object.keys(RULES).map((name) => broken + (name === 'window' ? bracketed : 0)),
  );
});

it('every kind of rule finds the value that the device meant', async () => {
  const kinds = (expression: string): string[] => [
    `set.v = "${expression}"`,
    `value = "{'v': ${expression}}"`,
    `each = "[${expression}]", set.v = item`,
    `every = 10s, hold = 0, value = "${expression}", set.v = "payload.value"`,
    `for = 5s, where = "dyn(${expression}) != null", set.v = "${expression}"`,
    `window = 10s, value = "${expression}", set.v = last`,
  ];
  const rules = MEANT.flatMap(([expression], i) =>
    kinds(expression).map((keys, kind) => `rules.r${i}-${kind} { from = "in/${i}", to = "out/${i}/${kind}", ${keys} }`),
  );
  const plant = await Plant.with(rules.join('\n'));
  const desk = await plant.join('desk', 'out/#');
  desk.publish(MEANT.map(([, payload], i) => ({ topic: `in/${i}`, payload, qos: 1, retain: false })));
  await plant.run(12_000);
  const last = new Map(desk.received.map(({ topic, payload }) => [topic, JSON.parse(String(payload)).v]));
  const found = MEANT.map((_, i) => kinds('').map((_, kind) => last.get(`out/${i}/${kind}`) ?? null));
  // A window takes text for the number that it spells.
  const numberOf = (value: unknown): unknown =>
    value !== null && Number.isFinite(Number(value)) ? Number(value) : null;
  expect(found).toEqual(MEANT.map(([, , value]) => [...Array(5).fill(value), numberOf(value)]));
});
