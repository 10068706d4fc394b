// A temporary copy of the checkout, in which mutants are written and tests are run. The checkout itself is only read.
// Shells that wait for this process to end then stop the tests and delete the copy, so even SIGKILL leaves neither.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { TestEvent } from './reporter.ts';

const CONFIG = `import { mergeConfig } from 'vitest/config';
import config from './vitest.config.ts';
export default mergeConfig(config, { test: { setupFiles: ['.mutate-setup.ts'] } });`;
/** Threads and child processes inherit the variable. */
const SETUP = `import { expect } from 'vitest';
globalThis.MUTATE_TEST = process.env.MUTATE_TEST = expect.getState().testPath;`;
/** Runs its arguments, and kills its process group when they end or its standard input does. */
const GUARDED = 'exec 4<&0; (read _ <&4; kill -9 0) >/dev/null 2>&1 3>&- & exec "$@" </dev/null 4<&-';

export interface TestRun {
  /** Filters for vitest; none = all files of the suites. */
  readonly files: readonly string[];
  /** As in test/suites.ts; "" = all. */
  readonly suites: string;
  readonly limitMs: number;
  /** Returns true to end the run. */
  readonly onEvent: (event: TestEvent) => boolean;
}

export interface RunEnd {
  /** The exit code of vitest; null if it has been stopped. */
  readonly code: number | null;
  readonly isLate: boolean;
  readonly errors: string;
}

export function git(root: string, ...words: string[]): string {
  return execFileSync('git', words, { cwd: root, encoding: 'utf8', maxBuffer: 1 << 28, stdio: 'pipe' });
}

export class Sandbox {
  readonly root: string;
  /** Tests run some programs as other users, so everybody may append to it. */
  readonly log: string;
  private readonly folder: string;

  constructor(checkout: string) {
    // A longer path would be too long for the tests' sockets.
    this.folder = fs.mkdtempSync(path.join(fs.realpathSync(tmpdir().length < 16 ? tmpdir() : '/tmp'), 'm'));
    spawn('sh', ['-c', 'read _; sleep 1; rm -rf "$0"', this.folder], {
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    }).unref();
    [this.root, this.log] = [path.join(this.folder, 'copy'), path.join(this.folder, 'reached')];
    fs.chmodSync(this.folder, 0o711);
    fs.writeFileSync(this.log, '');
    fs.chmodSync(this.log, 0o622);
    this.copy(checkout);
  }

  write(file: string, text: string): void {
    fs.rmSync(path.join(this.root, file), { force: true });
    fs.writeFileSync(path.join(this.root, file), text);
  }

  async test({ files, suites, limitMs, onEvent }: TestRun): Promise<RunEnd> {
    const temporary = path.join(this.folder, 't');
    fs.mkdirSync(temporary, { mode: 0o711, recursive: true });
    const reporter = path.join(import.meta.dirname, 'reporter.ts');
    const options = ['--config=.mutate-config.ts', `--reporter=${reporter}`, '--experimental.fsModuleCache'];
    // SEED draws the mutants here, while the tests keep their own. So do the options of the make that runs this.
    const { SEED: _seed, MAKEFLAGS: _flags, XDG_RUNTIME_DIR: _runtime, ...env } = process.env;
    const child = spawn('sh', ['-c', GUARDED, 'sh', 'node_modules/.bin/vitest', 'run', ...options, ...files], {
      cwd: this.root,
      env: { ...env, TMPDIR: temporary, TEST_SUITES: suites },
      detached: true,
      stdio: ['pipe', 'ignore', 'pipe', 'pipe'],
    });
    const stop = (): void => void child.stdin?.end();
    let [errors, isLate] = ['', false];
    const timer = setTimeout(() => {
      isLate = true;
      stop();
    }, limitMs);
    child.stderr?.on('data', (chunk: Buffer) => {
      errors = (errors + chunk).slice(-4000);
    });
    const events = createInterface(child.stdio[3] as Readable).on(
      'line',
      (line) => onEvent(JSON.parse(line)) && stop(),
    );
    const [[code]] = await Promise.all([once(child, 'exit').finally(stop), once(events, 'close')]);
    clearTimeout(timer);
    return { code, isLate, errors };
  }

  /** With the history, since tests build earlier releases. */
  private copy(checkout: string): void {
    git(checkout, 'clone', '--quiet', '--shared', '--no-checkout', '.', this.root);
    git(this.root, 'reset', '--quiet', git(checkout, 'rev-parse', 'HEAD').trim());
    for (const file of git(checkout, 'ls-files', '-coz', '--exclude-standard').split('\0'))
      if (file !== '' && fs.existsSync(path.join(checkout, file)))
        fs.cpSync(path.join(checkout, file), path.join(this.root, file), { verbatimSymlinks: true });
    // Tests write their builds and caches into node_modules, so the folder itself is not shared.
    fs.mkdirSync(path.join(this.root, 'node_modules'));
    const packages = fs.readdirSync(path.join(checkout, 'node_modules')).filter((name) => !name.startsWith('.'));
    const shared = [...packages, '.bin', '.package-lock.json'].map((name) => `node_modules/${name}`);
    for (const name of [...shared, '.python', '.nng'].filter((one) => fs.existsSync(path.join(checkout, one))))
      fs.symlinkSync(path.join(checkout, name), path.join(this.root, name));
    this.write('.mutate-config.ts', CONFIG);
    this.write('.mutate-setup.ts', SETUP);
  }
}
