// `make bench-console`: how fast the console answers and what it costs, with 10,000 clients that publish 5,000 messages
// a second on 20,000 topics, all recorded. Linux only; needs more than 10,000 file descriptors.
//   npx tsx test/bench/console.ts [--rounds N] [--seconds N] [--recorded MESSAGES] [--rate N] [--root OTHER BUILD]
// Gateways without and with console and recording take turns. Each is measured under that load alone, and with the
// flood `topics` of scenarios.ts on top. An open console is the event stream and the polls of Topics, its most
// expensive page.
import { once } from 'node:events';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { generate } from 'mqtt-packet';
import { freePort } from '../harness/port.ts';
import { measure, median, SCENARIOS } from './scenarios.ts';
import { Server } from './server.ts';

const CLIENTS = 10_000;
const TOPICS = 20_000;
const WARM_MS = 8000;
const ANSWER_MS = 200;
const LEAST_THROUGHPUT = 0.95;
const [FLOOD] = SCENARIOS.filter(({ name }) => name === 'topics');

/** The calls of the Topics page, and the milliseconds between them. */
const POLLS = new Map([
  ['values?sort=-messages_rate&limit=5000', 10_000],
  ['subscriptions?limit=5000', 10_000],
  ['retained?limit=5000', 10_000],
]);
const CALLS = [
  ...POLLS.keys(),
  ...['nodes', 'history?from=-10m', 'happenings', 'prometheus', 'topics?search=77'],
  ...['clients?limit=50&sort=-recv_msg', 'clients?limit=50&search=999', 'subscriptions?matches=set/7/x'],
  ...['recording', 'recording/topics', 'recording/topics?search=19999', 'recording/messages?topic=plant/%23'],
  ...['recording/messages?topic=plant/7/%2B', 'recording/messages?topic=plant/7/7'],
  ...['recording/series?topic=plant/7/7&field=celsius', 'recording/series?topic=plant/7/%2B&field=celsius'],
];

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '11' },
    rate: { type: 'string', default: '5000' },
    recorded: { type: 'string', default: '1000000' },
    root: { type: 'string', default: path.join(import.meta.dirname, '../..') },
  },
});
const seconds = Number(values.seconds);
const RATE = Number(values.rate);
const PACKETS = Array.from({ length: TOPICS }, (_, n) => {
  const payload = JSON.stringify({ celsius: n / 100, state: 'running', device: `device-${n}` });
  return generate({ cmd: 'publish', topic: `plant/${n % 100}/${n}`, payload, qos: 0, dup: false, retain: false });
});

async function device(port: number, n: number): Promise<net.Socket> {
  const socket = net.connect(port, '127.0.0.1');
  socket.write(generate({ cmd: 'connect', clientId: `device-${n}`, keepalive: 0 }));
  await once(socket, 'data');
  socket.write(generate({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: `set/${n}/#`, qos: 1 }] }));
  return socket;
}

/** Runs `work` beside a gateway under the load; `api` is the address of its REST API. */
async function underLoad<T>(web: boolean, work: (server: Server, api: string) => Promise<T>): Promise<T> {
  const port = await freePort();
  const conf = `http_server { port = ${port} }\nrecord { topics = ["plant/#"], path = "{dir}/archive.db" }`;
  const server = await Server.gateway(values.root, [], web ? conf : '');
  const sockets: net.Socket[] = [];
  let timer: NodeJS.Timeout | undefined;
  try {
    await server.start();
    for (let n = 0; n < CLIENTS; n += 100)
      sockets.push(...(await Promise.all(Array.from({ length: 100 }, (_, i) => device(server.port, n + i)))));
    const began = performance.now();
    let sent = 0;
    timer = setInterval(() => {
      // A machine that falls behind catches up in batches, or this process would answer nothing else.
      const due = Math.min(sent + RATE / 20, ((performance.now() - began) * RATE) / 1000);
      for (; sent < due; sent++) sockets[sent % CLIENTS].write(PACKETS[sent % TOPICS]);
    }, 10);
    sockets[0].write(Buffer.concat(PACKETS));
    await sleep(WARM_MS);
    const result = await work(server, `http://127.0.0.1:${port}/api/v4/`);
    const rate = (1000 * sent) / (performance.now() - began);
    if (rate < 0.95 * RATE) {
      console.log(`the machine is too busy: the load reached only ${rate.toFixed(0)} messages a second`);
      process.exitCode = 1;
    }
    return result;
  } finally {
    clearInterval(timer);
    for (const socket of sockets) socket.resetAndDestroy();
    await server.stop();
  }
}

