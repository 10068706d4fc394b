// A gateway in a child process that can be killed and restarted on the same files. Used by test/e2e/kill.test.ts. It is
// bundled once from the current sources, so a concurrent build cannot change it during a test.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type BuildOptions, build } from 'esbuild';
import { type Built, built, builtOnce } from './built-once.ts';
import { tempFolder } from './folders.ts';
import { sourceIn } from './sources.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');
const BANNER =
  "import { createRequire as makeRequire } from 'node:module';\nconst require = makeRequire(import.meta.url);";
/** The log lines shown with a failure. */
const KEPT_TEXT = 20_000;

export interface Program {
  readonly main: string;
  remove(): void;
}

/**
 * Bundles the command and its writer thread into a folder inside the project, where packages are found.
 * @param root the project root; pass another checkout to compare its gateway
 * @param more further options of the bundler; its entry points are added
 */
export async function gatewayProgram(root = ROOT, more?: BuildOptions): Promise<Program> {
  if (root === ROOT && more === undefined) return sharedProgram('current', root);
  return programIn(await built(root, (folder) => bundle(root, folder, more)));
}

/** The program of `root`, bundled once for all files of a test run. */
export async function sharedProgram(name: string, root: string): Promise<Program> {
  return programIn(await builtOnce(`gateway-${name}`, root, (folder) => bundle(root, folder)));
}

function programIn({ folder, remove }: Built): Program {
  return { main: path.join(folder, 'main.mjs'), remove };
}

async function bundle(root: string, folder: string, more: BuildOptions = {}): Promise<void> {
  // Older trees lack some of them.
  const workers = ['recording', 'tables', 'backup'].map((name) => sourceIn(root, `features/${name}/worker.ts`));
  const threads = Object.fromEntries(
    workers.filter(existsSync).map((file) => [`${path.basename(path.dirname(file))}-worker`, file]),
  );
  await build({
    ...more,
    entryPoints: {
      ...(more.entryPoints as Record<string, string>),
      main: path.join(root, 'src/main.ts'),
      worker: sourceIn(root, 'core/store/sqlite/worker.ts'),
      ...threads,
    },
    outdir: folder,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    mainFields: ['module', 'main'],
    outExtension: { '.js': '.mjs' },
    external: [
      'nanomsg',
      'koffi',
      'libsql',
      '@node-rs/argon2',
      'aedes',
      'aedes-*',
      'mqemitter*',
      'bufferutil',
      'utf-8-validate',
    ],
    banner: { js: BANNER },
    logLevel: 'silent',
  });
  // A chunk looks for its worker beside itself, under the name it has in dist/.
  for (const name of ['worker', ...Object.keys(threads)])
    writeFileSync(path.join(folder, `${name}.js`), readFileSync(path.join(folder, `${name}.mjs`)));
  writeFileSync(path.join(folder, 'package.json'), '{ "type": "module", "version": "0.0.0" }');
}

/** Non-default settings for the gateway's process. */
export interface Surroundings {
  /** Additional environment variables. */
  readonly env?: NodeJS.ProcessEnv;
  /** Options of Node.js itself. */
  readonly nodeArgs?: readonly string[];
  /** A command that replaces itself with Node.js, such as prlimit. */
  readonly launcher?: readonly string[];
  /** Called between a kill and the next start. */
  readonly afterKill?: (folder: string) => void;
}

export class KillGateway {
  readonly folder: string;
  port = 0;
  private readonly program: Program;
  private readonly surroundings: Surroundings;
  private readonly file: string;
  private child: ChildProcess | null = null;
  private listening: ChildProcess | null = null;
  private text = '';
  private reloads = 0;

  /** `conf` names its folder `{dir}`; its listener must be tcp on port 0. */
  constructor(program: Program, conf: string, surroundings: Surroundings = {}) {
    this.program = program;
    this.surroundings = surroundings;
    this.folder = tempFolder();
    this.file = path.join(this.folder, 'kill.conf');
    writeFileSync(this.file, conf.replaceAll('{dir}', this.folder));
  }

  /** The configuration of its next start. */
  set conf(text: string) {
    writeFileSync(this.file, text.replaceAll('{dir}', this.folder));
  }

  /** Starts it, unless it is running, and waits until it is ready. */
  async start(): Promise<void> {
    if (this.child !== null) return;
    const { launcher = [], nodeArgs = [] } = this.surroundings;
    const [command, ...args] = [...launcher, process.execPath, ...nodeArgs, this.program.main];
    const child = spawn(command, [...args, 'start', '-c', this.file], {
      stdio: ['ignore', 'pipe', 'pipe'],
      cwd: this.folder,
      env: { ...process.env, ...this.surroundings.env },
    });
    this.child = child;
    this.text = '';
    await new Promise<void>((resolve, reject) => {
      const take = (chunk: string): void => {
        this.text = (this.text + chunk).slice(-KEPT_TEXT);
        if (chunk.includes('GW-RELOAD')) this.reloads++;
        const ready = /GW-READY.*?127\.0\.0\.1:(\d+)/.exec(this.text);
        if (ready === null) return;
        this.port = Number(ready[1]);
        this.listening = child;
        resolve();
      };
      child.stdout?.setEncoding('utf8').on('data', take);
      child.stderr?.setEncoding('utf8').on('data', take);
      child.once('exit', () => {
        if (this.child === child) this.child = null;
      });
      child.once('close', (code, signal) =>
        reject(new Error(`the gateway ended with ${code ?? signal}: ${this.text}`)),
      );
    });
  }

