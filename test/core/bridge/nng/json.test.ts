// The JSON form of a message and its time, through the bridges of a whole gateway.
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { PUBLISH } from '../../../../src/core/mqtt/packet-type.ts';
import { timeIn } from '../../../../src/core/mqtt/time-property.ts';
import {
  createGateway,
  type EmbeddedGateway,
  type Fields,
  type Protocol,
  type ReceivedMessage,
  type SpSocket,
} from '../../../../src/tools/library/library.ts';
import * as arbitrary from '../../../harness/arbitrary.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { needs } from '../../../harness/system.ts';
import { Conditions } from '../../../harness/wait.ts';

const folder = tempFolder();

const FULL = 'frame = payload, payload = json, metadata = true';
const REP = 'bridges.nng.rep.r { enable = true, rep_url = "inproc://r", topics = ["#"], publish = true }';
const NO_BYTES = new Uint8Array(0);
const GIVEN_MS = 1_780_000_000_000;

class Mailbox<T> {
  private readonly items: T[] = [];
  private readonly conditions = new Conditions();

  put(item: T): void {
    this.items.push(item);
    this.conditions.check();
  }

  async next(): Promise<T> {
    if (this.items.length === 0) await this.conditions.wait(() => this.items.length > 0);
    return this.items.shift() as T;
  }
}

/** A gateway, and the local processes around it. */
class Box {
  readonly gateway: EmbeddedGateway;
  private readonly lines: { id: string; fields?: Fields }[] = [];
  private requester: SpSocket | null = null;

  constructor(conf: string, store: string) {
    const persistence = store === '' ? 'enable = false' : `enable = true, path = "${folder}/${store}"`;
    const hocon = `listeners.tcp.bind = "127.0.0.1:0"\npersistence { ${persistence} }\n${conf}`;
    this.gateway = createGateway({ hocon }, { log: (_level, id, fields) => this.lines.push({ id, fields }) });
  }

  logged(id: string): unknown[] {
    return this.lines.filter((line) => line.id === id).map(({ fields }) => fields);
  }

  subscriber(topicFilter: string): Mailbox<ReceivedMessage> {
    const messages = new Mailbox<ReceivedMessage>();
    this.gateway.subscribe(topicFilter, (message) => messages.put(message), { qos: 2 });
    return messages;
  }

  async peer(protocol: Protocol, name: string): Promise<{ frames: Mailbox<string>; send(frame: string): void }> {
    const socket = this.gateway.socket(protocol);
    const frames = new Mailbox<string>();
    const take = (bytes: Uint8Array, start: number, end: number): void =>
      frames.put(Buffer.from(bytes.subarray(start, end)).toString());
    socket.onMessage(take);
    if (protocol === 'sub0') socket.subscribe(NO_BYTES);
    if (protocol === 'rep0')
      socket.onRequest?.((bytes, start, end, answer) => {
        take(bytes, start, end);
        answer(Buffer.from('done'));
      });
    socket.dial(`inproc://${name}`);
    const bridgeHasPeer = () => this.gateway.bridges().some((one) => one.name === name && one.peers.length > 0);
    await expect.poll(() => socket.pipes().length > 0 && bridgeHasPeer(), { interval: 2 }).toBe(true);
    return { frames, send: (frame) => void socket.send(NO_BYTES, Buffer.from(frame), 0, Buffer.byteLength(frame)) };
  }

  /** The answer of the rep bridge, as text. */
  ask(request: object | string): Promise<string> {
    if (this.requester === null) (this.requester = this.gateway.socket('req0')).dial('inproc://r');
    return new Promise((resolve) =>
      this.requester?.request?.(Buffer.from(typeof request === 'string' ? request : JSON.stringify(request)), 20_000, {
        reply: (bytes, start, end) => resolve(Buffer.from(bytes.subarray(start, end)).toString()),
        ended: resolve,
      }),
    );
  }

  async read(topic: string, more: object = {}) {
    return JSON.parse(await this.ask({ topic, metadata: true, ...more }));
  }
}

async function start(conf: string, store = ''): Promise<Box> {
  const box = new Box(conf, store);
  await box.gateway.start();
  onTestFinished(() => box.gateway.stop());
  return box;
}

/** Waits until a time that is taken again would differ from this one. */
function passed(timeMs: number): Promise<void> {
  return expect.poll(Date.now, { interval: 2 }).toBeGreaterThan(timeMs + 1);
}

