// The site in containers, through its changes: mistakes in the analytics, a rebuild on a second box, its removal, and
// the ways from 1.2.0 and 1.3.0. Started by tryboot.sh in a network of its own: changes.ts COPY_OF_THE_SAMPLE SYSTEM
import { execFileSync } from 'node:child_process';
import type { MqttClient } from 'mqtt';
import { type Box, bootContainer } from './machine.ts';
import {
  acknowledged,
  atCentre,
  centreHears,
  checkRows,
  deviceOf,
  judge,
  missing,
  nextReadings,
  onBox,
  prepareDesk,
  putOnDesk,
  say,
  send,
  sendAcknowledged,
  startHub,
  watchCentre,
  withoutResult,
  works,
} from './world.ts';

const system = process.argv[3];
/** As many as kill the worker, and one that makes it hang. */
const DEADLY = [-1, -2, -3, -4, -5, -6, -7, -8, -9];

interface Plant {
  readonly box: Box;
  readonly device: MqttClient;
  readonly centre: MqttClient;
}

const worksAt = (when: string, { box, device, centre }: Plant): Promise<void> => works(when, box, device, centre);

function newBox(name: string): Promise<Box> {
  execFileSync('cp', ['-a', system, `${system}-${name}`]);
  return bootContainer(`${system}-${name}`);
}

/** Keeps readings coming while `action` runs, and waits for their acknowledgements. */
async function amidReadings({ box, device }: Plant, action: () => Promise<unknown>): Promise<number[]> {
  const sent: number[] = [];
  const timer = setInterval(() => sent.push(...send(device, nextReadings(2))), 20);
  await action().finally(() => clearInterval(timer));
  await box.until('acknowledgements', () => sent.every((one) => acknowledged.has(one)));
  return sent;
}

async function sendWithoutResults({ box, device }: Plant, count: number): Promise<number[]> {
  const readings = nextReadings(count);
  for (const one of readings) withoutResult.add(one);
  await sendAcknowledged(box, device, readings);
  return readings;
}

async function tryAccess({ box }: Plant): Promise<void> {
  await box.run('check_service');
  await box.run('check_access');
  await box.run('add_grafana');
  await onBox(box, 'usermod');
  await box.run('check_dashboard');
}

async function tryMistakes(plant: Plant): Promise<void> {
  const { box, device } = plant;
  await box.run('hang_or_die');
  for (const one of DEADLY) withoutResult.add(one);
  await sendAcknowledged(
    box,
    device,
    DEADLY.flatMap((one) => [one, ...nextReadings(59)]),
  );
  await checkRows(box);
  await box.run('still_hangs');
  await worksAt('with a hang and eight deadly readings', plant);
  await box.run(`check_dead_letters ${DEADLY.length}`);
  await centreHears('There are dead letters');

  await box.run('fail_always');
  const failing = await sendWithoutResults(plant, 500);
  await box.until('errors at the centre', () => failing.every((one) => atCentre.errors.has(`ValueError: ${one}`)));
  await box.run('check_journal');
  await checkRows(box);
}

async function tryAbsences(plant: Plant): Promise<void> {
  const { box } = plant;
  await box.run('stop_worker');
  await sendWithoutResults(plant, 1);
  await centreHears('dead worker');
  await box.run('set_key max_size 100MB 10KB');
  await box.run('set_key silent_for 10m 2s');
  await sendWithoutResults(plant, 500);
  await box.run('check_dropped');
  await box.until('the alarm at the centre', () => atCentre.alarms.includes('sensor/pump-7/heat'));
  say('ok: the centre has heard of the silent sensor');
  await box.run('set_key max_size 10KB 100MB');
  await box.run('set_key silent_for 2s 10m');
  await box.run('start_worker');
}

async function tryPausedTable({ box, device }: Plant): Promise<void> {
  await box.run('lock_table');
  await sendAcknowledged(box, device);
  await centreHears('table is paused');
  await box.run('unlock_table');
}

/** What a box acknowledges after its backup has begun may be lost with that box. */
async function backUp(plant: Plant): Promise<void> {
  await plant.box.run('plug_in_disk');
  const later = await amidReadings(plant, () => onBox(plant.box, 'backup.sh'));
  await plant.box.until('readings and results at the centre', () => missing().length === 0);
  for (const one of later) acknowledged.delete(one);
}

/** A new box with the package, and with the disk that holds the backup of the box `from`. */
async function boxWithBackup(from: string, name: string): Promise<Box> {
  const box = await newBox(name);
  // As a disk without owners and modes would bring it.
  execFileSync('cp', ['-R', '--no-preserve=all', `${system}-${from}/media/usb`, `${system}-${name}/media`]);
  await box.run('install_package');
  putOnDesk('install.sh /media');
  return box;
}

