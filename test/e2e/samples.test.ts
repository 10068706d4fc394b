// The programs of etc/examples with their configurations, their simulated devices and the real libraries.
import { existsSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { PROBATION_MS } from '../../src/core/bridge/nng/link.ts';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { freePort } from '../harness/port.ts';
import { BAD_PAYLOADS, burstOf, hasNanomsg, LANGUAGES, SampleSite, sampleText } from '../harness/samples.ts';
import { benchLimit } from '../harness/timing.ts';

const SOON = { interval: 20 };
const siteOf = (sample: string): Promise<SampleSite> => SampleSite.start(sampleText(`${sample}/tidegate.conf`));

test.skipIf(!hasNanomsg())('the subscriber prints a message (needs the package nanomsg)', async () => {
  const site = await siteOf('pubsub');
  const subscriber = site.run('pubsub/subscriber-nanomsg.mjs');
  await expect.poll(() => site.gateway.gateway.bridges.get('pub', 'local')?.peers.length, SOON).toBe(1);
  await site.client.publishAsync('sensor/a4:c1/t', '#21.5');
  await expect.poll(() => subscriber.lines, SOON).toEqual(['sensor/a4:c1/t #21.5']);
  await site.burst('sensor/a', [...BAD_PAYLOADS, ...burstOf('1')]);
  await expect.poll(() => subscriber.lines.slice(1 + BAD_PAYLOADS.length), SOON).toEqual(burstOf('sensor/a 1'));
});

/** Forks fresh processes until 100 were in time. Each prints how long it took to subscribe, and how much it got. */
const LATE_STARTERS = `
import os, time, pynng

def start():
    pynng.Sub0().close()
    began = time.monotonic()
    socket = pynng.Sub0(dial="ipc:///tmp/tidegate-state.ipc", topics=b"", recv_timeout=30000)
    took_ms, got = (time.monotonic() - began) * 1000, set()
    try:
        while len(got) < 20 and took_ms < ${PROBATION_MS}:
            got.add(socket.recv())
    except pynng.Timeout:
        pass
    os.write(1, b"%d %d\\n" % (took_ms, len(got)))
    return took_ms < ${PROBATION_MS}

running = judged = 0
while judged < 100:
    if running < min(5, 100 - judged):
        running += 1
        if os.fork() == 0:
            os._exit(0 if start() else 1)
    else:
        running -= 1
        judged += os.wait()[1] == 0
`;

const DEBIAN_MODULES = '/usr/lib/python3/dist-packages';
/** The Python that has pynng need not be Debian's. */
const WITH_DEBIAN_MODULES = `import sys; sys.path.append("${DEBIAN_MODULES}")\n`;

/** Hides what paho 2 has added. */
const PAHO_1 = `
import sys, types, warnings, paho.mqtt.client as real, paho.mqtt
warnings.simplefilter("ignore")
paho.mqtt.client = sys.modules["paho.mqtt.client"] = types.SimpleNamespace(Client=real.Client, MQTTv5=real.MQTTv5)
`;

describe.skipIf(LANGUAGES[0].missing)(`analytics in Python (${LANGUAGES[0].needs})`, () => {
  test('the vibration monitor works off a backlog with its times, and skips unusable blocks', async () => {
    const site = await siteOf('vibration');
    const [blocks, results] = [await site.watch('vibration/pump'), await site.watch('health/+')];
    for (const payload of ['', 'odd', Buffer.alloc(16, 0xff)])
      await site.client.publishAsync('vibration/bad', payload, { qos: 1 });
    const beganMs = Date.now();
    site.run('vibration/sensor.py');
    await expect.poll(() => blocks.length, SOON).toBeGreaterThan(0);
    const queuedMs = Date.now();
    site.run('vibration/monitor.py');
    await expect.poll(() => results.length, SOON).toBeGreaterThan(1);
    const [fan, pump] = results.map(({ topic, text }) => ({ topic, ...JSON.parse(text) }));
    expect(fan).toMatchObject({ topic: 'health/fan', peak_hz: 25, alarm: false });
    expect(pump).toMatchObject({ topic: 'health/pump', peak_hz: 160, rms: expect.closeTo(Math.SQRT2, 1), alarm: true });
    expect([beganMs <= pump.time, pump.time <= queuedMs]).toEqual([true, true]);
  });

  test.for([
    ['vibration/monitor', 'vibration/a', Buffer.alloc(64), 'health/a', '"rms": 0.0,'],
    ['camera/detector', 'alarm/a', 'open', 'handled/a', '"alarm": "open"'],
  ] as const)('%s.py answers each of many equal values behind bad payloads', async ([name, topic, value, to, sign]) => {
    const site = await siteOf(name.split('/')[0]);
    const results = await site.watch(to);
    await site.burst('camera/1/picture', BAD_PAYLOADS);
    await site.burst(topic, [...BAD_PAYLOADS, ...burstOf(value), value]);
    site.run(`${name}.py`);
    const right = () => results.filter(({ text }) => text.includes(sign)).length;
    await expect.poll(right, SOON).toBeGreaterThan(burstOf(value).length);
  });

  test('the detector, which takes 0.3 s, gets new pictures of four cameras in turn, and every alarm', async () => {
    const site = await SampleSite.start(DRAFTS.camera.text);
    const [alarms, handled] = [await site.watch('alarm/#'), await site.watch('handled/#')];
    const detections = await site.watch('detection/+');
    site.run('camera/detector.py');
    await expect.poll(() => site.gateway.gateway.bridges.get('req', 'detector')?.peers.length, SOON).toBe(1);
    const cameras = site.run('camera/cameras.py');
    await expect.poll(() => detections.length, SOON).toBeGreaterThanOrEqual(12);
    cameras.child.kill('SIGKILL');
    await cameras.ended;
    const unhandled = (): string[] =>
      alarms.flatMap(({ text }, i) => (JSON.parse(handled[i]?.text ?? '{}').alarm === text ? [] : text));
    await expect.poll(unhandled, SOON).toEqual([]);
    expect(alarms.length).toBeGreaterThan(0);

    const served = detections
      .slice(0, 12)
      .map(({ topic, text }) => ({ camera: Number(topic.at(-1)), ...JSON.parse(text) }));
    const oldestMs = Math.max(...served.map((one) => one.age_ms));
    for (const { camera, object } of served) expect(object[1]).toBe(40 * camera + 10);
    for (const camera of [1, 2, 3, 4]) expect(served.filter((one) => one.camera === camera).length).toBeGreaterThan(1);
    // If the cameras have stalled for a whole detection, they queue again in their own order.
    if (oldestMs < 300) expect(served.map(({ camera }) => camera)).toEqual([1, 2, 3, 4, 1, 2, 3, 4, 1, 2, 3, 4]);
    benchLimit(oldestMs, 200);
  });

  test('the overview starts with the state of every machine, and follows changes', async () => {
    const site = await siteOf('state');
    const states = await site.watch('machine/press/state');
    const machines = site.run('state/machines.py');
    await expect.poll(() => states.length, SOON).toBeGreaterThan(0);
    machines.child.kill('SIGKILL');
    await site.client.publishAsync('machine/press/state', 'idle', { qos: 1, retain: true });
    const overview = site.run('state/overview.py');
    await expect.poll(() => overview.lines[2], SOON).toMatch(/ since \d\d:\d\d:\d\d; 1 of 3 are running$/);
    await site.client.publishAsync('machine/saw/state', '', { retain: true });
    await expect.poll(() => overview.lines[3], SOON).toMatch(/^saw is gone since .*; 1 of 2 are running$/);
    const payloads = [...burstOf('idle'), ...BAD_PAYLOADS];
    for (const payload of payloads) site.client.publish('machine/saw/state', payload, { qos: 1, retain: true });
    await expect.poll(() => overview.lines[3 + payloads.length], SOON).toMatch(/^saw is unreadable .*1 of 3 are/);
  });

  test('100 fresh processes that subscribe after they have dialled get the whole state', async () => {
    const site = await siteOf('state');
    for (let i = 0; i < 20; i++) await site.client.publishAsync(`machine/${i}/state`, 'idle', { qos: 1, retain: true });
    const starters = site.runText('.py', LATE_STARTERS);
    expect(await starters.ended).toBe(0);
    const starts = starters.lines.map((line) => line.split(' ').map(Number));
    // A busy machine may hold a process up for longer than the gateway waits.
    expect(starts.filter(([tookMs]) => tookMs < PROBATION_MS).map(([, got]) => got)).toEqual(new Array(100).fill(20));
    benchLimit(Math.max(...starts.map(([tookMs]) => tookMs)), PROBATION_MS);
  });

  test('average counts every reading once, and skips bad payloads', async () => {
    const site = await SampleSite.start(sampleText('average/tidegate.conf').replace('10s', '1s'));
    const results = await site.watch('average/a');
    await site.burst('machine/a/load', [...BAD_PAYLOADS, ...burstOf('7\0')]);
    const sevens = () =>
      results.map(({ text }) => JSON.parse(text)).reduce((sum, one) => sum + one.count * one.mean, 0);
    await expect.poll(sevens, SOON).toBe(7 * burstOf('7').length);
  });

  test('three workers with affinity give the moving averages of one, and share the time of a slow model', async () => {
    const sleep = process.env.BENCH_TIMES === undefined ? 0 : 0.02;
    const bridge = `bridges.nng.req.average { enable = true, req_url = "ipc:///tmp/tidegate-average.ipc", affinity = topic
      work = [{ local_topic = "machine/+/load", frame = topic, nng_delimiter = "#", result_topic = "average/{1}" }] }`;
    const model = `import collections, statistics, time, pynng
readings = collections.defaultdict(lambda: collections.deque(maxlen=10))
with pynng.Rep0(dial="ipc:///tmp/tidegate-average.ipc", block_on_dial=False) as socket:
    while True:
        topic, _, payload = socket.recv().partition(b"#")
        time.sleep(${sleep})
        readings[topic].append(float(payload))
        socket.send(b"%.2f" % statistics.fmean(readings[topic]))`;
    const run = async (workers: number) => {
      const site = await SampleSite.start(sampleText('average/tidegate.conf').replace(/^rules.*/ms, bridge));
      const results = await site.watch('average/+');
      for (let i = 0; i < workers; i++) site.runText('.py', model);
      await expect.poll(() => site.gateway.gateway.bridges.get('req', 'average')?.peers.length, SOON).toBe(workers);
      const beganMs = performance.now();
      for (let n = 0; n < 400; n++) site.client.publish(`machine/${n % 8}/load`, String(n), { qos: 1 });
      await expect.poll(() => results.length, SOON).toBe(400);
      return { results: results.sort((a, b) => a.topic.localeCompare(b.topic)), ms: performance.now() - beganMs };
    };
    const [one, three] = [await run(1), await run(3)];
    expect(one.results.at(-1)).toEqual({ topic: 'average/7', text: '363.00' });
    expect(three.results).toEqual(one.results);
    benchLimit(three.ms, one.ms / 2.5);
  });

  test.each(['average/machines', 'ask/meter', 'binary/sensor', 'camera/cameras', 'state/machines', 'vibration/sensor'])(
    '%s.py connects with the interface of paho 1',
    async (name) => {
      const site = await SampleSite.start('listeners.tcp.bind = "127.0.0.1:1883", persistence.enable = false');
      site.runText('.py', PAHO_1 + sampleText(`${name}.py`));
      await expect.poll(() => [...site.gateway.gateway.broker.clients()].length, SOON).toBe(2);
    },
  );

  test('the decoder turns packed readings into JSON, and skips bad payloads', async () => {
    const site = await siteOf('binary');
    const results = await site.watch('climate/freezer');
    await site.burst('packed/bad', BAD_PAYLOADS);
    site.run('binary/sensor.py');
    site.run('binary/decoder.py');
    await expect.poll(() => results.length, SOON).toBeGreaterThan(0);
    expect(JSON.parse(results[0].text)).toEqual({ temperature: -18.5, humidity: 64, battery: 2.987 });
  });

  test.skipIf(!existsSync(`${DEBIAN_MODULES}/pymodbus`))(
    'the poller publishes the values of a meter that comes late, and again after it was away (needs python3-pymodbus)',
    async () => {
      const site = await siteOf('modbus');
      const readings = await site.watch('meter/m1');
      const port = String(await freePort());
      const run = (name: string) =>
        site.runText('.py', WITH_DEBIAN_MODULES + sampleText(`modbus/${name}.py`).replace('5020', port));
      const poller = run('poller');
      for (let round = 0; round < 2; round++) {
        await expect.poll(() => poller.lines.at(-1), SOON).toMatch(/^[^{]/);
        const meter = run('meter');
        await expect.poll(() => poller.lines.at(-1), SOON).toBe('{"ok":true}');
        meter.child.kill('SIGKILL');
      }
      await expect.poll(() => readings.length, SOON).toBeGreaterThan(1);
      expect(JSON.parse(readings[0].text)).toEqual({ power: 3200.5, energy: 1520.25 });
    },
  );

  test('the poller drops the readings that it takes while the gateway is away', async () => {
    const site = await siteOf('modbus');
    const readings = await site.watch('meter/m1');
    // The meter counts its readings, and the gateway's socket appears only when the third is taken.
    const late = `${site.gateway.folder}/late`;
    const standIn = `import os, pynng, time, json, types
ModbusException, meter, taken = OSError, types.SimpleNamespace(close=lambda: None), []
def read():
    taken.append(1)
    if len(taken) == 3: os.symlink("ipc:///tmp/tidegate-modbus.ipc"[6:], "${late}")
    return len(taken)\n`;
    const loop = /^with pynng[\s\S]*/m.exec(sampleText('modbus/poller.py'))?.[0] ?? '';
    site.runText('.py', standIn + loop.replace('"ipc:///tmp/tidegate-modbus.ipc"', `"ipc://" + "${late}"`));
    await expect.poll(() => readings.length, SOON).toBeGreaterThan(0);
    expect(Number(readings[0].text)).toBeGreaterThanOrEqual(3);
  });

  test("the README's worker answers what has waited for it beside `make start`, and not the tour", async () => {
    const conf = sampleText('../tidegate.conf').replace(/^http_server \{[^}]*\}/m, '');
    const site = await SampleSite.start(conf.replace(/:990\d/g, ':0'));
    const verdicts = await site.watch('verdict/oven');
    await site.burst('sensor/kitchen/temperature', ['21.5']);
    await site.burst('heat/oven', ['35', '21.5', 'warm', '']);
    expect(site.gateway.gateway.bridges.get('req', 'heat')?.waiting?.spooled).toBe(4);
    site.run('overheat.py');
    await expect
      .poll(() => verdicts.map(({ text }) => text), SOON)
      .toEqual(['too hot', 'fine', 'not a number', 'not a number']);
  });

  test('a process asks the meter, and gets its answer with the unit', async () => {
    const site = await siteOf('ask');
    const meter = site.run('ask/meter.py');
    await expect.poll(() => meter.lines, SOON).toEqual(['m1 is ready']);
    const patient = sampleText('ask/ask.py').replace('TIMEOUT_SECONDS = 5', 'TIMEOUT_SECONDS = 60');
    await site.burst('meter/m1/read', BAD_PAYLOADS);
    await site.client.subscribeAsync('meter/m1/read');
    site.client.once('message', () => site.burst('answer/meters', [...BAD_PAYLOADS, ...burstOf('1')]).catch(() => {}));
    const askers = [site.runText('.py', patient), site.runText('.py', patient, ['m1', 'power'])];
    expect(await Promise.all(askers.map(({ ended }) => ended))).toEqual([0, 0]);
    expect(askers.map(({ lines }) => lines)).toEqual([['1520.4 kWh'], ['3.2 kW']]);
  });
});

test('init camera writes the bridge of the sample', () => {
  expect(DRAFTS.camera.text).toContain(/^bridges[\s\S]*/m.exec(sampleText('camera/tidegate.conf'))?.[0]);
});