test('any message, with any bytes and properties, survives each way out and back in', async () => {
  const box = await start(`${REP}
    bridges.nng.pair.p { enable = true, pair_url = "inproc://p"
      forwards = [{ local_topic = "a/#", qos = 2, ${FULL} }], subscription = [{ ${FULL} }] }
    bridges.nng.req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = "a/#", ${FULL} }]
      requests = [{ local_topic = "a/#", response_filter = "#", response_topic = "done", ${FULL} }] }
    bridges.nng.pub.s { enable = true, pub_url = "inproc://s", forwards = [{ local_topic = "b/#", ${FULL} }] }`);
  const [pair, worker, again] = [
    await box.peer('pair0', 'p'),
    await box.peer('rep0', 'w'),
    await box.peer('sub0', 's'),
  ];
  const back = box.subscriber('b/#');
  const messages = fc.record({
    topic: arbitrary.topicName,
    payload: fc.oneof(
      arbitrary.binary,
      arbitrary.text.map((text) => Buffer.from(text)),
      fc.constant(Buffer.from('\ufeff1')),
    ),
    qos: fc.constantFrom(0, 1, 2),
    retain: fc.boolean(),
    // The interval runs down, and the reply to a request must not come back on a topic of this test.
    properties: arbitrary
      .properties(PUBLISH, ['topicAlias', 'subscriptionIdentifiers', 'messageExpiryInterval'])
      .map((all) => (all?.responseTopic === undefined ? all : { ...all, responseTopic: `re/${all.responseTopic}` })),
  });
  const comparable = ({ topic, payload, qos, retain, properties }: ReceivedMessage) => {
    const correlationData = properties?.correlationData && [...properties.correlationData];
    return { topic, payload: [...payload], qos, retain, ...properties, correlationData };
  };
  const survives = fc.asyncProperty(messages, async (message) => {
    await box.gateway.publish(`a/${message.topic}`, message.payload, message);
    const ways = [await pair.frames.next(), await worker.frames.next(), await worker.frames.next()];
    const [first, ...others] = ways.map((text) => JSON.parse(text));
    if (message.retain && message.payload.length > 0) others.push((await box.read(first.topic)).messages[0]);
    expect(first.time).toBeTypeOf('number');
    for (const other of others) expect(other).toEqual(first);
    const returned = { ...first, topic: `b/${message.topic}` };
    pair.send(JSON.stringify(returned));
    expect(await box.ask(returned)).toBe('{"ok":true}');
    for (let way = 0; way < 2; way++) {
      expect(comparable(await back.next())).toEqual(comparable({ ...message, topic: returned.topic }));
      expect(JSON.parse(await again.frames.next())).toEqual(returned);
    }
  });
  await fc.assert(survives, { numRuns: 150 });
  expect(box.logged('NNG-IGNORED')).toEqual([]);
});

test('properties cross in both directions under their documented names', async () => {
  const box = await start(`${REP}
    bridges.nng.pub.s { enable = true, pub_url = "inproc://s", forwards = [{ local_topic = "#", ${FULL} }] }`);
  const [device, { frames }] = [box.subscriber('ask'), await box.peer('sub0', 's')];
  const properties = { message_expiry_interval: 3600, response_topic: 're', correlation_data: 'AP8=' };
  await box.ask({ topic: 'ask', payload: { a: 1 }, properties: { ...properties, user_properties: { unit: 'C' } } });
  expect((await device.next()).properties).toEqual({
    messageExpiryInterval: 3600,
    responseTopic: 're',
    correlationData: Buffer.of(0, 255),
    userProperties: [['unit', 'C']],
  });
  expect(JSON.parse(await frames.next())).toEqual({
    topic: 'ask',
    qos: 0,
    retain: false,
    time: expect.any(Number),
    properties: { ...properties, message_expiry_interval: expect.closeTo(3600, -2), user_properties: [['unit', 'C']] },
    payload: '{"a":1}',
  });
});

test('frames and answers without metadata keep their bytes', async () => {
  const box = await start(`${REP}
    bridges.nng.pub.s { enable = true, pub_url = "inproc://s"
      forwards = [{ local_topic = "#", frame = payload, payload = json }] }`);
  const { frames } = await box.peer('sub0', 's');
  await box.gateway.publish('a', 'text', { retain: true, properties: { contentType: 'x' } });
  await box.gateway.publish('b', Buffer.of(0, 255), { retain: true, qos: 1 });
  expect([await frames.next(), await frames.next(), await box.ask({ topic: '+' })]).toEqual([
    '{"topic":"a","qos":0,"retain":true,"payload":"text"}',
    '{"topic":"b","qos":1,"retain":true,"payload":"AP8=","encoding":"base64"}',
    '{"messages":[{"topic":"a","payload":"text","qos":0},{"topic":"b","payload_base64":"AP8=","qos":1}]}',
  ]);
});

