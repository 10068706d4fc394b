// The rows of `make bench` for windows: processor time flat out, and many series that close together.
// The gateway has a store; mosquitto and windows-script.py do the same job in memory. Linux only.
//   npx tsx test/bench/windows.ts [--only flat,closing] [--rounds N] [--node=ARGS]
import { fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connectAsync, type MqttClient } from 'mqtt';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { programPath } from '../harness/mosquitto.ts';
import { PYTHON } from '../harness/samples.ts';
import { type Device, devices, local } from './device.ts';
import { SERVICE } from './loop.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';

export const DEVICES = 100;
/** Of each device. 20 is what most client libraries allow. */
const IN_FLIGHT = 20;
/** For each device. The first ones also make all series, and let the heap reach its size. */
const [WARM_UP_READINGS, READINGS] = [2000, 3000];
const MANY_SERIES = 100_000;
/** Long enough for a reading of each of them. */
const CLOSING_SECONDS = 20;
export const ECHO = 'rules.echo { from = ping, to = pong }';

interface WindowWay {
  readonly text: string;
  /** The broker comes first. */
  programs(seconds: number): Promise<Server[]>;
}

function windowRule(seconds: number): string {
  return `rules.minute { from = "plant/+", window = ${seconds}s, value = "payload.heat", to = "minute/{1}" }`;
}

function waysOf(root: string, nodeArgs: readonly string[], mosquitto: string | null): WindowWay[] {
  const conf = (seconds: number): string => `${SERVICE}\n${ECHO}\n${windowRule(seconds)}`;
  const ours = { text: 'Tidegate', programs: async (s: number) => [await Server.gateway(root, nodeArgs, conf(s))] };
  if (mosquitto === null || PYTHON === undefined) return [ours];
  const script = [PYTHON, path.join(root, 'test/bench/windows-script.py')];
  const programs = async (seconds: number): Promise<Server[]> => {
    const broker = await Server.mosquitto(mosquitto);
    return [broker, Server.program('script', 0, [...script, String(broker.port), String(seconds)])];
  };
  return [ours, { text: 'mosquitto and a paho script', programs }];
}

function reading(series: number, n: number, qos: 0 | 1): Buffer {
  const payload = Buffer.from(`{"heat":${(200 + ((n * 7 + series) % 100)) / 10},"power":${n},"state":"running"}`);
  const packetId = qos * (1 + (n % 65_535));
  return encodePublish(4, {
    topic: `plant/m${series}`,
    payload,
    qos,
    retain: false,
    dup: false,
    packetId,
    properties: null,
  });
}

/** The programs of one way, with devices and a subscriber of the results. */
export class Site {
  results = 0;
  /** The readings that the results stand for. */
  counted = 0;
  fleet: Device[] = [];
  readonly programs: readonly Server[];
  private desk: MqttClient | null = null;
  private pongs = 0;

  constructor(programs: readonly Server[]) {
    this.programs = programs;
  }

  static async with<T>(programs: readonly Server[], use: (site: Site) => Promise<T>): Promise<T> {
    const site = new Site(programs);
    try {
      await site.start();
      return await use(site);
    } finally {
      site.desk?.end(true);
      for (const device of site.fleet) device.wire.close();
      await Promise.all(programs.map((one) => one.stop()));
    }
  }

  sum(figure: (program: Server) => number): number {
    return this.programs.reduce((sum, one) => sum + figure(one), 0);
  }

  /** Sends `count` readings from each device, over this many series in turn, and waits until they are worked off. */
  async flatOut(count: number, series: number, packet = reading): Promise<void> {
    const publish = (device: Device, first: number): Promise<void> =>
      new Promise((resolve) => {
        let [sent, acknowledged] = [0, 0];
        const send = (): unknown => device.wire.write(packet((first + sent * DEVICES) % series, sent++, 1));
        device.onPacket = () => {
          if (++acknowledged === count) resolve();
          else if (sent < count) send();
        };
        while (sent < Math.min(IN_FLIGHT, count)) send();
      });
    await Promise.all(this.fleet.map(publish));
    const { pongs } = this;
    await this.desk?.publishAsync('ping', '', { qos: 1 });
    while (this.pongs === pongs) await pause(5);
  }

  /** The longest that the broker takes to answer a ping while `work` runs. */
  async longestPingMs(work: () => Promise<void>): Promise<number> {
    const pinger = fork(path.join(import.meta.dirname, 'pinger.ts'), [String(this.programs[0].port)]);
    await once(pinger, 'message');
    await work();
    pinger.send('stop');
    return Math.round((await once(pinger, 'message'))[0]);
  }