  /** It runs and listens on `port`. */
  get ready(): boolean {
    return this.child !== null && this.child === this.listening;
  }

  /** False before the start and after any kind of exit. */
  get running(): boolean {
    return this.child !== null;
  }

  get pid(): number | undefined {
    return this.child?.pid;
  }

  signal(name: NodeJS.Signals): void {
    this.child?.kill(name);
  }

  /** Kills it. */
  async kill(): Promise<void> {
    const child = this.child;
    if (child === null) return;
    this.child = null;
    if (child.exitCode !== null) throw new Error(`the gateway had ended with ${child.exitCode}: ${this.text}`);
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
    this.surroundings.afterKill?.(this.folder);
  }

  /** Stops it gracefully (SIGTERM) and returns its exit code. */
  async stop(): Promise<number | null> {
    const child = this.child;
    if (child === null) return null;
    this.child = null;
    const ended = once(child, 'exit');
    child.kill('SIGTERM');
    const [code] = (await ended) as [number | null];
    return code;
  }

  /** Freezes it for a while (SIGSTOP), like a suspended machine. */
  async stall(ms: number): Promise<void> {
    const { child } = this;
    child?.kill('SIGSTOP');
    await new Promise((resolve) => setTimeout(resolve, ms));
    child?.kill('SIGCONT');
  }

  /** Replaces the configuration and waits until it takes effect. */
  async reload(conf: string): Promise<void> {
    this.conf = conf;
    const child = this.child;
    if (child === null) return;
    const before = this.reloads;
    child.kill('SIGHUP');
    await new Promise<void>((resolve, reject) => {
      const look = (): void => {
        if (this.reloads === before) return;
        child.stdout?.off('data', look);
        child.stderr?.off('data', look);
        resolve();
      };
      child.stdout?.on('data', look);
      child.stderr?.on('data', look);
      child.once('exit', (code) => reject(new Error(`the gateway ended with ${code}: ${this.text}`)));
    });
  }

  /** The tail of its output since the start. */
  get log(): string {
    return this.text;
  }

  async remove(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/**
 * Simulates the loss of unsynced writes: a preloaded library saves the bytes that each database write replaces until
 * the file's next fsync, and powerCut() restores them. Null, with the reason, if the library cannot be built.
 * @param databases the files in the folder `data` that lose their writes
 */
export function losingDisk(databases: readonly string[] = ['t.db']): Surroundings | string {
  if (process.platform !== 'linux') return 'needs LD_PRELOAD';
  const library = path.join(tempFolder(), 'losewrites.so');
  try {
    const source = path.join(import.meta.dirname, 'losewrites.c');
    execFileSync('cc', ['-shared', '-fPIC', '-O1', '-o', library, source, '-ldl', '-lpthread'], { stdio: 'pipe' });
  } catch (error) {
    return `no C compiler: ${error instanceof Error ? error.message.split('\n')[0] : error}`;
  }
  const undo = path.join(path.dirname(library), 'undo');
  return {
    env: { LD_PRELOAD: library, LOSE_SUFFIXES: '.db:.db-wal', LOSE_UNDO: undo },
    afterKill: (folder) => {
      for (const database of databases) powerCut(undo, path.join(folder, 'data'), database);
    },
  };
}

/** Undoes every unsynced write, newest first. For the record layout see losewrites.c. */
function powerCut(undo: string, data: string, database: string): void {
  for (const name of [database, `${database}-wal`]) {
    const log = `${undo}.${name}`;
    if (!existsSync(log)) continue;
    const bytes = readFileSync(log);
    rmSync(log);
    const records: { offset: number; size: number; old: Buffer }[] = [];
    for (let at = 0; at + 24 <= bytes.length; ) {
      const length = Number(bytes.readBigUInt64LE(at + 16));
      if (at + 24 + length > bytes.length) break;
      records.push({
        offset: Number(bytes.readBigUInt64LE(at)),
        size: Number(bytes.readBigUInt64LE(at + 8)),
        old: bytes.subarray(at + 24, at + 24 + length),
      });
      at += 24 + length;
    }
    const file = path.join(data, name);
    if (!existsSync(file) || records.length === 0) continue;
    const content = readFileSync(file);
    const whole = Buffer.alloc(Math.max(content.length, ...records.map((r) => r.offset + r.old.length)));
    content.copy(whole);
    for (const record of records.reverse()) record.old.copy(whole, record.offset);
    writeFileSync(file, whole);
    truncateSync(file, records[records.length - 1].size);
  }
  // The log's index is shared memory and does not survive.
  rmSync(path.join(data, `${database}-shm`), { force: true });
}
