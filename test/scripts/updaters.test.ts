// The advice of docs/features/updaters.md. RAUC, the gateway and reboot are stand-ins that print how they were called.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');
const PROGRAMS = {
  rauc: `case $2 in mark-*) echo $2 ;; *) echo "RAUC_SYSTEM_BOOTED_BOOTNAME='$SLOT'" ;; esac`,
  tidegate: 'echo judged; $HEALTHY',
  reboot: 'echo reboot',
};

test('the script for RAUC marks every boot, and judges only the first boot of a release', () => {
  const folder = tempFolder();
  for (const [name, text] of Object.entries(PROGRAMS))
    writeFileSync(`${folder}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const run = (words: string[], more: Record<string, string>, program = `${ROOT}/etc/rauc/tidegate-slot`): string => {
    const env = { PATH: `${folder}:/usr/bin:/bin`, TIDEGATE_SLOT_NOTE: `${folder}/tidegate-previous-slot`, ...more };
    return execFileSync(program, words, { env }).toString().trim().replaceAll('\n', ' ');
  };
  const boot = (slot: string, isHealthy: boolean) => run(['boot'], { SLOT: slot, HEALTHY: String(isHealthy) });
  expect(boot('A', false)).toBe('mark-good');
  // The first update finds no handler, so the page has a step for it.
  const step = /```sh\n(eval[^`]*)/.exec(readFileSync(`${ROOT}/docs/features/updaters.md`, 'utf8'))?.[1] ?? '';
  run(['-c', step.replace('/data', folder)], { SLOT: 'A' }, 'sh');
  expect([boot('B', false), boot('A', false)]).toEqual(['judged mark-bad reboot', 'mark-good']);
  run([], { RAUC_CURRENT_BOOTNAME: 'A' });
  expect([boot('B', true), boot('B', false)]).toEqual(['judged mark-good', 'mark-good']);
});

test('the page names only state scripts that Mender runs', () => {
  const names = readFileSync(`${ROOT}/docs/features/updaters.md`, 'utf8').match(/ArtifactCommit\w*/g);
  expect(names).toEqual([expect.stringMatching(/^ArtifactCommit_Enter_\d\d$/)]);
});