/** Milliseconds until the response is complete. Throws unless it is 200. */
async function timed(url: string): Promise<number> {
  const began = performance.now();
  const answer = await fetch(url);
  const body = await answer.arrayBuffer();
  if (!answer.ok) throw new Error(`${url}: ${Buffer.from(body)}`);
  return performance.now() - began;
}

/** Simulates an open page until the returned function is called. */
async function openPage(api: string): Promise<() => Promise<unknown>> {
  const events = await fetch(`${api}events`);
  const asked: Promise<number>[] = [];
  const timers = [...POLLS].map(([call, ms]) => setInterval(() => asked.push(timed(api + call)), ms));
  return () => {
    for (const timer of timers) clearInterval(timer);
    return Promise.all([events.body?.cancel(), ...asked]);
  };
}

/** Percent of a core for the event loop and for all threads, MB/s written; then messages a second of the flood. */
async function cost(server: Server, api: string | null): Promise<number[]> {
  const close = api === null ? null : await openPage(api);
  const look = (): number[] => [100 * server.loopSeconds(), 100 * server.cpuSeconds(), server.writtenMb()];
  const before = look();
  await sleep(seconds * 1000);
  const used = look().map((now, i) => (now - before[i]) / seconds);
  const { result } = await measure(server, FLOOD, seconds);
  await close?.();
  return [...used, result.receivedPerSecond];
}

/** Prints the times of all calls, with a recording that has grown. True when all are in time and nothing was missed. */
async function answers(server: Server, api: string): Promise<boolean> {
  const status = async () =>
    ((await (await fetch(`${api}recording`)).json()) as { data: { messages: number; missed: number } }).data;
  const filler = await device(server.port, CLIENTS);
  for (let { messages } = await status(); messages < Number(values.recorded); ) {
    filler.write(Buffer.concat(PACKETS));
    for (const goal = messages + 1.1 * TOPICS; messages < goal; { messages } = await status()) await sleep(100);
  }
  filler.destroy();
  let slowest = 0;
  console.log(`${'call'.padEnd(52)} median ms    slowest    CPU ms (with the load)`);
  for (const call of CALLS) {
    const times: number[] = [];
    const before = server.cpuSeconds();
    for (; times.length < 9; await sleep(70)) times.push(await timed(api + call));
    slowest = Math.max(slowest, ...times);
    const figures = [median(times), Math.max(...times), (1000 * (server.cpuSeconds() - before)) / times.length];
    console.log(call.padEnd(52), ...figures.map((ms) => ms.toFixed(0).padStart(9)));
  }
  const { messages, missed } = await status();
  console.log(`${messages} messages recorded, ${missed} missed, RSS ${server.rssMb().toFixed(0)} MB`);
  return slowest <= ANSWER_MS && missed === 0;
}

const inTime = await underLoad(true, answers);
const samples: Record<string, number[][]> = { 'no console': [], recording: [], 'and page open': [] };
for (let round = 0; round < Number(values.rounds); round++) {
  samples['no console'].push(await underLoad(false, (server) => cost(server, null)));
  samples.recording.push(await underLoad(true, (server) => cost(server, null)));
  samples['and page open'].push(await underLoad(true, cost));
}
console.log('\n                event loop %  all threads %   written MB/s  flood, msgs/s');
const [bare, recording, open] = Object.entries(samples).map(([name, rows]) => {
  const medians = [0, 1, 2, 3].map((i) => median(rows.map((row) => row[i])));
  console.log(name.padEnd(13), ...medians.map((value) => value.toFixed(1).padStart(14)));
  return medians[3];
});
console.log(`throughput with the page open: ${(open / recording).toFixed(2)} of recording alone`);
console.log(`console and recording together: ${(open / bare).toFixed(2)} of neither`);
if (!inTime || open / recording < LEAST_THROUGHPUT) process.exitCode = 1;