  private async start(): Promise<void> {
    for (const program of this.programs) await program.start();
    const { port } = this.programs[0];
    this.fleet = await devices(local(port), DEVICES, false);
    this.desk = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 });
    this.desk.on('message', (topic, payload) => {
      if (topic === 'pong') this.pongs++;
      else [this.results, this.counted] = [this.results + 1, this.counted + JSON.parse(String(payload)).count];
    });
    await this.desk.subscribeAsync(['minute/#', 'pong'], { qos: 1 });
    // The script misses what comes before it has subscribed.
    while (this.pongs === 0) await this.desk.publishAsync('ping', '', { qos: 1 }).then(() => pause(500));
  }
}

/** Microseconds of processor time for a reading. No window closes meanwhile, unless the hour ends. */
async function costOf(way: WindowWay, series: number): Promise<number> {
  return Site.with(await way.programs(3600), async (site) => {
    await site.flatOut(WARM_UP_READINGS, series);
    const before = site.sum((one) => one.cpuSeconds());
    await site.flatOut(READINGS, series);
    return (1e6 * (site.sum((one) => one.cpuSeconds()) - before)) / (READINGS * DEVICES);
  });
}

async function flatLines(ways: readonly WindowWay[], rounds: number): Promise<string[]> {
  const lines = [
    `| windows, flat out: processor time for a reading | ${ways.map(({ text }) => text).join(' | ')} | ratio; the goal is 0.5 |`,
  ];
  lines.push(`|---|${'--:|'.repeat(ways.length + 1)}`);
  for (const series of [DEVICES, MANY_SERIES]) {
    const samples = ways.map((): number[] => []);
    for (let round = 0; round < rounds; round++)
      for (const [i, way] of ways.entries()) samples[i].push(await costOf(way, series));
    const costs = samples.map(median);
    const ratio = costs.length > 1 ? (costs[0] / costs[1]).toFixed(2) : '-';
    lines.push(`| ${series} series | ${costs.map((us) => `${us.toFixed(1)} us`).join(' | ')} | ${ratio} |`);
  }
  return lines;
}

/** Memory counts from after the same load on 100 series, so that it is that of the series alone. */
async function closingLine(way: WindowWay): Promise<string> {
  const leftMs = (): number => CLOSING_SECONDS * 1000 - (Date.now() % (CLOSING_SECONDS * 1000));
  return Site.with(await way.programs(CLOSING_SECONDS), async (site) => {
    await site.flatOut(WARM_UP_READINGS, DEVICES);
    const beforeMb = site.sum((one) => one.rssMb('VmHWM'));
    await pause(leftMs() + 500);
    [site.results, site.counted] = [0, 0];
    await site.flatOut(MANY_SERIES / DEVICES, MANY_SERIES);
    let beganMs = 0;
    const longestMs = await site.longestPingMs(async () => {
      await pause(leftMs());
      beganMs = performance.now();
      while (site.counted < MANY_SERIES && performance.now() - beganMs < 60_000) await pause(10);
    });
    const moreMb = site.sum((one) => one.rssMb('VmHWM')) - beforeMb;
    const seconds = ((performance.now() - beganMs) / 1000).toFixed(1);
    return `| ${way.text} | ${site.results} | ${seconds} s | ${Math.round(moreMb)} MB | ${longestMs} ms |`;
  });
}

/** @param mosquitto its program, if it is to be compared */
export async function windowLines(
  root: string,
  nodeArgs: readonly string[],
  mosquitto: string | null,
  rounds: number,
  { only = 'flat,closing' }: { only?: string } = {},
): Promise<string[]> {
  const ways = waysOf(root, nodeArgs, mosquitto);
  const lines = only.includes('flat') ? [...(await flatLines(ways, rounds)), ''] : [];
  if (only.includes('closing')) {
    lines.push(
      `| ${MANY_SERIES} series close together | results | take | more memory; the goal is 50 MB | longest ping; 25 ms |`,
    );
    lines.push('|---|--:|--:|--:|--:|');
    for (const way of ways) lines.push(await closingLine(way));
    lines.push('');
  }
  return lines;
}

if (process.argv[1] === import.meta.filename) {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({ options: { only: text, node: text, rounds: text } });
  const [root, nodeArgs] = [path.join(import.meta.dirname, '../..'), values.node?.split(' ') ?? []];
  console.log(
    (await windowLines(root, nodeArgs, programPath('mosquitto'), Number(values.rounds ?? 3), values)).join('\n'),
  );
}
