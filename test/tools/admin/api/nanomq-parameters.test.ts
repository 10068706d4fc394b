// The routes that we share with NanoMQ take the parameters that it documents. Source: NanoMQ, "HTTP API (V4)".
import { expect, test } from 'vitest';
import { type PackagedBox, startedBox } from '../../../mistakes/box.ts';

async function call(box: PackagedBox, line: string, body?: unknown): Promise<{ code: number; data: unknown[] }> {
  const [method, path] = line.split(' ');
  const headers = { 'content-type': 'application/json' };
  return JSON.parse(await (await box.http(`/api/v4${path}`, { method, headers, body: JSON.stringify(body) })).text());
}

test('each documented query selects its rows', async () => {
  const box = await startedBox();
  const device = await box.device({ clientId: 'c', username: 'u', protocolVersion: 5 });
  await device.subscribeAsync({ a: { qos: 0 }, '$share/g/a': { qos: 1 }, '$share/gg/a': { qos: 1 } });
  for (const [path, count] of Object.entries({
    'subscriptions?qos=0': 1,
    'subscriptions?qos=1': 2,
    'subscriptions?qos=2': 0,
    'subscriptions?share=g': 1,
    'subscriptions?share=g&qos=0': 0,
    'subscriptions/?clientid=c&topic=a': 1,
    'subscriptions/c': 3,
    'clients/?clientid=c&username=u&conn_state=connected&clean_start=true&proto_name=MQTT&proto_ver=5': 1,
    'clients?conn_state=idle': 0,
    'clients?conn_state=disconnected': 0,
    'clients?proto_name=MQTT-SN': 0,
    'clients/username/u': 1,
  }))
    expect.soft((await call(box, `GET /${path}`)).data?.length, path).toBe(count);
  expect((await call(box, 'GET /subscriptions?qos=3')).code).toBe(108);
});

test('each documented body is accepted', async () => {
  const remote = await startedBox();
  const server = `mqtt-tcp://127.0.0.1:${remote.port}`;
  const box = await startedBox(`bridges.mqtt.up.server = "${server}"`);
  const device = await box.device({ protocolVersion: 5 });
  await device.subscribeAsync('a');
  const received = new Promise((resolve) => device.once('message', (_t, _p, packet) => resolve(packet.properties)));
  const properties = {
    payload_format_indicator: 1,
    message_expiry_interval: 600,
    response_topic: 'r',
    correlation_data: 'c',
    subscription_identifier: 1,
    content_type: 'text/plain',
    user_properties: { line: 7, unit: 'bar' },
  };
  const message = {
    topic: 'a',
    topics: 'b,c',
    clientid: 'x',
    payload: '1',
    encoding: 'plain',
    qos: 1,
    retain: false,
    properties,
  };
  const limits = {
    property_size: 32,
    max_packet_size: 64,
    client_max_packet_size: 64,
    msq_len: 100,
    qos_duration: 5,
    keepalive_backoff: 1250,
    allow_anonymous: true,
  };
  const rule = { remote_topic: 'r', local_topic: 'l', qos: 1 };
  const extras = { identifier: 1, user_properties: [{ key: 'k', value: 'v' }] };
  const bridge = {
    name: 'up',
    enable: true,
    parallel: 2,
    server,
    proto_ver: 5,
    clientid: 'box',
    keepalive: 30,
    clean_start: true,
    username: 'u',
    password: 'p',
    conn_properties: { session_expiry_interval: 30 },
    will_properties: { will_delay_interval: 5 },
    ssl: { enable: false },
    forwards: [{ remote_topic: 'x', local_topic: 'y' }],
    subscription: [rule],
    sub_properties: extras,
    max_send_queue_len: 32,
    max_recv_queue_len: 32,
  };
  const calls: [string, unknown][] = [
    ['POST /mqtt/publish', message],
    ['POST /mqtt/publish_batch', [message]],
    ['POST /reload', { data: limits }],
    ['PUT /bridges/up', { up: bridge }],
    ...['PUT', 'POST'].flatMap((method): [string, unknown][] => [
      [`${method} /bridges/sub/up`, { data: { subscription: [rule], sub_properties: extras } }],
      [`${method} /bridges/unsub/up`, { data: { unsubscription: [{ topic: 'r', qos: 1 }], unsub_properties: extras } }],
    ]),
    ['POST /bridges/switch/up', { data: { bridge_switch: false } }],
  ];
  for (const [line, body] of calls)
    expect(JSON.stringify(await call(box, line, body)), line).not.toMatch(/"code":[1-9]/);
  expect(await received).toMatchObject({ userProperties: { line: '7', unit: 'bar' } });
});
