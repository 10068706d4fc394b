// Records the data folder that a version leaves behind when it is killed: tsx test/upgrade/record.ts COMMIT. Run it
// once for each new format of the store. For an earlier format it also tries a downgrade: that version must refuse the
// folder, and leave it unchanged, after this tree has migrated it.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { FORMAT_VERSION } from '../../src/core/store/sqlite/schema.ts';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { sourceIn } from '../harness/sources.ts';
import { dataOf, play, saveData, sceneConf } from './scene.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');
const commit = process.argv[2] ?? 'HEAD';
const tree = tempFolder();
const input = execFileSync('git', ['archive', commit, 'src', 'package.json'], { cwd: ROOT, maxBuffer: 1 << 28 });
execFileSync('tar', ['x', '-C', tree], { input });
symlinkSync(path.join(ROOT, 'node_modules'), path.join(tree, 'node_modules'));
const format: number = (await import(sourceIn(tree, 'core/store/sqlite/schema.ts'))).FORMAT_VERSION;
const [earlier, present] = [await gatewayProgram(tree), await gatewayProgram()];
const installed = { ...earlier };
// Nothing listens on port 1: messages for the remote broker stay in the store.
const gateway = new KillGateway(installed, sceneConf(1));
try {
  await gateway.start();
  await play(gateway);
  await gateway.kill();
  saveData(dataOf(gateway), format);
  console.log(`format ${format}: recorded ${Object.keys(dataOf(gateway)).join(' ')}`);
  if (format < FORMAT_VERSION) {
    installed.main = present.main;
    await gateway.start();
    await gateway.stop();
    const migrated = dataOf(gateway)['t.db'];
    installed.main = earlier.main;
    await assert.rejects(gateway.start(), /ended with 1.*a newer Tidegate wrote it/s);
    assert(dataOf(gateway)['t.db'] === migrated, 'the earlier version has changed the store');
    console.log(`format ${format}: refuses format ${FORMAT_VERSION} and leaves it unchanged`);
  }
} finally {
  await gateway.remove();
  for (const program of [earlier, present]) program.remove();
  rmSync(tree, { recursive: true });
}
