// The `make bench` rows for many connections: memory per connection, idle CPU time, and bursts of connects and retained
// messages. Compares the gateway with mosquitto, in a fresh process per row. Called by run.ts (--only crowds).
import { setTimeout as pause } from 'node:timers/promises';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import type { DialTarget } from '../../src/core/transport/transport.ts';
import { clientTls } from '../harness/certificates.ts';
import { Device, devices, local } from './device.ts';
import { Server } from './server.ts';
import { secured, WS } from './variants.ts';

const CONNECTIONS = 14_000;
/** Long enough for a quiet gateway to give memory back (gateway/tidy.ts). */
const REST_MS = 22_000;

interface Row {
  readonly text: string;
  readonly gateway?: string;
  /** null: not measured there. */
  readonly mosquitto?: string | null;
  readonly measure: (server: Server) => Promise<string>;
}

function close(crowd: readonly Device[]): void {
  for (const device of crowd) device.wire.close();
}

async function memory(server: Server, target: DialTarget, subscribed = false, thenLeave = false): Promise<string> {
  // Handshakes are slow.
  const count = target.kind === 'tls' ? 5000 : CONNECTIONS;
  const baseMb = server.rssMb();
  const each = (): string => (((server.rssMb() - baseMb) * 1024) / count).toFixed(1);
  const restMs = server.name === 'tidegate' ? REST_MS : 1000;
  const crowd = await devices(target, count, subscribed);
  const atOnce = each();
  await pause(restMs);
  const text = `${each()} KB (${atOnce} at first)`;
  close(crowd);
  if (!thenLeave) return text;
  await pause(2 * restMs);
  return `${text}; ${(server.rssMb() / baseMb).toFixed(2)} of the base after they left`;
}

/** Elapsed time, and the broker's CPU time for each of `count` operations. */
async function timed(server: Server, count: number, work: () => Promise<unknown>): Promise<string> {
  const [beganMs, cpu] = [performance.now(), server.cpuSeconds()];
  await work();
  const us = ((server.cpuSeconds() - cpu) * 1e6) / count;
  return `${Math.round(performance.now() - beganMs)} ms, ${us.toFixed(1)} us each`;
}

/** A sixth of the clients ping within ten seconds, as with a Keep Alive of 60. */
async function idle(server: Server): Promise<string> {
  const crowd = await devices(local(server.port), 10_000, true);
  // V8 collects garbage a few more times in the minute after a burst; that is not the cost of being idle.
  await pause(server.name === 'tidegate' ? 3 * REST_MS : 1000);
  const [beganMs, cpu] = [performance.now(), server.cpuSeconds()];
  for (let i = 0; i < crowd.length / 6; i++) await Promise.all([crowd[i].ping(), pause(6)]);
  const share = ((server.cpuSeconds() - cpu) * 1000) / (performance.now() - beganMs);
  close(crowd);
  return `${(100 * share).toFixed(1)} % of a core`;
}

/** The old connections are still open, as after a network outage. */
async function reconnects(server: Server): Promise<string> {
  let crowd = await devices(local(server.port), 5000, true);
  const text = await timed(server, 5000, async () => {
    crowd = await devices(local(server.port), 5000, true, 100);
  });
  close(crowd);
  return text;
}

async function retained(server: Server): Promise<string> {
  const publisher = await Device.connect(local(server.port), 'publisher');
  const message = {
    payload: Buffer.alloc(64),
    qos: 0,
    retain: true,
    dup: false,
    packetId: 0,
    properties: null,
  } as const;
  for (let i = 0; i < 10_000; i++)
    publisher.wire.write(encodePublish(4, { ...message, topic: `state/${i % 100}/${i}` }));
  await publisher.ping();
  const crowd = await devices(local(server.port), 50, false);
  const text = await timed(server, 500_000, () => Promise.all(crowd.map((one) => one.subscribe(['state/#'], 10_000))));
  close([publisher, ...crowd]);
  return text;
}

/** Builds the table. Pass mosquitto as `program` to measure it too. */
export async function crowdLines(root: string, program: string | null): Promise<string[]> {
  const { authority, ...tlsListener } = secured();
  const tls = clientTls(authority.ca);
  const rows: Row[] = [
    { text: 'resident memory of each of 14,000 connections', measure: (s) => memory(s, local(s.port), false, true) },
    { text: 'the same with a subscription', measure: (s) => memory(s, local(s.port), true) },
    {
      text: 'the same over WebSocket',
      gateway: WS,
      mosquitto: null,
      measure: (s) => memory(s, { kind: 'ws', url: `ws://127.0.0.1:${s.wsPort}/mqtt`, subprotocol: 'mqtt' }),
    },
    {
      text: 'the same over TLS, 5,000',
      ...tlsListener,
      measure: (s) => memory(s, { kind: 'tls', host: '127.0.0.1', port: s.tlsPort, tls }),
    },
    { text: '10,000 idle clients that ping once a minute', measure: idle },
    { text: '5,000 clients reconnect and subscribe, 100 at a time', measure: reconnects },
    { text: '50 clients subscribe to 10,000 retained messages', measure: retained },
  ];
  const lines = ['| many connections | tidegate | mosquitto |', '|---|---|---|'];
  const cell = async (server: Server, row: Row): Promise<string> => {
    await server.start();
    await pause(1000);
    return row.measure(server).finally(() => server.stop());
  };
  try {
    for (const row of rows) {
      const ours = await cell(await Server.gateway(root, [], row.gateway), row);
      const theirs =
        program === null || row.mosquitto === null
          ? '-'
          : await cell(await Server.mosquitto(program, row.mosquitto), row);
      lines.push(`| ${row.text} | ${ours} | ${theirs} |`);
      console.error(lines.at(-1));
    }
  } finally {
    authority.remove();
  }
  return lines;
}
