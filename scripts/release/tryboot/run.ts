// The world around the emulated box: a device, a hub, the cable and the power. Started by tryboot.sh in a network of
// its own, with the emulator's command after "--". Every reading that the box has acknowledged must reach the hub.
//   --cuts 3                 the number of power cuts
//   --sync ack               persistence.sync of the box; with "off", the run must fail
//   --parts service,leak     what steps.sh tests besides; "none" for neither
import { createServer } from 'node:net';
import { parseArgs } from 'node:util';
import { Aedes } from 'aedes';
import { connect, type MqttClient } from 'mqtt';
import { DEVICE_PORT, EmulatedBox } from './machine.ts';

const { values, positionals: emulator } = parseArgs({
  allowPositionals: true,
  options: {
    cuts: { type: 'string', default: '3' },
    sync: { type: 'string', default: 'ack' },
    parts: { type: 'string', default: 'service,leak' },
  },
});
/** A cut comes once the hub has this many results of that boot. */
const RESULTS_PER_BOOT = 150;
/** The device runs no further ahead of the hub, so that the next boot soon catches up. */
const MOST_AHEAD = 100;

const acknowledged = new Set<string>();
const arrived = new Set<string>();
const missing = (): string[] => [...acknowledged].filter((reading) => !arrived.has(reading));
const say = (text: string): void => console.log(`tryboot: ${text}`);

async function startHub(): Promise<void> {
  const hub = await Aedes.createBroker();
  hub.on('publish', ({ topic, payload }) => topic === 'done' && arrived.add(String(payload)));
  createServer((socket) => hub.handle(socket)).listen(1883, '127.0.0.1');
}

async function boot(): Promise<{ box: EmulatedBox; device: MqttClient }> {
  const box = await EmulatedBox.boot(emulator, [`SYNC=${values.sync}`, `PARTS=${values.parts}`]);
  await box.says('waiting for the cable');
  box.plugIn();
  const device = connect(`mqtt://127.0.0.1:${DEVICE_PORT}`, { keepalive: 0, connectTimeout: 10_000 });
  device.on('error', () => {});
  await box.until('the listener with the fixed address', () => device.connected);
  say('ok: the listener with a fixed address came up with the cable');
  return { box, device };
}

async function feedAndCut(cut: number): Promise<void> {
  const { box, device } = await boot();
  const sent: string[] = [];
  await box.until('results at the hub', () => {
    const underWay = sent.filter((reading) => !arrived.has(reading));
    for (let n = underWay.length; n < MOST_AHEAD; n++) {
      const reading = `${cut}.${sent.length}`;
      sent.push(reading);
      device.publish('reading', reading, { qos: 1 }, (error) => error || acknowledged.add(reading));
    }
    return sent.length >= RESULTS_PER_BOOT + MOST_AHEAD && underWay.some((reading) => acknowledged.has(reading));
  });
  await box.cutPower();
  device.end(true);
  say(`power cut ${cut}: ${acknowledged.size} readings acknowledged, ${missing().length} of them not yet at the hub`);
}

async function findAll(): Promise<void> {
  const { box, device } = await boot();
  // With one worker, both queues keep their order, so nothing comes after this reading.
  device.publish('reading', 'last', { qos: 1 });
  await box.until('the last result', () => arrived.has('last'));
  const lost = missing();
  if (lost.length > 0) throw new Error(`${lost.length} of ${acknowledged.size} acknowledged readings are lost`);
  say(`ok: all ${acknowledged.size} acknowledged readings reached the hub`);
  device.end(true);
  box.pressEnter();
  await box.says('all passed');
}

process.on('SIGTERM', () => process.exit(1));
try {
  if (!/^[1-9]\d*$/.test(values.cuts)) throw new Error('--cuts must be 1 or more');
  if (!/^(?:none|service|leak)(?:,(?:service|leak))?$/.test(values.parts))
    throw new Error('--parts must be service, leak, both or none');
  await startHub();
  for (let cut = 1; cut <= Number(values.cuts); cut++) await feedAndCut(cut);
  await findAll();
  process.exit(0);
} catch (error) {
  say(`FAILED: ${(error as Error).message}`);
  process.exit(1);
}
