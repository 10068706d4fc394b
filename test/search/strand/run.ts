// Searches for commands from the desk that strand a box. Each sequence gives a fresh box a few drawn commands
// (draws.ts) of any role, some by two operators at once, with power cuts, a cut line and a full disk. After the time of
// a trial, and again after a restart, the box must answer an admin, and must carry the messages of its device and have
// its NNG peer, unless a command had --allow-lockout or has kept a plugin that admits nobody. Prints each sequence that
// fails, and exits with 1.
// Usage: unshare -rnm node --import tsx run.ts [--runs N] [--seed N] [--at-once N] [--box MAIN] [--desk MAIN]
// [--all]. MAIN is the main.js of another build; --all prints the sequences that pass too.

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, rmSync, symlinkSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Box, comes, Hub, MAIN, type Operator, type Peer } from '../../features/sites/boxes.ts';
import { keptBy } from '../../features/sites/given.ts';
import { Random } from '../../harness/random.ts';
import { drawCommand } from './draws.ts';

const WINDOW_S = 5;
/** A desk that takes longer is left alone, or killed if it is a process. */
const DESK_MS = 25_000;
/** For a box to work again. A busy machine needs much of it. */
const RECOVERY_MS = 45_000;
const PLUGINS = {
  good: 'export default { connected() {} };',
  refuses: 'export default { authenticate: () => false };',
  throws: "export default () => { throw new Error('no'); };",
  exits: 'export default () => { setTimeout(() => process.exit(1), 300); return { connected() {} }; };',
};
const BAD_PLUGIN = /^plugins\b.*(?:refuses|throws|exits)/m;

const text = (fallback: string) => ({ type: 'string', default: fallback }) as const;
const { values: options } = parseArgs({
  options: {
    runs: text('500'),
    seed: text('1'),
    'at-once': text('6'),
    box: text(MAIN),
    desk: { type: 'string' },
    all: { type: 'boolean' },
  },
});
const counts = new Map<string, number>();
const count = (what: string): unknown => counts.set(what, (counts.get(what) ?? 0) + 1);

class Sequence {
  readonly steps: string[] = [];
  private readonly random: Random;
  private readonly hub: Hub;
  private readonly box: Box;
  private readonly peer: Peer;
  private mayLockOut = false;
  /** Unlike a roll-out, `set --keep` does not try a plugin. */
  private hasSetPlugin = false;

  constructor(seed: number, hub: Hub, box: Box) {
    this.random = new Random(seed);
    this.hub = hub;
    this.box = box;
    this.peer = box.peer();
  }

  /** Returns what is wrong in the end; null if nothing is. */
  async run(): Promise<string | null> {
    const { box, random } = this;
    box.configure('', `${WINDOW_S}s`);
    for (const [name, code] of Object.entries(PLUGINS)) box.write(`code/${name}.mjs`, code);
    box.write('data/.keep', '');
    symlinkSync('../site.conf', `${box.folder}/data/link`);
    box.device({ protocolVersion: random.pick([4, 5]), clientId: random.pick(['device', 'device', '']) });
    await box.start();
    assert.equal(await this.fault(), null, `a new box: ${box.output}`);
    for (let left = 2 + random.below(3); left > 0; left--) await this.step();
    await this.mend();
    await pause(WINDOW_S * 1000);
    const before = await this.fault();
    if (before !== null) return before;
    await box.stop(random.pick(['SIGTERM', 'SIGKILL']));
    await box.start();
    const after = await this.fault();
    return after && `after a restart, ${after}`;
  }

  private async step(): Promise<void> {
    const { box, random } = this;
    const commands = Array.from({ length: random.below(6) === 0 ? 2 : 1 }, (_, i) => {
      const command = drawCommand(random, box, `../${box.name}-${this.steps.length}-${i}`);
      const roles: Operator[] = command.isAdmins
        ? ['anna', 'anna', 'anna', 'anna', 'bob', 'bob', 'bob', 'otto']
        : ['otto', 'otto', 'anna', 'vic'];
      return { ...command, operator: i === 0 ? random.pick(roles) : ('bob' as const), delayMs: i * random.below(2000) };
    });
    const [fault, afterMs] = [random.pick(['kill', 'cut', 'fill', '', '', '', '', '']), random.below(3500)];
    await Promise.all([
      ...commands.map(({ words, operator, delayMs }) => pause(delayMs).then(() => this.command(words, operator))),
      fault && pause(afterMs).then(() => this.break(fault, afterMs)),
    ]);
    if (fault === 'cut' || random.below(2) === 0) await this.mend();
    // Only those who are connected count for a trial.
    if (!this.mayLockOut) await Promise.all([box.carries(3000), comes(() => this.peer.isConnected, 3000)]);
  }

