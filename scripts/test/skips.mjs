// Lists the skipped tests of a vitest JSON report, with the reason and the command that installs the missing program.
// Run by `make test`. With --strict, as in CI, it exits 1 if a skip has no reason or the reason does not apply to this
// machine. Put the reason in parentheses in the title of the test or of an enclosing group. Plain JavaScript: it must
// work without node_modules.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';

/** Keyword in a reason, the program it refers to, and the Debian package that provides it. */
const PROGRAMS = [
  ['openssl', 'openssl', 'openssl'],
  ['chromium', 'chromium', 'chromium'],
  ['promtool', 'promtool', 'prometheus'],
  ['redis', 'redis-server', 'redis-server'],
  ['mosquitto', 'mosquitto', 'mosquitto mosquitto-clients'],
  ['nngcat', 'nngcat', 'nng-utils'],
  ['nanocat', 'nanocat', 'nanomsg-utils'],
  ['slapd', 'slapd', 'slapd'],
  ['gcc', 'gcc', 'gcc'],
  ['libnng', 'libnng', 'libnng-dev'],
  ['groff', 'groff', 'groff'],
  ['fish', 'fish', 'fish'],
  ['zsh', 'zsh', 'zsh'],
  ['nginx', 'nginx', 'nginx-light libnginx-mod-stream'],
];

function has(program) {
  if (program === 'libnng') return spawnSync('sh', ['-c', 'ls /usr/include/nng/nng.h']).status === 0;
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  return spawnSync('sh', ['-c', `command -v ${program}`], { env }).status === 0;
}

/** All parenthesised texts in the titles of a test's groups, then in its own. */
function reasonsOf(names) {
  return names.flatMap((name) => [...name.matchAll(/\(([^()]*)\)/g)].map(([, text]) => text));
}

/** The verdict on one skipped test. */
function judge(names) {
  const reasons = reasonsOf(names);
  for (const reason of reasons) {
    const row = PROGRAMS.find(([word]) => new RegExp(`\\b${word}`, 'i').test(reason));
    if (row !== undefined) {
      const there = has(row[1]);
      return { reason, holds: !there, brings: there ? '' : `apt-get install ${row[2]}` };
    }
    if (/\broot\b/.test(reason)) return { reason, holds: process.getuid?.() === 0 || /mount/.test(reason), brings: '' };
  }
  const reason = reasons.findLast((text) => /\b(?:needs|skipped|no|not)\b/.test(text)) ?? reasons.at(-1);
  return reason === undefined
    ? { reason: 'no reason given', holds: false, brings: '' }
    : { reason, holds: true, brings: '' };
}

const [file, mode] = process.argv.slice(2);
if (!existsSync(file)) {
  console.error('The tests did not run to their end; the reason is above.');
  process.exit(1);
}
const report = JSON.parse(readFileSync(file, 'utf8'));
const rows = new Map();
for (const suite of report.testResults) {
  for (const test of suite.assertionResults) {
    if (!['skipped', 'pending', 'todo', 'disabled'].includes(test.status)) continue;
    const where = suite.name.replace(`${process.cwd()}/`, '');
    // test/harness/system.ts has found that the system lacks something. CI's machine must not.
    const lacks = test.meta?.lacks;
    const verdict =
      lacks === undefined
        ? judge([...test.ancestorTitles, test.title])
        : { reason: `needs ${lacks}`, holds: mode !== '--strict', brings: '' };
    const key = `${where}\0${verdict.reason}`;
    const row = rows.get(key) ?? { where, count: 0, ...verdict };
    row.count++;
    rows.set(key, row);
  }
}
if (rows.size > 0) {
  console.log('\nSkipped:');
  for (const { where, count, reason, brings, holds } of rows.values())
    console.log(
      `  ${String(count).padStart(3)}  ${where}: ${reason}${brings === '' ? '' : `  ->  ${brings}`}${holds ? '' : '  [NOT JUSTIFIED]'}`,
    );
}
if (mode === '--strict' && [...rows.values()].some(({ holds }) => !holds)) {
  console.error('skips.mjs: a test was skipped without a reason that applies to this machine');
  process.exitCode = 1;
}