test('a rep bridge publishes bytes in each spelling, and refuses what is invalid', async () => {
  const box = await start(REP);
  const got = box.subscriber('a');
  for (const [members, hex] of [
    [{ payload: 'AP8=', encoding: 'base64' }, '00ff'],
    [{ payload_base64: 'AP8=' }, '00ff'],
    [{ payload: null, payload_base64: '' }, ''],
    [{ payload: '1', payload_base64: '77u/MQ==' }, 'efbbbf31'],
  ] as const) {
    expect(await box.ask({ topic: 'a', ...members })).toBe('{"ok":true}');
    expect(Buffer.from((await got.next()).payload).toString('hex')).toBe(hex);
  }
  for (const [members, error] of [
    [{ payload: 'A*8=', encoding: 'base64' }, 'payload must be base64'],
    [{ payload_base64: 'AP8' }, 'payload_base64 must be base64'],
    [{ payload: '', properties: { response_topic: 'a/#' } }, 'properties.response_topic must be a topic'],
    [{ payload: '', properties: { correlation_data: 'id-1' } }, 'properties.correlation_data must be base64'],
  ] as const)
    expect(await box.ask({ topic: 'a', ...members })).toContain(`{"error":"${error}`);
});

test('the answer and the log name the members that were ignored', async () => {
  const box = await start(`${REP}
    bridges.nng.pull.i { enable = true, pull_url = "inproc://i", subscription = [{ local_topic = "in/{topic}", ${FULL} }] }`);
  const misspelt = { topic: 'a', payload: '1', retained: true, time: 1_780_000_000, properties: { contentType: 'x' } };
  const members = ['retained', 'properties.contentType', 'time'];
  expect(JSON.parse(await box.ask(misspelt))).toEqual({ ok: true, ignored: members });
  expect(await box.ask({ topic: 'a', paylod: '1' })).toBe('{"messages":[],"ignored":["paylod"]}');
  const got = box.subscriber('in/#');
  (await box.peer('push0', 'i')).send(JSON.stringify(misspelt));
  expect(await got.next()).toMatchObject({ topic: 'in/a', retain: false, properties: null });
  expect(box.logged('NNG-IGNORED')).toContainEqual({ bridge: 'r', type: 'rep', topic: 'a', members });
  expect(box.logged('NNG-IGNORED')).toContainEqual({ bridge: 'i', type: 'pull', topic: 'in/a', members });
});

test.each([
  ['many values', 3500, 1],
  ['large values', 30, 100_000],
])('after pages through %s, also when the last one read is deleted', async (_what, count, bytes) => {
  const box = await start(REP);
  const topics = Array.from({ length: count }, (_, i) => `s/${(i * 7919) % count}/${i % 3}`);
  for (const topic of topics) await box.gateway.publish(topic, 'x'.repeat(bytes), { retain: true });
  const pages: string[][] = [];
  for (let more = true, after: string | undefined; more; ) {
    await new Promise(setImmediate);
    const answer = await box.read('s/#', { after });
    pages.push(answer.messages.map(({ topic }: { topic: string }) => topic));
    [more, after] = [answer.more, answer.messages.at(-1).topic];
    await box.gateway.publish(String(after), '', { retain: true });
  }
  expect(pages.flat()).toEqual(topics.sort());
  expect(pages.length).toBeGreaterThan(2);
});

test('the time of arrival is the same after a backlog and a restart, wherever the message has waited', async () => {
  const conf = `${REP}
    bridges.nng.push.spool { enable = true, push_url = "inproc://spool", spool = 1MB
      forwards = [{ local_topic = "a", qos = 1, remote_topic = "{topic} {time}", nng_delimiter = "|" }] }
    bridges.nng.req.work { enable = true, req_url = "inproc://work"
      work = [{ local_topic = "a", result_topic = "result", ${FULL} }] }
    bridges.nng.pub.state { enable = true, pub_url = "inproc://state"
      forwards = [{ local_topic = "a", retain = retained, ${FULL} }] }`;
  const before = await start(conf, 'restart');
  const fromMs = Date.now();
  await before.gateway.publish('a', '1', { qos: 1, retain: true });
  const [{ time }] = (await before.read('a')).messages;
  expect([time >= fromMs, time <= Date.now()]).toEqual([true, true]);
  await before.gateway.stop();
  await passed(time);
  const box = await start(conf, 'restart');
  const results = box.subscriber('result');
  expect(await (await box.peer('pull0', 'spool')).frames.next()).toBe(`a ${time}|1`);
  expect(JSON.parse(await (await box.peer('rep0', 'work')).frames.next()).time).toBe(time);
  expect(JSON.parse(await (await box.peer('sub0', 'state')).frames.next()).time).toBe(time);
  expect((await box.read('a')).messages[0].time).toBe(time);
  expect(Buffer.from((await results.next()).payload).toString()).toBe('done');
});

