// Skipped tests are listed with their reason; in CI, a skip without a valid reason fails the run.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const SCRIPT = path.join(import.meta.dirname, '../../scripts/test/skips.mjs');
let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

/** The output and exit code for one skipped test in groups with these titles. */
function run(
  names: readonly string[],
  strict = true,
  PATH = process.env.PATH,
  meta = {},
): { text: string; code: number | null } {
  const file = path.join(folder, 'report.json');
  const test = { status: 'skipped', title: names.at(-1), ancestorTitles: names.slice(0, -1), meta };
  writeFileSync(file, JSON.stringify({ testResults: [{ name: 'test/a.test.ts', assertionResults: [test] }] }));
  const words = [SCRIPT, file, ...(strict ? ['--strict'] : [])];
  const { stdout, status } = spawnSync(process.execPath, words, { encoding: 'utf8', env: { ...process.env, PATH } });
  return { text: stdout, code: status };
}

it('a skip without a reason fails a strict run, and no other', () => {
  expect(run(['a test'])).toMatchObject({ code: 1, text: expect.stringContaining('no reason given') });
  expect(run(['a test'], false).code).toBe(0);
});

it('what the system lacks is named, and fails a strict run', () => {
  const lacking = (strict: boolean) => run(['a test (tcp)'], strict, undefined, { lacks: 'sock_diag' });
  expect(lacking(false)).toEqual({ code: 0, text: expect.stringMatching(/: needs sock_diag$/m) });
  expect(lacking(true).code).toBe(1);
});

it('a reason in the title of a group applies to its tests', () => {
  expect(run(['a driver', 'sends (the library has no such names)'])).toMatchObject({ code: 0 });
  expect(run(['a driver (the library is not here)', 'sends']).code).toBe(0);
});

it('missing rights are a valid reason, and rights that this user has are not', () => {
  const isRoot = process.getuid?.() === 0;
  expect(run(['as others (needs root)']).code).toBe(isRoot ? 1 : 0);
  expect(run(['a test'], true, undefined, { reason: 'needs root or a second group' }).code).toBe(isRoot ? 1 : 0);
  expect(run(['is refused (skipped as root, who can write everywhere)']).code).toBe(isRoot ? 0 : 1);
  for (const code of [0, 1]) {
    const programs = tempFolder();
    writeFileSync(path.join(programs, 'nngcat'), '#!/bin/sh\n', { mode: 0o755 });
    writeFileSync(path.join(programs, 'unshare'), `#!/bin/sh\nexit ${code}\n`, { mode: 0o755 });
    expect(run(['a tour (needs nngcat and unshare -rn)'], true, `${programs}:/usr/bin:/bin`).code).toBe(1 - code);
  }
});

it('a missing program is a valid reason and its package is named; an installed one is not', () => {
  const without = tempFolder();
  expect(run(['with fish (skipped without fish)'], true, without)).toMatchObject({
    code: 0,
    text: expect.stringContaining('apt-get install fish'),
  });
  // A shell always finds sh, so gcc serves as the program that may be installed.
  writeFileSync(path.join(without, 'gcc'), '#!/bin/sh\n', { mode: 0o755 });
  expect(run(['with gcc (skipped without gcc)'], true, `${without}:/usr/bin:/bin`).code).toBe(1);
});
