// Bridges of the types req and rep: MQTT 5 clients ask a local process, local processes ask for retained values and
// publish. The peers are sockets of the library; test/core/sp/requests.test.ts shows that their requests match libnng's
// byte for byte.
import mqtt, { type IClientPublishOptions, type MqttClient } from 'mqtt';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { OnRequest, SpSocket } from '../../src/core/sp/sp.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { HEAD } from '../harness/nng-gateway.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../harness/sp-sockets.ts';

let gateway: TestGateway;
const clients: MqttClient[] = [];
const sockets: SpSocket[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.endAsync(true)));
  await Promise.all(sockets.splice(0).map((socket) => socket.stop(50)));
  await gateway.stop();
});

interface Reply {
  readonly topic: string;
  readonly text: string;
  readonly correlation: string;
  readonly status: string;
}
async function requester(at: TestGateway = gateway): Promise<{
  ask: (topic: string, text: string, properties?: IClientPublishOptions['properties']) => Promise<Reply>;
  client: MqttClient;
}> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${at.port}`, { protocolVersion: 5 });
  clients.push(client);
  await client.subscribeAsync('answers/#', { qos: 1 });
  const ask = async (
    topic: string,
    text: string,
    properties: IClientPublishOptions['properties'] = {},
  ): Promise<Reply> => {
    const came = new Promise<Reply>((resolve) => {
      client.once('message', (at, payload, { properties: given }) => {
        const status = String(given?.userProperties?.status ?? 'ok');
        const correlation = given?.correlationData?.toString() ?? '';
        resolve({ topic: at, text: payload.toString(), correlation, status });
      });
    });
    await client.publishAsync(topic, text, { qos: 1, properties });
    return came;
  };
  return { ask, client };
}
async function peer(type: 'req' | 'rep', name: string, handler: OnRequest | null = null): Promise<SpSocket> {
  const socket = testDriver().open(type === 'req' ? 'rep0' : 'req0', SP_DEFAULTS);
  sockets.push(socket);
  const watch = new Watch(socket);
  if (handler !== null) socket.onRequest?.(handler);
  socket.dial(String(gateway.gateway.bridges.get(type, name)?.endpoints[0]?.bound));
  await watch.until(() => watch.count('pipe-up') === 1);
  return socket;
}
function request(socket: SpSocket, body: string): Promise<unknown> {
  return new Promise((resolve) => {
    socket.request?.(Buffer.from(body), 2000, {
      reply: (bytes, start, end) => {
        const text = Buffer.from(bytes.subarray(start, end)).toString();
        resolve(text.startsWith('{') ? JSON.parse(text) : text);
      },
      ended: (how) => resolve(how),
    });
  });
}

describe('across an MQTT bridge that renames topics', () => {
  const WORKER =
    'bridges.nng.req.r { enable = true, req_url = "tcp://127.0.0.1:0", requests = [{ local_topic = "ask/#" }] }';
  const bridge = ({ port }: TestGateway, up: readonly string[], down: readonly string[]): string => `
    bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 5
      forwards = [{ local_topic = "${up[0]}", remote_topic = "${up[1]}" }]
      subscription = [{ remote_topic = "${down[0]}", local_topic = "${down[1]}", qos = 1 }] }`;

  async function expectAnswerAt(caller: TestGateway): Promise<void> {
    await peer('req', 'r', (_bytes, _start, _end, answer) => answer(Buffer.from('42')));
    const { ask } = await requester(caller);
    const properties = { responseTopic: 'answers/1', correlationData: Buffer.from('c') };
    expect(await ask('site7/ask/x', '?', properties)).toMatchObject({
      topic: 'answers/1',
      text: '42',
      correlation: 'c',
    });
  }

  test('a remote caller gets the answer of a local worker', async () => {
    const cloud = await testGateway();
    onTestFinished(cloud.stop);
    gateway = await testGateway(HEAD + WORKER + bridge(cloud, ['reply/#', 'answers/#'], ['site7/ask/#', 'ask/#']));
    await expect.poll(() => [...cloud.gateway.broker.subscriptions()].length).toBe(1);
    await expectAnswerAt(cloud);
  });

  test('a local caller gets the answer of a remote worker', async () => {
    gateway = await testGateway(HEAD + WORKER);
    const box = await testGateway(HEAD + bridge(gateway, ['site7/ask/#', 'ask/#'], ['reply/#', 'answers/#']));
    onTestFinished(box.stop);
    await expectAnswerAt(box);
  });
});

describe('type req', () => {
  const CONF = `${HEAD}bridges.nng.req.r { enable = true, req_url = "tcp://127.0.0.1:0", requests = [
    { local_topic = "rpc/+/ask", timeout = 200ms, qos = 1, response_topic = "answers/{1}" },
    { local_topic = "framed/#", frame = topic, nng_delimiter = ":" } ] }`;

  test('a request whose Response Topic is outside response_filter is dropped and counted', async () => {
    gateway = await testGateway(CONF.replace('timeout = 200ms', 'response_filter = "answers/open/#"'));
    await peer('req', 'r', (bytes, start, end, answer) => answer(bytes.subarray(start, end)));
    const { ask, client } = await requester();
    const first = ask('rpc/k/ask', 'forged', { responseTopic: 'answers/valve' });
    await client.publishAsync('rpc/k/ask', 'fine', { qos: 1, properties: { responseTopic: 'answers/open/k' } });
    expect(await first).toMatchObject({ topic: 'answers/open/k', text: 'fine' });
    expect(await ask('rpc/k/ask', 'default')).toMatchObject({ topic: 'answers/k' });
    expect(gateway.gateway.bridges.get('req', 'r')?.rules[0].dropped).toEqual({ denied: 1 });
  });

  test('a reply goes to the Response Topic with the Correlation Data', async () => {
    gateway = await testGateway(CONF);
    await peer('req', 'r', (bytes, start, end, answer) => answer(Buffer.from(`re:${bytes.subarray(start, end)}`)));
    const { ask } = await requester();
    const properties = { responseTopic: 'answers/mine', correlationData: Buffer.from('c-1') };
    expect(await ask('rpc/k/ask', 'what', properties)).toEqual({
      topic: 'answers/mine',
      text: 're:what',
      correlation: 'c-1',
      status: 'ok',
    });
    expect(await ask('rpc/k/ask', 'again')).toMatchObject({ topic: 'answers/k', text: 're:again', correlation: '' });
    expect(await ask('framed/x', 'body', properties)).toMatchObject({ text: 're:framed/x:body' });
    expect(
      gateway.gateway.bridges.get('req', 'r')?.rules.map(({ matched, forwarded }) => [matched, forwarded]),
    ).toEqual([
      [2, 2],
      [1, 1],
    ]);
  });
  test('without a reply in time the requester gets an error with its Correlation Data', async () => {
    gateway = await testGateway(CONF);
    await peer('req', 'r', () => {});
    const { ask } = await requester();
    const properties = { responseTopic: 'answers/mine', correlationData: Buffer.from('c-2') };
    expect(await ask('rpc/k/ask', 'what', properties)).toEqual({
      topic: 'answers/mine',
      text: '{"error":"timeout"}',
      correlation: 'c-2',
      status: 'error',
    });
    expect(gateway.gateway.bridges.get('req', 'r')?.rules[0].dropped).toEqual({ timeout: 1 });
  });
  test('Correlation Data counts against send_buffer until the request ends', async () => {
    gateway = await testGateway(CONF.replace('requests =', 'send_buffer = 100KB, requests ='));
    const { ask, client } = await requester();
    const properties = { responseTopic: 'answers/mine', correlationData: Buffer.alloc(40_000) };
    const ignored = { ...properties, responseTopic: 'elsewhere' };
    for (let i = 0; i < 2; i++) await client.publishAsync('framed/x', '', { qos: 1, properties: ignored });
    expect((await ask('rpc/k/ask', '', properties)).text).toBe('{"error":"busy"}');
    await peer('req', 'r', (_bytes, _start, _end, answer) => answer(Buffer.from('done')));
    await expect.poll(() => gateway.gateway.bridges.get('req', 'r')?.rules[1].forwarded).toBe(2);
    expect((await ask('framed/x', '', properties)).text).toBe('done');
  });
  test('a request with nowhere to send the reply is dropped and counted', async () => {
    gateway = await testGateway(CONF);
    const { client } = await requester();
    await client.publishAsync('framed/x', 'y', { qos: 1 });
    expect(gateway.gateway.bridges.get('req', 'r')?.rules[1].dropped).toEqual({ 'no-response-topic': 1 });
  });
});

describe('type rep', () => {
  const CONF = `${HEAD}bridges.nng.rep.r { enable = true, rep_url = "tcp://127.0.0.1:0", topics = ["state/#"], publish = true }
    bridges.nng.rep.reader { enable = true, rep_url = "tcp://127.0.0.1:0", topics = "state/a" }`;

  test('a topic gives its retained payload, a filter a list', async () => {
    gateway = await testGateway(CONF);
    const { client } = await requester();
    await client.publishAsync('state/a', '21.5', { qos: 1, retain: true });
    await client.publishAsync('state/b', Buffer.from([0, 255]), { qos: 1, retain: true });
    await client.publishAsync('secret/c', 'hidden', { qos: 1, retain: true });
    const socket = await peer('rep', 'r');
    expect(await request(socket, 'state/a')).toBe('21.5');
    expect(await request(socket, 'state/none')).toEqual({ error: 'not found' });
    expect(await request(socket, 'secret/c')).toEqual({ error: 'not found' });
    const { messages } = (await request(socket, '{"topic":"#"}')) as { messages: { topic: string }[] };
    expect(messages.sort((a, b) => a.topic.localeCompare(b.topic))).toEqual([
      { topic: 'state/a', payload: '21.5', qos: 1 },
      { topic: 'state/b', payload_base64: 'AP8=', qos: 1 },
    ]);
    const reader = await peer('rep', 'reader');
    expect(await request(reader, '{"topic":"state/+"}')).toEqual({
      messages: [{ topic: 'state/a', payload: '21.5', qos: 1 }],
    });
  });
  test('a jump of the wall clock does not expire a retained message', async () => {
    gateway = await testGateway(CONF);
    const { client } = await requester();
    await client.publishAsync('state/a', '21.5', { qos: 1, retain: true, properties: { messageExpiryInterval: 600 } });
    const socket = await peer('rep', 'r');
    const tomorrow = Date.now() + 86_400_000;
    const now = vi.spyOn(Date, 'now').mockReturnValue(tomorrow);
    onTestFinished(() => now.mockRestore());
    expect(await request(socket, 'state/a')).toBe('21.5');
  });
  test('a request publishes if allowed, and gets the outcome', async () => {
    gateway = await testGateway(CONF);
    const { client } = await requester();
    await client.subscribeAsync('state/#', { qos: 1 });
    const came = new Promise<string>((resolve) => {
      client.once('message', (topic, payload) => resolve(`${topic} ${payload}`));
    });
    const socket = await peer('rep', 'r');
    expect(await request(socket, '{"topic":"state/x","payload":{"on":true},"qos":1,"retain":true}')).toEqual({
      ok: true,
    });
    expect(await came).toBe('state/x {"on":true}');
    expect(await request(socket, 'state/x')).toEqual({ on: true });
    expect(await request(socket, '{"topic":"other","payload":"x"}')).toEqual({ error: 'the topic is not allowed' });
    expect(await request(socket, '{"topic":"state/#","payload":"x"}')).toEqual({ error: 'the topic is not allowed' });
    const reader = await peer('rep', 'reader');
    expect(await request(reader, '{"topic":"state/a","payload":"x"}')).toEqual({ error: 'publishing is not allowed' });
  });
  test.each([
    ['\0', 'the request is neither a topic nor a JSON object'],
    ['{"topic":1}', 'topic, a text, is required'],
    ['{broken', 'not valid JSON at column 2: invalid symbol'],
    ['{"topic":"a/#/b"}', 'topic is not a topic filter'],
    ['{"topic":"state/a","payload":"","qos":3}', 'qos must be 0, 1 or 2, retain true or false'],
  ])('%j is answered with an error description', async (body, error) => {
    gateway = await testGateway(CONF);
    expect(await request(await peer('rep', 'r'), body)).toEqual({ error });
  });
});
