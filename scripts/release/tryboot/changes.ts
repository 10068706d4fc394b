// The site in containers, through its changes: several workers and their updates, mistakes in the analytics, a rebuild
// on a second box, its removal, and the way from the last release. Started by tryboot.sh in a network of its own:
// changes.ts COPY_OF_THE_SAMPLE SYSTEM [workers|services]. `workers` runs only the first of these, and `services` only
// the command tidegate-worker, on a box without a site and on a site of 4.0.0.
import { execFileSync } from 'node:child_process';
import type { MqttClient } from 'mqtt';
import { type Box, bootContainer } from './machine.ts';
import {
  acknowledged,
  atCentre,
  centreHears,
  centreSees,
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

const [system, only] = process.argv.slice(3);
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

async function severalWorkers(device: MqttClient, centre: MqttClient): Promise<void> {
  const plant = { box: await newBox('several'), device, centre };
  const { box } = plant;
  const bothHaveAll = async (when: string, version: number): Promise<void> => {
    await worksAt(when, plant);
    await box.until("the second worker's results", () => [...acknowledged].every((one) => atCentre.converted.has(one)));
    const last = atCentre.converted.get(Math.max(...acknowledged));
    if (last !== version) throw new Error(`${when}, version ${last} has answered instead of ${version}`);
    say(`ok: and the second worker has answered them all, lately with version ${version}`);
  };
  await box.run('install_package');
  await onBox(box, 'install.sh');
  await onBox(box, 'install-worker.sh');
  await onBox(box, 'fahrenheit.conf', '../reference/service-details.md');
  await box.run('add_ticker');
  await bothHaveAll('with a Python and a JavaScript worker', 1);
  await amidReadings(plant, () => box.run('update_second'));
  await amidReadings(plant, () => box.run('install_worker'));
  await amidReadings(plant, () => box.run('refuse_second'));
  await bothHaveAll('after an update of each under load', 2);
  await amidReadings(plant, async () => {
    await box.run('break_second');
    await centreSees('degraded', 'bridges.nng.req.fahrenheit', 60_000);
    await box.run('go_back');
  });
  await bothHaveAll('after a broken release and the way back', 2);
  await centreSees('ok', '');
  await box.run('stop_second');
  await centreSees('degraded', 'bridges.nng.req.fahrenheit', 60_000);
  await box.run('start_second');
  await box.run('remove_ticker');
  await checkRows(box);
  await backUp(plant);
  await box.cutPower();

  const rebuilt = await boxWithBackup('several', 'both');
  await rebuilt.run('follow_guide');
  await sendAcknowledged(rebuilt, device);
  await rebuilt.until(
    'both results',
    () => missing().length === 0 && atCentre.converted.has(Math.max(...acknowledged)),
  );
  say('ok: both workers answer on a box that was rebuilt from the backup');
  await onBox(rebuilt, 'dpkg --purge');
  await rebuilt.run('check_removal');
  await rebuilt.cutPower();
  acknowledged.clear();
}

async function firstAndSecondBox(device: MqttClient, centre: MqttClient): Promise<void> {
  const first = { box: await newBox('first'), device, centre };
  await first.box.run('install_package');
  await first.box.run('check_files_of_root');
  await first.box.run('check_sandbox');
  await first.box.run('refuse_typo');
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
  await last.box.run('install_old_site');
  await worksAt('on the last release', last);
  await backUp(last);
  const inOldBackup = new Set(acknowledged);
  await amidReadings(last, () => last.box.run('refuse_upgrade'));
  await amidReadings(last, () => last.box.run('finish_upgrade'));
  await worksAt("with the new package on the last release's site", last);
  await tryAccess(last);
  await amidReadings(last, () => last.box.run('replace_old_worker'));
  await worksAt('with a new worker on that site', last);
  await checkRows(last.box);
  await last.box.cutPower();

  for (const one of acknowledged) if (!inOldBackup.has(one)) acknowledged.delete(one);
  const box = await boxWithBackup('last', 'rebuilt');
  await box.run('rebuild_gateway');
  await box.run('rebuild_old_worker');
  await worksAt("after a rebuild from the last release's backup", { box, device, centre });
  await checkRows(box);
  await box.cutPower();
}

async function boxWithoutSite(): Promise<void> {
  let box = await newBox('any');
  await box.run('purge_unused');
  await box.run('install_package');
  await onBox(box, 'controller.conf', '../features/services.md');
  await box.run('check_controller');
  for (const address of ['tcp://127.0.0.1:9900', 'abstract://far', 'ipc:///run/elsewhere/far.ipc'])
    await box.run(`keep_readings ${address}`);
  for (const step of ['need_network', 'run_no_hook', 'share_state', 'own_folders', 'save_on_windows', 'try_large_job'])
    await box.run(step);
  for (const step of ['judge_answers', 'lack_namespaces', 'use_npm_package', 'keep_own_group', 'interrupt_updates'])
    await box.run(step);
  // The last rename before the cut, the version asked for, and the current and the previous one after the boot.
  for (const cut of ['incoming 5 5 4', 'previous 6 6 5', 'current 7 7 6', 'previous back 6 7']) {
    const [folder, asked, current, previous] = cut.split(' ');
    await box.run(`freeze_after ${folder} ${asked}`);
    await box.cutPower();
    box = await bootContainer(`${system}-any`);
    await box.run(`check_slow ${current} ${previous}`);
  }
  await box.run('rescue_old_switch 7 6');
  await box.run('reinstall_package');
  await box.run('check_controller');
  await box.run('keep_sole_owner');
  await box.cutPower();
}

async function upgradedSite(device: MqttClient, centre: MqttClient): Promise<void> {
  const plant = { box: await newBox('upgraded'), device, centre };
  await plant.box.run('install_site_400');
  await worksAt('on 4.0.0', plant);
  for (const step of ['upgrade_site', 'update_site', 'return_site']) {
    await amidReadings(plant, () => plant.box.run(step));
    await worksAt(`after ${step}`, plant);
  }
  await checkRows(plant.box);
  await plant.box.cutPower();
  acknowledged.clear();
}

await judge('the site with its changes', async () => {
  prepareDesk();
  startHub();
  const centre = await watchCentre();
  const device = deviceOf('pump-7', 'first password');
  if (only !== 'workers') {
    await boxWithoutSite();
    await upgradedSite(device, centre);
  }
  if (only !== 'services') await severalWorkers(device, centre);
  if (only) return;
  await firstAndSecondBox(device, centre);
  await boxesOfLastSite(device, centre);
});
