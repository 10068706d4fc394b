// Lists the skipped tests of a vitest JSON report, with the reason and the command that installs the missing program.
// Run by `make test`. With --strict, as in CI, it exits 1 if a skip has no reason or the reason does not apply to this
// machine. Put the reason in parentheses in the title of the test or of an enclosing group, or into the test's
// `meta.reason`. Plain JavaScript: it must work without node_modules.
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
  ['mariadb', 'mariadbd', 'mariadb-server-core'],
  ['influxd', 'influxd', 'influxdb'],
  ['victoria-metrics', 'victoria-metrics', 'victoria-metrics'],
  ['slapd', 'slapd', 'slapd'],
  ['gcc', 'gcc', 'gcc'],
  ['nft', 'nft', 'nftables'],
  ['sqlite3', 'sqlite3', 'sqlite3'],
  ['ss\\b', 'ss', 'iproute2'],
  ['shellcheck', 'shellcheck', 'shellcheck'],
  ['groff', 'groff', 'groff'],
  ['fish', 'fish', 'fish'],
  ['zsh', 'zsh', 'zsh'],
  ['nginx', 'nginx', 'nginx-light libnginx-mod-stream'],
];

const succeeds = (command) =>
  spawnSync('sh', ['-c', command], { env: { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` } }).status === 0;
const isRoot = () => process.getuid?.() === 0;

/** What a reason can name: its words, whether this machine has it, and how to get it. */
const NEEDS = [
  ...PROGRAMS.map(([word, program, debian]) => ({
    words: new RegExp(`\\b${word}`, 'i'),
    isThere: () => succeeds(`command -v ${program}`),
    brings: `apt-get install ${debian}`,
  })),
  { words: /libnng/, isThere: () => existsSync('/usr/include/nng/nng.h'), brings: 'apt-get install libnng-dev' },
  { words: /postgresql/, isThere: () => succeeds('ls /usr/lib/postgresql/*/bin/postgres'), brings: 'make peers' },
  {
    words: /pynng/,
    isThere: () => succeeds('for p in .python/bin/python python3; do $p -c "import pynng, numpy, paho" && exit; done'),
    brings: 'make peers',
  },
  { words: /\bas root\b/, isThere: () => !isRoot() },
  { words: /(?<!\bas )\broot\b/, isThere: isRoot },
  { words: /\bmount/, isThere: () => succeeds('unshare -m mount -t tmpfs tmpfs /tmp') },
  { words: /loop devices/, isThere: () => existsSync('/dev/loop-control') && succeeds('unshare -m mkfs.ext4 -V') },
  { words: /unshare|namespace/, isThere: () => succeeds('unshare -rnm ip link add type veth') },
  { words: /\bTUN\b/, isThere: () => succeeds('unshare -rn ip tuntap add mode tun') },
  {
    words: /\bNAT\b/,
    isThere: () => succeeds("unshare -rn nft 'table t { chain c { type nat hook postrouting priority 0; }; }'"),
  },
];
const answers = new Map();

function lacks(need) {
  if (!answers.has(need)) answers.set(need, !need.isThere());
  return answers.get(need);
}

/** All parenthesised texts in the titles of a test's groups, then in its own. */
function reasonsOf(names) {
  return names.flatMap((name) => [...name.matchAll(/\(([^()]*)\)/g)].map(([, text]) => text));
}

/** The verdict on one skipped test. If its reasons name several needs, it is enough that one is not met. */
function judge(names) {
  const reasons = reasonsOf(names);
  const named = reasons.flatMap((reason) => NEEDS.flatMap((need) => (need.words.test(reason) ? { reason, need } : [])));
  const unmet = named.find(({ need }) => lacks(need));
  if (unmet !== undefined) return { reason: unmet.reason, holds: true, brings: unmet.need.brings ?? '' };
  if (named.length > 0) return { reason: named[0].reason, holds: false, brings: '' };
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
    const feature = test.meta?.lacks;
    const verdict =
      feature === undefined
        ? judge([...test.ancestorTitles, test.title, ...(test.meta?.reason ? [`(${test.meta.reason})`] : [])])
        : { reason: `needs ${feature}`, holds: mode !== '--strict', brings: '' };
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
