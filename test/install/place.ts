// A user's machine for the install tests: a folder outside the checkout, a git repository of the working tree, and a
// PATH without compilers.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { tempFolder } from '../harness/folders.ts';

export const ROOT = path.join(import.meta.dirname, '../..');

const COMPILER = /^(?:.*-)?(?:gcc|g\+\+|cc|c\+\+|c89|c99|clang|clang\+\+|cpp|tcc)(?:-[\d.]+)?$/;

export interface Ready {
  readonly mqtt: readonly string[];
  readonly nng: readonly string[];
}

export class Place {
  readonly folder = tempFolder();
  readonly repository = path.join(this.folder, 'tidegate.git');
  private readonly env: NodeJS.ProcessEnv;
  private readonly running = new Set<ChildProcess>();

  constructor() {
    const bin = this.made('bin');
    const names = new Set<string>();
    // npx puts the checkout's own tools on PATH.
    const folders = (process.env.PATH ?? '').split(':').filter((one) => existsSync(one) && !/node_modules/.test(one));
    for (const folder of folders) {
      for (const name of readdirSync(folder)) {
        if (!COMPILER.test(name) && !names.has(name)) symlinkSync(path.resolve(folder, name), path.join(bin, name));
        names.add(name);
      }
    }
    // What make, npx and vitest have set for this run is no part of a user's environment.
    const own = /^(?:MAKE|MFLAGS$|VITEST|NODE_ENV$|CC$|CXX$|CONF$|npm_(?!config_(?:registry|cafile|cache|.*proxy)$))/;
    const inherited = Object.entries(process.env).filter(([name]) => !own.test(name));
    this.env = { ...Object.fromEntries(inherited), PATH: bin, npm_config_prefer_offline: 'true' };
  }

  /** Creates a folder in this place. */
  made(name: string): string {
    const folder = path.join(this.folder, name);
    mkdirSync(folder, { recursive: true });
    return folder;
  }

  /** Commits the files of the working tree, changed or not, to `repository`. */
  async commit(): Promise<void> {
    const listed = await this.run(ROOT, 'git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard');
    for (const name of listed.split('\0').filter((one) => one !== '' && existsSync(path.join(ROOT, one))))
      cpSync(path.join(ROOT, name), path.join(this.repository, name));
    const git = (...words: string[]) => this.run(this.repository, 'git', ...words);
    await git('init', '--quiet');
    await git('add', '--force', '.');
    await git(
      '-c',
      'user.name=test',
      '-c',
      'user.email=test@localhost',
      'commit',
      '--quiet',
      '--no-gpg-sign',
      '-m',
      'tree',
    );
  }

  /** Returns standard output and standard error. Rejects, with both, unless the exit code is 0. */
  async run(cwd: string, command: string, ...words: string[]): Promise<string> {
    try {
      const { stdout, stderr } = await promisify(execFile)(command, words, { cwd, env: this.env });
      return stdout + stderr;
    } catch (error) {
      throw new Error(`${String(error)}\n${(error as { stdout?: string }).stdout}`);
    }
  }

  /** Runs a command that starts a gateway; resolves with its GW-READY line. */
  start(cwd: string, command: string, ...words: string[]): Promise<Ready> {
    const child = spawn(command, words, { cwd, env: this.env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    this.running.add(child);
    return new Promise((resolve, reject) => {
      let output = '';
      const take = (chunk: Buffer): void => {
        output += chunk.toString();
        const line = /^\{.*"GW-READY".*\}$/m.exec(output)?.[0];
        if (line !== undefined) resolve(JSON.parse(line) as Ready);
      };
      child.stdout.on('data', take);
      child.stderr.on('data', take);
      child.on('error', reject);
      child.on('close', (code) => {
        this.running.delete(child);
        reject(new Error(`${command} ended with ${code}:\n${output}`));
      });
    });
  }

  /** Kills what start() has started, with its children. */
  async kill(): Promise<void> {
    for (const child of this.running) {
      if (child.pid === undefined) continue;
      process.kill(-child.pid, 'SIGKILL');
      await once(child, 'close');
    }
  }

  async remove(): Promise<void> {
    await this.kill();
    await rm(this.folder, { recursive: true, force: true, maxRetries: 3 });
  }
}