test.each([
  ['timestamps', 'timestamps = true'],
  ['batches', 'batch { topic = "batches/a", max_delay = 0 }'],
])('a retained value that is sent again keeps its time, or has none: %s', async (name, keys) => {
  // Elsewhere, uptime has whole seconds, so a restart may shift stored times by up to one.
  await needs('/proc');
  const bridge = (name: string, { gateway }: Box, rules: string): string =>
    `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${gateway.addresses[0].port}", proto_ver = 5, ${rules} }`;
  const remote = await start('');
  await remote.gateway.publish('s/fetched', '1', { qos: 1, retain: true });
  const fetches = 'subscription = [{ remote_topic = "s/#", local_topic = "", qos = 1, retain = true }]';
  const before = await start(`${REP}\n${bridge('down', remote, fetches)}`, name);
  await before.subscriber('s/fetched').next();
  await before.ask({ topic: 's/given', payload: '1', qos: 1, retain: true, time: GIVEN_MS });
  await before.gateway.publish('s/own', '1', { qos: 1, retain: true });
  const timesOn = async (box: Box): Promise<unknown[]> =>
    (await box.read('s/#')).messages.map(({ time }: { time?: number }) => time ?? null);
  const times = await timesOn(before);
  expect(times).toEqual([null, GIVEN_MS, expect.any(Number)]);
  await before.gateway.stop();
  await passed(Number(times[2]));
  const hub = await start(`${REP}\ntopics.unpack = ["batches/+"]`);
  const got = hub.subscriber('s/#');
  await start(bridge('up', hub, `${keys}, forwards = [{ local_topic = "s/#", stored = true }]`), name);
  const all = [await got.next(), await got.next(), await got.next()].sort((a, b) => a.topic.localeCompare(b.topic));
  expect(all.map(({ properties }) => timeIn(properties))).toEqual(times);
  // Only a batch can say that a time is unknown.
  expect(await timesOn(hub)).toEqual(name === 'batches' ? times : [expect.any(Number), ...times.slice(1)]);
});

test.each(['', 'proto_ver = 5'])('with %j, a fetched value has no time, but its update has', async (key) => {
  const remote = await start('');
  await remote.gateway.publish('s', '1', { qos: 1, retain: true });
  const box = await start(`${REP}
    bridges.mqtt.down { server = "mqtt-tcp://127.0.0.1:${remote.gateway.addresses[0].port}"
      ${key}
      subscription = [{ remote_topic = s, qos = 1 }] }`);
  const values = box.subscriber('s');
  const nextTime = async (): Promise<unknown> => {
    await values.next();
    return (await box.read('s')).messages[0].time ?? null;
  };
  expect(await nextTime()).toBeNull();
  await remote.gateway.publish('s', '2', { qos: 1, retain: true });
  expect(await nextTime()).toEqual(expect.any(Number));
});

test('every number in a payload keeps its text, and a refusal names its cause and place', async () => {
  const box = await start(`${REP}
    bridges.nng.pair.p { enable = true, pair_url = "inproc://p", subscription = [{ ${FULL} }] }
    bridges.nng.pair.q { enable = true, pair_url = "inproc://q"
      subscription = [{ local_topic = "n", frame = payload, payload = json }] }`);
  const [peers, heard] = [[await box.peer('pair0', 'p'), await box.peer('pair0', 'q')], box.subscriber('n')];
  const number = fc.stringMatching(/^-?(0|[1-9]\d{0,24})(\.\d{1,24})?([eE][+-]?\d{1,3})?$/);
  const drawn = fc.asyncProperty(number, number, fc.jsonValue(), fc.boolean(), async (a, b, other, bare) => {
    const [spaced, tight] = [JSON.stringify(other, null, 1), JSON.stringify(other)];
    const payload = bare ? a : `{ "\\u00b0C": ${a}, "payload" : [${b}, "\\" ]", ${spaced}] }`;
    const text = `{"payload": 1, "topic": "n", "payload": ${payload} , "from": {"payload": 2}}`;
    const wanted = bare ? a : `{"°C":${a},"payload":[${b},"\\" ]",${tight}]}`;
    for (const peer of peers) peer.send(text);
    expect(await box.ask(text)).toBe('{"ok":true}');
    for (let i = 0; i < 3; i++) expect(Buffer.from((await heard.next()).payload).toString()).toBe(wanted);
  });
  await fc.assert(drawn, { numRuns: 60 });

  const [invalid, problem] = ['{"topic": "n", "payload": NaN}', 'not valid JSON at column 27: JSON has no NaN'];
  expect(await box.ask(invalid)).toContain(problem);
  peers[0].send(invalid);
  await expect.poll(() => JSON.stringify(box.logged('NNG-DROPPED'))).toContain(problem);
});
