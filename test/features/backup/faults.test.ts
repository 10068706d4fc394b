// A backup and a restore that are killed at drawn moments, or meet a full disk, destroy nothing.
import { cpSync, existsSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../../harness/folders.ts';
import { canMount, TestDisk } from '../../harness/mounts.ts';
import { sampled } from '../../harness/rounds.ts';
import { contentsOf, MAIN_FILE, Plant } from './plant.ts';

/** Strikes before the call number STRIKE_AT that changes the disk. Without a strike, it prints the number of calls. */
const STRIKER = `const fs = require('node:fs');
const { STRIKE, STRIKE_AT } = process.env;
let calls = 0;
if (require('node:worker_threads').isMainThread) {
  for (const name of ['renameSync', 'fsyncSync', 'writeFileSync', 'mkdirSync', 'mkdtempSync', 'fchmodSync']) {
    const real = fs[name];
    fs[name] = (...values) => {
      if (++calls !== Number(STRIKE_AT)) return real(...values);
      if (STRIKE === 'ENOSPC') throw Object.assign(new Error(STRIKE), { code: STRIKE });
      process.kill(process.pid, STRIKE);
      return real(...values);
    };
  }
  require('node:module').syncBuiltinESMExports();
  process.on('exit', () => fs.writeSync(2, 'calls: ' + calls));
}`;

function striking(strike: string, at: number): { env: NodeJS.ProcessEnv } {
  const NODE_OPTIONS = `--require ${tempFolder({ 'striker.cjs': STRIKER })}/striker.cjs`;
  return { env: { NODE_OPTIONS, STRIKE: strike, STRIKE_AT: String(at) } };
}

function momentsOf({ stderr }: { readonly stderr: string }): number[] {
  const calls = Number(/calls: (\d+)/.exec(stderr)?.[1]);
  expect(calls).toBeGreaterThan(10);
  return sampled(
    Array.from({ length: calls }, (_, i) => i + 1),
    7,
  );
}

test('a mode that the disk cannot keep does not stop a restore, but a failing disk does', async () => {
  const plant = await Plant.afterCrash();
  await plant.save();
  const codes = [];
  for (const code of ['ENOTSUP', 'EIO']) {
    const failer = `require('node:fs').fchmodSync = () => { throw Object.assign(new Error('no'), { code: '${code}' }); };
      require('node:module').syncBuiltinESMExports();`;
    const env = { NODE_OPTIONS: `--require ${tempFolder({ 'failer.cjs': failer })}/failer.cjs` };
    codes.push((await plant.run(['restore', plant.backup, '--workdir', tempFolder()], { env })).code);
  }
  expect(codes).toEqual([0, 1]);
});

test.each(['SIGKILL', 'SIGINT', 'ENOSPC'])('a backup that meets %s is complete, or lacks its name', async (strike) => {
  const plant = await Plant.afterCrash();
  await plant.gateway.start();
  for (const at of momentsOf(await plant.save(striking(strike, 0), `${tempFolder()}/b`))) {
    const parent = tempFolder();
    await plant.save(striking(strike, at), `${parent}/b`);
    if (existsSync(`${parent}/b`)) expect((await plant.run(['restore', `${parent}/b`, '--dry-run'])).code).toBe(0);
    else if (strike !== 'SIGKILL') expect(readdirSync(parent)).toEqual([]);
  }
  await plant.publish('3');
  await expect.poll(() => plant.rows()).toEqual(['1', '2', '3']);
});

test.each(['SIGKILL', 'ENOSPC'])('a restore that meets %s keeps all old files, and can be repeated', async (strike) => {
  const plant = await Plant.afterCrash();
  plant.write('tidegate.d/10-record.conf', '# changed');
  rmSync(plant.at('parts'), { recursive: true });
  const [old, before] = [tempFolder(), contentsOf(plant.folder)];
  cpSync(plant.folder, old, { recursive: true });
  const restore = (at: number) => plant.run(['restore', plant.backup, '--force'], striking(strike, at));
  const moments = momentsOf(await restore(0));
  const after = contentsOf(plant.folder);
  expect(Object.values(after)).toEqual(expect.arrayContaining(Object.values(before)));
  for (const at of moments) {
    rmSync(plant.folder, { recursive: true });
    cpSync(old, plant.folder, { recursive: true });
    const { code } = await restore(at);
    const left = contentsOf(plant.folder);
    expect(Object.values(left)).toEqual(expect.arrayContaining(Object.values(before)));
    // A gateway that can start finds all of the old files, or all of the new.
    const visible = Object.fromEntries(Object.entries(left).filter(([name]) => !name.includes('.restoring')));
    if (strike === 'ENOSPC') expect(left).toEqual(code === 0 ? after : before);
    else if (MAIN_FILE in left) expect([before, after]).toContainEqual(visible);
    expect((await restore(0)).code).toBe(0);
    expect(contentsOf(plant.folder)).toEqual(after);
  }
});

describe.skipIf(!canMount())('a full disk (needs root and loop devices)', () => {
  test("does not keep a running gateway's acknowledged readings from a backup on another disk", async () => {
    const disk = new TestDisk(16);
    const plant = await Plant.create();
    onTestFinished(async () => {
      await plant.gateway.kill();
      disk.remove();
    });
    symlinkSync(disk.folder, plant.at('data'));
    await plant.start();
    const client = await plant.client();
    let stored = 0;
    while (/^puback (0|16)$/.test(await client.publish(`kept/${stored}`, 'x'.repeat(20_000), true)))
      if (++stored === 10) disk.fill(0);
    expect(await plant.save()).toMatchObject({ code: 0 });
    await plant.gateway.kill();
    rmSync(plant.at('data'));
    expect((await plant.restore()).code).toBe(0);
    await plant.gateway.start();
    const reader = await plant.client();
    await reader.subscribe('kept/#');
    expect(stored).toBeGreaterThan(3);
    await expect.poll(() => reader.messages.length).toBeGreaterThanOrEqual(stored);
  });

  test('ends a backup and a restore, which leave nothing behind', async () => {
    const plant = await Plant.afterCrash();
    const disk = new TestDisk(16);
    onTestFinished(() => disk.remove());
    const workdir = path.join(disk.folder, 'plant');
    cpSync(plant.folder, workdir, { recursive: true });
    const before = contentsOf(workdir);
    disk.fill(60_000);
    const full = { code: 1, stderr: expect.stringMatching(/disk is full|disk has only/) };
    expect(await plant.save({}, path.join(disk.folder, 'b'))).toMatchObject(full);
    expect(await plant.restore('--workdir', workdir, '--force')).toMatchObject(full);
    expect([contentsOf(workdir), readdirSync(disk.folder)]).toEqual([before, ['filler', 'lost+found', 'plant']]);
  });
});
