// Sparkplug B in a full gateway: edge node messages as seen by REST, ctl, Prometheus, rules and subscribers.

import { appendFileSync } from 'node:fs';
import { Command } from 'commander';
import { connectAsync, type IClientOptions } from 'mqtt';
import { decodePayload } from 'sparkplug-payload/lib/sparkplugbpayload.js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { renderMetrics } from '../../../src/tools/admin/metrics/prometheus.ts';
import { registerCtl } from '../../../src/tools/cli/ctl/ctl.ts';
import { testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { bdSeq, gauge, PLANT, payloadOf, rawPayload, TIME } from '../../harness/sparkplug.ts';

const AS_JSON = 'rules.j { from = "spBv1.0/#", set { "*" = "payload" }, to = json }';
const reading = (seq: number, floatValue: number): Buffer => rawPayload(seq, [{ alias: 1, floatValue }]);

async function plant(conf = '') {
  const running = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false
    http_server.port = 0\nsparkplug.enable = true\n${conf}\n`);
  onTestFinished(() => running.stop());
  const url = `http://${running.messages.find(({ id }) => id === 'GW-READY')?.fields?.http}`;
  const connect = async (more: IClientOptions = {}) => {
    const made = await connectAsync(`mqtt://127.0.0.1:${running.port}`, { reconnectPeriod: 0, ...more });
    onTestFinished(() => void made.end(true));
    return made;
  };
  const client = await connect();
  for (const [topic, payload] of PLANT) await client.publishAsync(topic, payload, { qos: 1 });
  const api = async (path: string, body?: object) => {
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const answer = await fetch(`${url}/api/v4/sparkplug${path}`, body === undefined ? {} : post);
    return (await answer.json()) as { code: number; data: Record<string, unknown>[] };
  };
  const watch = async (filter: string) => {
    const seen: Buffer[] = [];
    await (await connect()).on('message', (_, payload) => seen.push(payload)).subscribeAsync(filter);
    return { seen, json: () => seen.map((payload) => JSON.parse(String(payload))) };
  };
  const { metrics } = running.gateway;
  return {
    ...running,
    url,
    client,
    connect,
    api,
    watch,
    send: (topic: string, payload: Buffer) => client.publishAsync(`spBv1.0/plant/${topic}`, payload, { qos: 1 }),
    states: async (search = 'line1') => (await api(`/nodes?search=${search}`)).data.map(({ state }) => state),
    oven: async () => (await api('/nodes/plant/line1/metrics?device=oven')).data,
    problems: (reason: string) => metrics.value('tidegate_sparkplug_problems_total', { reason }),
    series: (name: string) =>
      renderMetrics(metrics)
        .split('\n')
        .filter((line) => line.startsWith(`tidegate_sparkplug_${name}`)),
  };
}

describe.each(['native', 'aedes'])('with the engine %s', (engine) => {
  it('data by alias is shown by name and reaches rules by name', async () => {
    const { send, oven, watch } = await plant(`broker.engine = ${engine}
      rules.hot { from = "spBv1.0/+/DDATA/#", where = "payload.temperature > 200", set.o = "payload.offset", to = hot }`);
    const { json } = await watch('hot');
    await send('DDATA/line1/oven', reading(2, 199));
    await send(
      'DDATA/line1/oven',
      rawPayload(3, [
        { alias: 1, floatValue: 210.1 },
        { alias: 2, intValue: 65_533 },
      ]),
    );
    await send('DDATA/line1/oven', rawPayload(4, [{ alias: 1, floatValue: 999, isHistorical: true }]));
    expect(await oven()).toMatchObject([
      { name: 'temperature', value: 210.1, unit: '°C', timestamp: TIME, stale: false },
      { name: 'offset', value: -3 },
    ]);
    await expect.poll(json).toEqual([{ o: -3 }]);
  });

  it('each sample of a metric gives a result, and the last result has the newest of all', async () => {
    const { send, watch } = await plant(`broker.engine = ${engine}
      rules.all { from = "spBv1.0/+/DDATA/#", set { "*" = "payload" }, to = all }
      rules.split { from = "spBv1.0/+/DDATA/#", each = payload, to = "one/{key}" }`);
    const [all, one] = [await watch('all'), await watch('one/temperature')];
    const samples = [1, 2, 3].map((floatValue) => ({ alias: 1, floatValue }));
    await send('DDATA/line1/oven', rawPayload(2, [{ alias: 2, intValue: 7 }, ...samples]));
    await expect.poll(all.json).toEqual([{ temperature: 1 }, { temperature: 2 }, { offset: 7, temperature: 3 }]);
    await expect.poll(one.json).toEqual([1, 2, 3]);
  });

  it('the will of the current connection ends node and devices, an earlier will does not', async () => {
    const { connect, states, problems, oven } = await plant(`broker.engine = ${engine}`);
    const die = async (n: number) =>
      (
        await connect({ will: { topic: 'spBv1.0/plant/NDEATH/line1', payload: payloadOf(undefined, [bdSeq(n)]) } })
      ).stream.destroy();
    await die(2);
    await expect.poll(() => problems('old-death')).toBe(1);
    expect(await states()).toEqual(['online', 'online']);
    await die(3);
    await expect.poll(states).toEqual(['offline', 'offline']);
    expect((await oven())[0]).toMatchObject({ value: 180.5, stale: true });
  });

  it('a death may give bdSeq by its alias', async () => {
    const { client, states, problems } = await plant(`broker.engine = ${engine}`);
    const say = (type: string, payload: Buffer) =>
      client.publishAsync(`spBv1.0/plant/${type}/line1`, payload, { qos: 1 });
    await say('NBIRTH', payloadOf(0, [{ ...bdSeq(4), alias: 0 }]));
    await say('NDEATH', payloadOf(undefined, [{ alias: 0, type: 'Int64', value: 3 }]));
    expect([await problems('old-death'), (await states())[0]]).toEqual([1, 'online']);
    await say('NDEATH', payloadOf(undefined, [{ alias: 0, type: 'Int64', value: 4 }]));
    expect((await states())[0]).toBe('offline');
  });

  it('the gateway announces itself as a host, corrects a false death, and announces its stop', async () => {
    const { watch, client, stop } = await plant(`broker.engine = ${engine}\nsparkplug.host_id = gw`);
    const { json } = await watch('spBv1.0/STATE/gw');
    await expect.poll(json).toMatchObject([{ online: true }]);
    const timestamp = json()[0].timestamp + 5;
    await client.publishAsync('spBv1.0/STATE/gw', JSON.stringify({ online: false, timestamp }));
    await expect.poll(() => json()[2]).toEqual({ online: true, timestamp });
    await stop();
    await expect.poll(() => json()[3]).toEqual({ online: false, timestamp });
  });
});

describe('aliases', () => {
  it('are those of the birth before each message, also within one read', async () => {
    const { client, watch } = await plant(AS_JSON);
    const { json } = await watch('json');
    const names = ['a', 'b', 'c', 'd'];
    for (const name of names) {
      client.publish('spBv1.0/g/NBIRTH/n', payloadOf(0, [gauge(name, 1, 0)]));
      client.publish('spBv1.0/g/NDATA/n', reading(1, 7));
    }
    await expect.poll(json).toEqual(names.flatMap((name) => [{ [name]: 0 }, { [name]: 7 }]));
  });

  it.each([
    ['the death of the device', 'DDEATH/line1/oven', payloadOf(2, []), ['online', 'offline']],
    ['a new birth of the node', 'NBIRTH/line1', payloadOf(0, [bdSeq(3)]), ['online', 'offline']],
    ['a birth that cannot be read', 'DBIRTH/line1/oven', Buffer.from([0x12, 9]), ['online', 'unknown']],
    ['a death that cannot be read', 'NDEATH/line1', Buffer.from([0x12, 9]), ['unknown', 'unknown']],
  ])('end with %s', async (_, topic, payload, after) => {
    const { send, states, problems, gateway } = await plant(AS_JSON);
    await send(topic, payload);
    await send('DDATA/line1/oven', reading(3, 1));
    expect([await states(), problems('no-birth')]).toEqual([after, 1]);
    expect(gateway.rules.list()[0].lastError?.text).toBe('payload: no birth has declared the alias 1');
  });

  it.each([
    [true, undefined, 'temperature'],
    [true, 1000, null],
    [false, undefined, null],
  ])('in a preview (enabled: %s, received: %s) give the name %s', async (enable, time, name) => {
    const { api } = await plant(`sparkplug.enable = ${enable}`);
    const body = { topic: 'spBv1.0/plant/DDATA/line1/oven', payload_base64: reading(2, 5).toString('base64'), time };
    expect((await api('/decode', body)).data).toMatchObject({ message: { seq: 2, metrics: [{ name, value: 5 }] } });
  });
});

describe('a rebirth', () => {
  it.each([true, false])('follows gaps in seq once, but not its wrap-around; request_rebirth = %s', async (asks) => {
    const { send, watch, problems } = await plant(`sparkplug.request_rebirth = ${asks}`);
    const { seen } = await watch('spBv1.0/plant/NCMD/line1');
    await Promise.all(Array.from({ length: 300 }, (_, i) => send('DDATA/line1/oven', reading((i + 2) % 256, i))));
    expect(problems('sequence')).toBe(0);
    for (const seq of [100, 200]) await send('DDATA/line1/oven', reading(seq, 0));
    await send('NCMD/line1', payloadOf(0, [bdSeq(0)]));
    const wanted = asks ? [{ name: 'Node Control/Rebirth', type: 'Boolean', value: true }] : [];
    await expect
      .poll(() => seen.flatMap((one) => decodePayload(one).metrics))
      .toMatchObject([...wanted, { name: 'bdSeq' }]);
    expect(problems('sequence')).toBe(2);
  });

  it('request without a subscriber is an error, and ids cannot name another topic', async () => {
    const { api, watch } = await plant();
    expect((await api('/nodes/plant/line1/rebirth', {})).code).toBe(215);
    await watch('spBv1.0/#');
    expect((await api('/nodes/plant/line1/rebirth', {})).code).toBe(0);
    expect((await api('/nodes/plant%2FDCMD/line1/rebirth', {})).code).toBe(214);
  });
});

it('hosts are followed in both forms, and a death older than the birth is ignored', async () => {
  const { client, series } = await plant();
  await client.publishAsync('spBv1.0/STATE/new', '{"online":true,"timestamp":9}');
  await client.publishAsync('spBv1.0/STATE/new', '{"online":false,"timestamp":8}');
  await client.publishAsync('spBv1.0/STATE/bad', 'null');
  await client.publishAsync('STATE/old', 'OFFLINE', { qos: 1 });
  expect(series('host_online').map((line) => line.split('{')[1])).toEqual(['host="new"} 1', 'host="old"} 0']);
});

it('births are retained as certificates', async () => {
  const { watch } = await plant('sparkplug.certificates = true');
  const { seen } = await watch(`$sparkplug/certificates/${PLANT[1][0]}`);
  await expect.poll(() => seen).toEqual([PLANT[1][1]]);
});

it('a birth that cannot be read removes the certificate of the one before it', async () => {
  const { watch, client } = await plant('sparkplug.certificates = true');
  const { seen } = await watch(`$sparkplug/certificates/${PLANT[1][0]}`);
  await client.publishAsync(PLANT[1][0], Buffer.from([0x12, 9]), { qos: 1 });
  await expect.poll(() => seen).toEqual([PLANT[1][1], Buffer.alloc(0)]);
});

it('listed values are exported from a reload on, until the death, and within max_series', async () => {
  const { series, send, folder, gateway } = await plant();
  expect([series('value').length, series('online').length]).toEqual([0, 3]);
  appendFileSync(`${folder}/test.conf`, 'sparkplug { export_metrics = "temp*", max_series = 2 }');
  await gateway.reload();
  await send('DDATA/line1/oven', reading(2, 7.1));
  const labels = 'group="plant",node="line1",device="oven"';
  expect(series('value')).toEqual([`tidegate_sparkplug_value{${labels},metric="temperature"} 7.1`]);
  expect(series('series_omitted')).toEqual(['tidegate_sparkplug_series_omitted_total 1']);
  await send('DDEATH/line1/oven', payloadOf(3, []));
  expect(series('value')).toEqual([]);
  expect(series('online')).toContain(`tidegate_sparkplug_online{${labels}} 0`);
});

it('a flood of births displaces dead nodes and never one that is online', async () => {
  const { send, states, problems } = await plant('sparkplug.max_memory = 32KB');
  await Promise.all(Array.from({ length: 200 }, (_, i) => send(`NBIRTH/flood${i}`, payloadOf(0, [bdSeq(0)]))));
  expect([await states('line1'), await states('line2')]).toEqual([['online', 'online'], []]);
  const kept = (await states('flood')).filter((state) => state === 'online').length;
  expect(kept).toBeLessThan(20);
  expect(problems('memory')).toBe(200 - kept);
});

it('ctl lists nodes, metrics and hosts, and asks for a rebirth', async () => {
  const { url, watch } = await plant('sparkplug.host_id = gw');
  const ctl = async (words: string): Promise<string> => {
    const io = fakeIo();
    const program = new Command('tidegate').exitOverride().enablePositionalOptions();
    await registerCtl(program, { io, exit: () => {} }, { TIDEGATE_URL: url }, false);
    await program.parseAsync(['ctl', 'sparkplug', ...words.split(' ')], { from: 'user' });
    return io.stdout.text();
  };
  await watch('spBv1.0/plant/NCMD/line1');
  expect(await ctl('nodes')).toMatch(/plant +line1 +oven +online/);
  expect(await ctl('metrics plant line1 oven')).toMatch(/temperature +180.5 +°C +Float +1/);
  expect(await ctl('metrics plant line1')).toMatch(/supply +23.9/);
  expect(await ctl('hosts')).toMatch(/^gw /m);
  expect(await ctl('rebirth plant line1')).toBe('rebirth requested\n');
  await expect(ctl('metrics plant none')).rejects.toThrow('no such edge node');
});
