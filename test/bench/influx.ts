// The rows of `make bench` for InfluxDB: devices publish JSON flat out at QoS 1, and each reading becomes a point in a
// real server. The gateway has a store; mosquitto and influx-script.py do the same job in memory.
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { PYTHON } from '../harness/samples.ts';
import { type Device, devices, local } from './device.ts';
import { SERVICE } from './loop.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';

const DEVICES = 100;
/** Of each device. 20 is what most client libraries allow. */
const IN_FLIGHT = 20;
const [WARM_UP_READINGS, READINGS] = [300, 2000];
const POLL_MS = 20;
/** What is still missing after this long without a new point is lost. */
const SILENCE_MS = 20_000;

interface InfluxWay {
  readonly text: string;
  /** The broker comes first. */
  programs(url: string): Promise<Server[]>;
}

interface InfluxSample {
  readonly perSecond: number;
  readonly cpuUs: number;
}

function waysOf(root: string, nodeArgs: readonly string[], mosquitto: string | null): InfluxWay[] {
  const conf = (url: string): string => `${SERVICE}
tables.readings { url = "${url}", tags = [device] }
rules.store { from = "plant/+", to_table = readings
  set { device = "topic.split('/')[1]", heat = "double(payload.heat)", power = "double(payload.power)" } }`;
  const ours = { text: 'Tidegate', programs: async (url: string) => [await Server.gateway(root, nodeArgs, conf(url))] };
  if (mosquitto === null || PYTHON === undefined) return [ours];
  const script = [PYTHON, path.join(root, 'test/bench/influx-script.py')];
  const programs = async (url: string): Promise<Server[]> => {
    const broker = await Server.mosquitto(mosquitto);
    return [broker, Server.program('script', 0, [...script, String(broker.port), url])];
  };
  return [ours, { text: 'mosquitto and a paho script', programs }];
}

/** Resolves when the broker has acknowledged them all. */
function publish(device: Device, topic: string, count: number): Promise<void> {
  return new Promise((resolve) => {
    let [sent, acknowledged] = [0, 0];
    const send = (): void => {
      const payload = Buffer.from(`{"heat":${20 + (sent % 100) / 10},"power":${sent},"state":"running"}`);
      const packet = { topic, payload, qos: 1, retain: false, dup: false, packetId: ++sent, properties: null } as const;
      device.wire.write(encodePublish(4, packet));
    };
    device.onPacket = () => {
      if (++acknowledged === count) resolve();
      else if (sent < count) send();
    };
    while (sent < Math.min(IN_FLIGHT, count)) send();
  });
}

/** Cheaper than a count, which would take processor time from the run. */
async function pointsWritten(influx: TestInflux): Promise<number> {
  return Number((await influx.query("SHOW STATS FOR 'httpd'"))[0].pointsWrittenOK);
}

/** Sends this many readings from each device, and waits for their points. */
async function play(influx: TestInflux, fleet: readonly Device[], count: number): Promise<void> {
  let written = await pointsWritten(influx);
  const wanted = written + count * fleet.length;
  await Promise.all(fleet.map((device, i) => publish(device, `plant/d${i}`, count)));
  for (let heardMs = performance.now(); written < wanted; await pause(POLL_MS)) {
    const before = written;
    written = await pointsWritten(influx);
    if (written > before) heardMs = performance.now();
    else if (performance.now() - heardMs > SILENCE_MS) throw new Error(`${wanted - written} points are missing`);
  }
}

async function measure(way: InfluxWay): Promise<InfluxSample> {
  const influx = await TestInflux.start();
  const programs = await way.programs(influx.url);
  const cpuSeconds = (): number => programs.reduce((sum, one) => sum + one.cpuSeconds(), 0);
  const stored = async (): Promise<number> =>
    Number((await influx.query('SELECT count(heat) FROM readings'))[0]?.count ?? 0);
  let fleet: Device[] = [];
  try {
    for (const program of programs) await program.start();
    fleet = await devices(local(programs[0].port), DEVICES, false);
    // The script misses what comes before it has subscribed.
    while ((await stored()) === 0) await publish(fleet[0], 'plant/d0', 1).then(() => pause(500));
    await play(influx, fleet, WARM_UP_READINGS);
    const [before, beganSeconds, beganMs] = [await stored(), cpuSeconds(), performance.now()];
    await play(influx, fleet, READINGS);
    const [tookMs, tookSeconds] = [performance.now() - beganMs, cpuSeconds() - beganSeconds];
    const points = (await stored()) - before;
    if (points < DEVICES * READINGS) throw new Error(`${way.text}: only ${points} points are stored`);
    return { perSecond: (1000 * points) / tookMs, cpuUs: (1e6 * tookSeconds) / points };
  } finally {
    for (const device of fleet) device.wire.close();
    await Promise.all([...programs, influx].map((one) => one.stop()));
  }
}

/** @param mosquitto its program, if it is to be compared */
export async function influxLines(
  root: string,
  nodeArgs: readonly string[],
  mosquitto: string | null,
  rounds: number,
): Promise<string[]> {
  if (!hasInflux) return ['InfluxDB is not installed, so it is not measured.'];
  const ways = waysOf(root, nodeArgs, mosquitto);
  const samples = ways.map((): InfluxSample[] => []);
  for (let round = 1; round <= rounds; round++)
    for (const [i, way] of ways.entries()) {
      const sample = await measure(way);
      samples[i].push(sample);
      console.error(`round ${round}  ${way.text}: ${Math.round(sample.perSecond)}/s, ${sample.cpuUs.toFixed(1)} us`);
    }
  const rates = samples.map((ofWay) => median(ofWay.map(({ perSecond }) => perSecond)));
  const costs = samples.map((ofWay) => median(ofWay.map(({ cpuUs }) => cpuUs)));
  return [
    '| InfluxDB, flat out | points a second | processor time for a point |',
    '|---|--:|--:|',
    ...ways.map(({ text }, i) => `| ${text} | ${Math.round(rates[i])} | ${costs[i].toFixed(1)} us |`),
    ...(ways.length > 1 ? [`| ratio; the goal is 2 | ${(rates[0] / rates[1]).toFixed(2)} | |`] : []),
  ];
}
