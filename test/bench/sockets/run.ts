// Compares `tidegate/nng` with the raw driver, the package nanomsg and pynng. Two processes of the same library talk
// over ipc. The libraries take turns, and each figure is a median. Options: --rounds N, --seconds N, --only REGEX.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { tempFolder } from '../../harness/folders.ts';
import { bundledScript } from '../../harness/script.ts';

const HERE = import.meta.dirname;
const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '2' },
    only: { type: 'string', default: '' },
  },
});
const libraries = ['tidegate/nng', 'raw driver', 'nanomsg', 'pynng'].filter((name) => name.match(values.only));
const driver = await bundledScript(`${HERE}/../../harness/sp-sockets.ts`);
const folder = tempFolder();
const figures: Record<string, Record<string, number[]>> = {};
let count = 0;

function note(row: string, library: string, value: number): void {
  figures[row] = { ...figures[row], [library]: [...(figures[row]?.[library] ?? []), value] };
}

function start(library: string, role: string, bytes: number) {
  const [command, file] =
    library === 'pynng' ? [`${HERE}/../../../.python/bin/python`, 'py'] : [process.execPath, 'mjs'];
  const words = [library, role, `ipc://${folder}/${count}`, String(bytes), values.seconds, driver];
  return spawn(command, [`${HERE}/peer.${file}`, ...words], { stdio: ['ignore', 'pipe', 'inherit'], env: {} });
}

function megabytes({ pid }: { pid?: number }, field: string): number {
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
}

async function load(library: string, isRoundTrip: boolean, bytes: number): Promise<void> {
  count++;
  const listener = start(library, isRoundTrip ? 'rep' : 'pull', bytes);
  while (!existsSync(`${folder}/${count}`)) await sleep(20);
  const dialer = start(library, isRoundTrip ? 'req' : 'push', bytes);
  const [rate] = await once((isRoundTrip ? dialer : listener).stdout, 'data');
  note(`${isRoundTrip ? 'round trips' : 'frames'} a second, ${bytes} B`, library, Number.parseFloat(rate));
  if (!isRoundTrip) note(`peak MB of the receiver, ${bytes} B`, library, megabytes(listener, 'VmHWM'));
  await Promise.all([dialer, listener].map((child) => child.kill('SIGKILL') && once(child, 'exit')));
}

for (let round = 0; round < Number(values.rounds); round++) {
  for (const isRoundTrip of [true, false])
    for (const bytes of [200, 256 * 1024]) for (const library of libraries) await load(library, isRoundTrip, bytes);
  for (const library of [...libraries, 'bare Node.js']) {
    count++;
    const idle = start(library, 'pull', 0);
    await sleep(1500);
    note('MB at rest', library, megabytes(idle, 'VmRSS'));
    idle.kill('SIGKILL');
  }
}
rmSync(folder, { recursive: true });
const median = (all: number[]): number => Math.round(all.toSorted((a, b) => a - b)[all.length >> 1]);
const medians = (row: Record<string, number[]>): object =>
  Object.fromEntries(Object.entries(row).map(([library, all]) => [library, median(all)]));
console.table(Object.fromEntries(Object.entries(figures).map(([name, row]) => [name, medians(row)])));
