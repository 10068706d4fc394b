// Builds shim.c and gives it its plan. Used by the tests of this folder.
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { tempFolder } from '../harness/folders.ts';

/** In the order of their bits in shim.c. `alloc`: of 1 MB and more. */
const CALLS = ['read', 'write', 'sync', 'accept', 'alloc'] as const;
/** Offsets in `struct plan`, and its size. */
const FAULTS_AT = 28;
const ON_AT = 32;
const PLAN_BYTES = 128;

export interface Plan {
  readonly calls: readonly (typeof CALLS)[number][];
  /** "tcp", or a shell pattern for paths. */
  readonly on?: string;
  /** Every n-th of these calls is hit; all by default. */
  readonly every?: number;
  /** The plan ends with its first fault. */
  readonly once?: boolean;
  readonly error?: keyof typeof os.constants.errno;
  /** Reads and writes are cut to between one and this many bytes. */
  readonly mostBytes?: number;
  readonly delayMs?: number;
}

export function canShim(): boolean {
  return process.platform === 'linux' && spawnSync('gcc', ['--version']).status === 0;
}

export class Shim {
  private readonly folder = tempFolder();
  /** For the process under test. */
  readonly env = { LD_PRELOAD: path.join(this.folder, 'shim.so'), FAULT_PLAN: path.join(this.folder, 'plan') };

  build(): void {
    const source = path.join(import.meta.dirname, 'shim.c');
    execFileSync('gcc', ['-shared', '-fPIC', '-O1', '-o', this.env.LD_PRELOAD, source, '-ldl']);
    writeFileSync(this.env.FAULT_PLAN, Buffer.alloc(PLAN_BYTES));
  }

  begin({ calls, on = '', every = 1, once = false, error, mostBytes = 0, delayMs = 0 }: Plan): void {
    const errno = error === undefined ? 0 : (os.constants.errno[error] ?? 0);
    const plan = Buffer.concat(
      [Buffer.from(Uint32Array.of(0, every, errno, mostBytes, delayMs, Number(once)).buffer)],
      PLAN_BYTES,
    );
    plan.write(on, ON_AT);
    this.write(plan);
    // Last, so that no call sees half a plan.
    this.write(Uint32Array.of(calls.reduce((bits, call) => bits | (1 << CALLS.indexOf(call)), 0)));
  }

  end(): void {
    this.write(Uint32Array.of(0));
  }

  /** Calls that were hit since begin(). */
  get faultCount(): number {
    return readFileSync(this.env.FAULT_PLAN).readUInt32LE(FAULTS_AT);
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }

  private write(bytes: Buffer | Uint32Array): void {
    writeFileSync(this.env.FAULT_PLAN, bytes, { flag: 'r+' });
  }
}
