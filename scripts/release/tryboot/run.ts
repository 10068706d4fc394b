// The world around the emulated box: a device, a hub, the cable and the power. Started by tryboot.sh in a network of
// its own, with the emulator's command after "--". Every reading that the box has acknowledged must reach the hub.
//   --cuts 3                       the number of power cuts
//   --parts service,leak,control   what is tested besides, or "none": the life cycle under systemd, processes that
//                                  leak memory, and one more cut with a store that does not sync, which must lose some
import { createServer } from 'node:net';
import { parseArgs } from 'node:util';
import { Aedes } from 'aedes';
import { connect, type MqttClient } from 'mqtt';
import { DEVICE_PORT, EmulatedBox } from './machine.ts';

const PARTS = ['service', 'leak', 'control'];
const { values, positionals: emulator } = parseArgs({
  allowPositionals: true,
  options: {
    cuts: { type: 'string', default: '3' },
    parts: { type: 'string', default: PARTS.join() },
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

interface BootedPlant {
  readonly box: EmulatedBox;
  readonly device: MqttClient;
}

async function boot(): Promise<BootedPlant> {
  const box = await EmulatedBox.boot(emulator, [`PARTS=${values.parts}`]);
  await box.says('waiting for the cable');
  box.plugIn();
  const device = connect(`mqtt://127.0.0.1:${DEVICE_PORT}`, { keepalive: 0, connectTimeout: 10_000 });
  device.on('error', () => {});
  await box.until('the listener with the fixed address', () => device.connected);
  say('ok: the listener with a fixed address came up with the cable');
  return { box, device };
}

async function feedAndCut({ box, device }: BootedPlant, cut: number): Promise<void> {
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

async function countLost({ box, device }: BootedPlant): Promise<number> {
  // With one worker, both queues keep their order, so nothing comes after this reading.
  const last = `after ${acknowledged.size}`;
  device.publish('reading', last, { qos: 1 });
  await box.until('the last result', () => arrived.has(last));
  say(`${missing().length} of ${acknowledged.size} acknowledged readings are lost`);
  return missing().length;
}

async function main(): Promise<void> {
  const [cuts, parts] = [Number(values.cuts), values.parts === 'none' ? [] : values.parts.split(',')];
  if (!Number.isInteger(cuts) || cuts < 1) throw new Error('--cuts must be 1 or more');
  if (parts.some((part) => !PARTS.includes(part))) throw new Error(`--parts takes none, or some of ${PARTS}`);
  await startHub();
  for (let cut = 1; cut <= cuts; cut++) await feedAndCut(await boot(), cut);
  let plant = await boot();
  if ((await countLost(plant)) > 0) throw new Error(`lost: ${missing().join(' ')}`);
  if (parts.includes('service')) await plant.box.run('upgrade');
  if (parts.includes('control')) {
    await plant.box.run('stop_syncing');
    await feedAndCut(plant, cuts + 1);
    plant = await boot();
    if ((await countLost(plant)) === 0) throw new Error('nothing is lost even without syncing, so cuts prove nothing');
    say('ok: a store that does not sync is found out');
  }
  if (parts.includes('service')) await plant.box.run('purge');
}

process.on('SIGTERM', () => process.exit(1));
try {
  await main();
  say('all passed');
  process.exit(0);
} catch (error) {
  say(`FAILED: ${(error as Error).message}`);
  process.exit(1);
}
