// Lines with delay, a rate, loss and silent cuts (line.c), over which the kernel's own TCP reaches servers on
// 127.0.0.1. Used by uplinks.ts and metered.ts, in a network namespace of its own.
import { execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { tempFolder } from '../harness/folders.ts';

export interface LineKind {
  readonly roundTripMs: number;
  readonly bitsPerSecond?: number;
  /** Of the packets in each direction. */
  readonly lostPercent?: number;
  /** At this interval, open connections stop passing anything, and stay open at both ends. */
  readonly cutEveryMs?: number;
}

export interface LineFigures {
  /** Since the first packet. */
  readonly ms: number;
  /** Of IP packets in both directions, lost ones included. */
  readonly bytes: number;
  readonly connections: number;
}

export interface Line {
  /** Stands for 127.0.0.1; unreachable until open(). */
  readonly host: string;
  readonly device: string;
  open(): Promise<void>;
  close(): Promise<LineFigures>;
}

/** Returns only in a new network namespace: otherwise it runs this program again in one, and exits with its code. */
export function enterNamespace(): void {
  if (process.env.LINES_NAMESPACE === undefined) {
    const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
    const env = { ...process.env, LINES_NAMESPACE: '1' };
    process.exit(spawnSync('unshare', ['-rn', ...command], { env, stdio: 'inherit' }).status ?? 1);
  }
  // Frees the rest of 127/8 for the lines.
  const input = 'link set lo up\naddress add 127.0.0.1/32 dev lo\naddress delete 127.0.0.1/8 dev lo\n';
  execFileSync('ip', ['-batch', '-'], { input });
  writeFileSync('/proc/sys/net/ipv4/conf/all/route_localnet', '1');
}

export class Lines {
  private readonly folder = tempFolder();
  private readonly program = path.join(this.folder, 'line');
  private count = 0;

  build(): void {
    execFileSync('gcc', ['-O2', '-o', this.program, path.join(import.meta.dirname, 'line.c')]);
  }

  /** A line to the server on this port. */
  to(port: number, kind: LineKind, seed: number): Line {
    const n = ++this.count;
    const [device, host] = [`line${n}`, `127.1.${n >> 8}.${n & 255}`];
    const { roundTripMs, bitsPerSecond = 0, lostPercent = 0, cutEveryMs = 0 } = kind;
    const args = [device, port, roundTripMs, bitsPerSecond, lostPercent, cutEveryMs, seed].map(String);
    const child = spawn(this.program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    const made = once(child.stdout, 'readable');
    return {
      host,
      device,
      open: async () => {
        await made;
        await promisify(execFile)('ip', ['link', 'set', device, 'up']);
        await promisify(execFile)('ip', ['route', 'add', host, 'dev', device, 'src', '127.0.0.1']);
      },
      close: () => {
        child.stdin.end();
        return json(child.stdout) as Promise<LineFigures>;
      },
    };
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}
