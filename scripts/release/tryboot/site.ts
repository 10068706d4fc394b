// The site on an emulated box, for what a container cannot do: power cuts, a full disk and a year on the clock. Started
// by tryboot.sh in a network of its own and under libfaketime: site.ts COPY_OF_THE_SAMPLE -- EMULATOR...
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MqttClient } from 'mqtt';
import { EmulatedBox } from './machine.ts';
import {
  acknowledged,
  atDesk,
  blockOf,
  checkRows,
  deviceOf,
  judge,
  missing,
  nextReadings,
  onBox,
  prepareDesk,
  read,
  say,
  send,
  startHub,
  watchCentre,
  works,
} from './world.ts';

const emulator = process.argv.slice(4);
const DAY_MS = 86_400_000;
/** In 256 MB, there is no room for pip beside a gateway. */
const MEMORY_MB = 512;
const NOT_AUTHORIZED = [0x86, 0x87];

async function boot(): Promise<EmulatedBox> {
  const box = await EmulatedBox.boot(emulator, [], MEMORY_MB);
  await box.says('waiting for the cable');
  box.plugIn();
  return box;
}

/** Cuts it while acknowledged readings are on their way. */
async function cutPower(box: EmulatedBox, device: MqttClient): Promise<EmulatedBox> {
  let readings = send(device);
  await box.until('readings on their way', () => {
    if (missing().length > 0) return true;
    if (readings.every((one) => acknowledged.has(one))) readings = send(device);
    return false;
  });
  await box.cutPower();
  say(`power cut: ${missing().length} acknowledged readings or their results are not yet at the centre`);
  return boot();
}

async function fillDisk(box: EmulatedBox, device: MqttClient): Promise<void> {
  const filled = box.run('fill_disk');
  const timer = setInterval(() => send(device, nextReadings(10)), 500);
  await filled.finally(() => clearInterval(timer));
  await box.run('free_disk');
  // Readings are refused until the gateway has noticed the room.
  for (let last = 0; !acknowledged.has(last); await sleep(2000)) [last] = send(device, nextReadings(1));
}

async function replaceDevice(box: EmulatedBox, old: MqttClient): Promise<MqttClient> {
  let isRefused = false;
  old.on('error', (error) => {
    isRefused ||= 'code' in error && NOT_AUTHORIZED.includes(Number(error.code));
  });
  await onBox(box, 'passwd -D');
  await box.until('the refusal of the removed device', () => isRefused);
  old.end(true);
  say('ok: the removed device is disconnected and refused');
  return deviceOf('pump-8', 'third password');
}

/** Moves the clocks of the desk, the hub, the devices and the box. */
async function goToDay(day: number, box: EmulatedBox): Promise<void> {
  const beforeMs = Date.now();
  writeFileSync(process.env.FAKETIME_TIMESTAMP_FILE ?? '', `+${day}d\n`);
  await box.until('the new date', () => Date.now() > beforeMs + DAY_MS);
  await box.run(`set_clock ${Math.ceil(Date.now() / 1000)}`);
}

async function passYear(box: EmulatedBox): Promise<void> {
  const firstEndMs = Date.parse(new X509Certificate(read('site.pem')).validTo);
  await goToDay(340, box);
  await box.run('check_warnings');
  atDesk(blockOf('whole-site.md', '--renew'));
  await onBox(box, 'cp site.pem');
  await goToDay(370, box);
  if (Date.now() < firstEndMs) throw new Error('the first certificates are still valid, so the year proves nothing');
}

async function main(): Promise<void> {
  prepareDesk();
  const hub = startHub();
  const centre = await watchCentre();
  let box = await boot();
  await box.run('install_package');
  await onBox(box, 'install.sh');
  await onBox(box, 'install-worker.sh');
  let device = deviceOf('pump-7', 'first password');
  await works('after the install', box, device, centre);
  for (const cut of [1, 2]) {
    box = await cutPower(box, device);
    await works(`after power cut ${cut}`, box, device, centre);
  }
  await fillDisk(box, device);
  await works('after a full disk', box, device, centre);
  device = await replaceDevice(box, device);
  await works('with the added device', box, device, centre);
  await passYear(box);
  // Only new connections show whether the new certificates are in use.
  hub.kill();
  await once(hub, 'exit');
  startHub();
  await device.endAsync();
  device = deviceOf('pump-8', 'third password');
  await works('in the second year', box, device, centre);
  await box.run('check_renewal');
  await box.run('install_package');
  await works('after an upgrade', box, device, centre);
  await checkRows(box);
}

await judge('the emulated site', main);