async function firstAndSecondBox(device: MqttClient, centre: MqttClient): Promise<void> {
  const first = { box: await newBox('first'), device, centre };
  await first.box.run('install_package');
  await first.box.run('check_files_of_root');
  await onBox(first.box, 'install.sh');
  await first.box.run('back_up_alone');
  putOnDesk('install-worker.sh');
  await first.box.run('install_reader');
  await worksAt('after the install', first);
  await tryAccess(first);
  await first.box.run('lock_worker_out');
  await first.box.run('try_bad_workers');
  await first.box.run('fail_at_start');
  await tryMistakes(first);
  await first.box.run('use_subfolder');
  await first.box.run('add_table');
  await tryPausedTable(first);
  await tryAbsences(first);
  await worksAt('with a subfolder, a data file, a .env and another package', first);
  await backUp(first);
  await first.box.cutPower();
  await centreHears('box is lost');

  const plain = await boxWithBackup('first', 'plain');
  await plain.run('rebuild_plainly');
  await plain.cutPower();

  const second = { box: await boxWithBackup('first', 'second'), device, centre };
  await second.box.run('rebuild_gateway');
  await second.box.run('lack_package');
  await sendAcknowledged(second.box, device);
  await checkRows(second.box);
  await second.box.run('rebuild_worker');
  await second.box.run('check_state');
  await worksAt('on the second box', second);
  await tryAccess(second);
  await second.box.run('restore_table');
  await worksAt('with a restored table', second);
  await checkRows(second.box);
  await onBox(second.box, 'dpkg --purge');
  await second.box.run('check_removal');
  await second.box.cutPower();
}

async function boxesOfLastSite(device: MqttClient, centre: MqttClient): Promise<void> {
  const last = { box: await newBox('last'), device, centre };
  acknowledged.clear();
  await last.box.run('install_old_site 1.3.0');
  await worksAt('on 1.3.0', last);
  await backUp(last);
  const inOldBackup = new Set(acknowledged);
  execFileSync('mkdir', ['-p', `${system}-disk/media`]);
  execFileSync('mv', [`${system}-last/media/usb`, `${system}-disk/media`]);
  await last.box.run('install_package');
  await worksAt('with the new package on the site of 1.3.0', last);
  await amidReadings(last, () => last.box.run('install_worker'));
  await amidReadings(last, () => last.box.run('install_old_worker'));
  await worksAt('with new workers on the site of 1.3.0', last);
  await checkRows(last.box);
  await backUp(last);
  await last.box.cutPower();

  for (const [from, ...steps] of [
    ['last', 'rebuild_gateway', 'rebuild_worker'],
    ['disk', 'rebuild_old_site'],
  ]) {
    if (from === 'disk') for (const one of acknowledged) if (!inOldBackup.has(one)) acknowledged.delete(one);
    const box = await boxWithBackup(from, `after-${from}`);
    for (const step of steps) await box.run(step);
    await worksAt(`after ${steps[0]} of the site of 1.3.0`, { box, device, centre });
    await checkRows(box);
    await box.cutPower();
  }
}

async function boxOfOldSite(device: MqttClient, centre: MqttClient): Promise<void> {
  const plant = { box: await newBox('old'), device, centre };
  const { box } = plant;
  acknowledged.clear();
  await box.run('install_old_site 1.2.0');
  await worksAt('on 1.2.0', plant);
  await box.run('install_package');
  await worksAt('with the new package alone', plant);
  await box.run('try_bad_upgrades');
  await box.run('block_old_worker');
  await sendAcknowledged(box, device, nextReadings(1500));
  await amidReadings(plant, () => box.run('move_over'));
  await worksAt('after moving over', plant);
  await checkRows(box);
  await box.run('check_upgrade');
  await tryAccess(plant);

  await onBox(box, '/etc/tidegate/1.2.0', 'upgrade.md');
  await worksAt('after going back', plant);
  await checkRows(box);
  await box.run('install_package');
  await box.run('block_old_worker');
  await sendWithoutResults(plant, 3000);
  await box.run('move_with_small_queue');
  await worksAt('after moving over with more jobs than the new queue holds', plant);
  await checkRows(box);
  await box.cutPower();
}

await judge('the site with its changes', async () => {
  prepareDesk();
  startHub();
  const centre = await watchCentre();
  const device = deviceOf('pump-7', 'first password');
  await firstAndSecondBox(device, centre);
  await boxesOfLastSite(device, centre);
  await boxOfOldSite(device, centre);
});