  private async command(words: readonly string[], operator: Operator): Promise<void> {
    const at = this.steps.push('') - 1;
    const { code, text } = await this.hub.run(words, operator, options.desk, DESK_MS);
    const isRefused = code === 64 || /invalid value|role of this user|^dry run.*\n.*failed/.test(text);
    this.mayLockOut ||= words.includes('--allow-lockout') && !isRefused;
    this.hasSetPlugin ||= words.includes('--keep') && words.some((word) => BAD_PLUGIN.test(word));
    const shown = words.map((word) =>
      word.includes('/../') ? `{ ${readFileSync(word, 'utf8').replaceAll('\n', ', ')} }` : word,
    );
    this.steps[at] =
      `${operator}: ${shown.join(' ')}\n      ${code} ${text.trim().replaceAll('\n', '\n      ').slice(-600)}`;
    count(
      code === 0
        ? 'accepted'
        : isRefused
          ? 'refused'
          : /taken back|configuration again/.test(text)
            ? 'taken back'
            : 'other',
    );
  }

  private async break(fault: string, afterMs: number): Promise<void> {
    const { box } = this;
    this.steps.push(`${fault} after ${afterMs} ms`);
    count(fault);
    if (fault === 'kill') await box.reboot();
    else if (fault === 'cut') box.cut(true);
    else spawnSync('dd', ['if=/dev/zero', `of=${box.folder}/filler`, 'bs=1M', 'oflag=append', 'conv=notrunc']);
  }

  private async mend(): Promise<void> {
    this.box.cut(false);
    rmSync(`${this.box.folder}/filler`, { force: true });
  }

  private async fault(): Promise<string | null> {
    const { box } = this;
    if (!(await box.answers(RECOVERY_MS))) return box.exitCode === null ? 'it does not answer' : 'it does not start';
    if (this.mayLockOut || (this.hasSetPlugin && BAD_PLUGIN.test(keptBy(box)))) return null;
    if (!(await box.carries(RECOVERY_MS))) return 'it carries no message of its device';
    return (await comes(() => this.peer.isConnected, RECOVERY_MS)) ? null : 'its NNG peer cannot connect';
  }
}

async function runOne(hub: Hub, seed: number): Promise<void> {
  const box = await hub.box(`box-${seed}`, options.box);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=24m,mode=755', 'none', box.folder]);
  const sequence = new Sequence(seed, hub, box);
  try {
    const fault = await sequence.run();
    count(fault === null ? 'passed' : 'FAILED');
    const log = box.output
      .trimEnd()
      .split('\n')
      .slice(-6)
      .map((line) => line.slice(0, 300));
    if (fault !== null || options.all)
      console.log([`seed ${seed}: ${fault ?? 'ok'}`, ...sequence.steps, ...(fault === null ? [] : log)].join('\n  '));
  } finally {
    await box.remove();
    execFileSync('umount', ['-l', box.folder]);
  }
}

assert.deepEqual(networkInterfaces(), {}, 'run this with unshare -rnm');
execFileSync('ip', ['link', 'set', 'lo', 'up'], { env: { PATH: `${process.env.PATH}:/usr/sbin` } });
const hub = await Hub.start();
const seeds = Array.from({ length: Number(options.runs) }, (_, i) => Number(options.seed) + i).values();
try {
  const work = async (): Promise<void> => {
    for (const seed of seeds) await runOne(hub, seed);
  };
  await Promise.all(Array.from({ length: Number(options['at-once']) }, work));
} finally {
  await hub.remove();
}
console.log([...counts].map(([what, times]) => `${what} ${times}`).join(', '));
process.exit(counts.has('FAILED') ? 1 : 0);
