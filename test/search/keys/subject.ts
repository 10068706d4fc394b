// The gateway that the sweep examines: this tree or an earlier commit, bundled so that tracker.mjs sees what it reads.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { Plugin } from 'esbuild';
import type { loadConfig } from '../../../src/gateway/config/load.ts';
import type { Key } from '../../../src/gateway/config/schema/key.ts';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { sourceIn } from '../../harness/sources.ts';
import { checkOut } from '../../upgrade/checkout.ts';

export interface Subject extends Program {
  readonly root: Key<unknown>;
  readonly load: typeof loadConfig;
}

const FROZEN = 'return freeze(config);';
const tracking: Plugin = {
  name: 'tracking',
  setup: (build) =>
    build.onLoad({ filter: /config.build.build\.ts$/ }, (file) => {
      const source = readFileSync(file.path, 'utf8');
      if (!source.includes(FROZEN)) throw new Error(`${file.path} no longer ends with "${FROZEN}"`);
      const contents = source.replace(FROZEN, 'return globalThis.tracker?.track(config) ?? freeze(config);');
      return { contents, loader: 'ts' };
    }),
};

async function bundle(tree: string): Promise<Subject> {
  const program = await gatewayProgram(tree, {
    entryPoints: {
      load: sourceIn(tree, 'gateway/config/load.ts'),
      schema: sourceIn(tree, 'gateway/config/schema/schema.ts'),
    },
    // Spreads become calls of helpers, which are then replaced by the tracker's.
    supported: { 'object-rest-spread': false },
    plugins: [tracking],
  });
  const folder = path.dirname(program.main);
  for (const name of readdirSync(folder)) {
    const text = readFileSync(path.join(folder, name), 'utf8');
    const patched = text
      .replace('var __spreadValues = (a, b) => {', '$& if (globalThis.tracker) return tracker.spread(a, b);')
      .replace(
        'var __objRest = (source, exclude) => {',
        '$& if (globalThis.tracker) return tracker.rest(source, exclude);',
      );
    if (patched !== text) writeFileSync(path.join(folder, name), patched);
  }
  const [{ loadConfig: load }, { ROOT: root }] = [
    await import(`${folder}/load.mjs`),
    await import(`${folder}/schema.mjs`),
  ];
  return { ...program, load, root };
}

export function openSubject(commit?: string): Promise<Subject> {
  return commit === undefined ? bundle(path.resolve(import.meta.dirname, '../../..')) : checkOut(commit, bundle);
}

/** A gateway's process. */
export class Run {
  /** The paths in its configuration that it has read so far. */
  readonly read = new Set<string>();
  output = '';
  private readonly child;
  private readonly ended: Promise<unknown>;

  constructor({ main }: Subject, file: string) {
    const cwd = path.dirname(file);
    const words = ['--import', path.join(import.meta.dirname, 'tracker.mjs'), main, 'start', '-c', file];
    const env = { PATH: process.env.PATH, XDG_RUNTIME_DIR: cwd };
    this.child = spawn(process.execPath, words, { cwd, env, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] });
    this.ended = once(this.child, 'close');
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (chunk) => {
        this.output += chunk;
      });
    createInterface(this.child.stdio[3] as Readable).on('line', (line) => this.read.add(line));
  }

  /** False if the process ends instead. */
  ready(): Promise<boolean> {
    return new Promise((resolve) => {
      const look = (): void => void (this.output.includes('GW-READY') && resolve(true));
      this.child.stdout?.on('data', look);
      look();
      void this.ended.then(() => resolve(false));
    });
  }

  async stop(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended;
  }
}
