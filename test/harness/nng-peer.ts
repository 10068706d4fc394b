// SP peers on libnng for tests: compiles nng-peer.c once per process if gcc and libnng-dev are installed. The head of
// nng-peer.c describes its line protocol.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { tempFolder } from './folders.ts';
import { compileWorker } from './libnng.ts';
import { Conditions, until } from './wait.ts';

export class NngPeers {
  /** Why these peers are unavailable, or null. */
  readonly missing: string | null;
  private readonly folder = tempFolder();
  private readonly program = join(this.folder, 'nngpeer');
  private readonly running = new Set<NngPeer>();

  /** @param file the program: nng-peer.c, or rep-worker.c with run() */
  constructor(file = 'nng-peer.c') {
    const source = fileURLToPath(new URL(file, import.meta.url));
    try {
      // nng-peer.c stays on the system's libnng, since it shows that the gateway works with that one.
      if (file === 'nng-peer.c') execFileSync('gcc', ['-O1', '-o', this.program, source, '-lnng'], { stdio: 'pipe' });
      else compileWorker(source, this.program);
      this.missing = null;
    } catch (error) {
      this.missing = `gcc or libnng-dev is missing (${String(error).split('\n', 1)[0]})`;
    }
  }

  start(protocol: string, mode: 'listen' | 'dial', url: string, ...options: string[]): NngPeer {
    return this.run(protocol, mode, url, ...options);
  }

  run(...args: string[]): NngPeer {
    const peer = new NngPeer(spawn(this.program, args, { stdio: 'pipe' }));
    this.running.add(peer);
    return peer;
  }

  /** Stops all running peers. */
  async clear(): Promise<void> {
    await Promise.all([...this.running].map((peer) => peer.kill()));
    this.running.clear();
  }

  async remove(): Promise<void> {
    await this.clear();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

export class NngPeer {
  /** Its output so far. */
  readonly lines: string[] = [];
  readonly ended: Promise<void>;
  private readonly child: ChildProcess;
  private rest = '';
  private readonly conditions = new Conditions();

  constructor(child: ChildProcess) {
    this.child = child;
    child.stdout?.setEncoding('utf8');
    child.stdout?.on('data', (text: string) => this.take(text));
    // A killed peer closes its pipes in the middle of a line.
    child.stdin?.on('error', () => {});
    this.ended = new Promise((resolve) => child.once('exit', () => resolve()));
  }

  /** Received messages, without peer events. */
  get messages(): string[] {
    return this.lines.filter((line) => line.startsWith('ok ') || line.startsWith('bad '));
  }

  /** Sends each line as a message. */
  send(...lines: string[]): void {
    this.child.stdin?.write(lines.map((line) => `${line}\n`).join(''));
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  line(text: string): Promise<void> {
    return this.until(() => this.lines.includes(text));
  }

  /** Stops the process, with all its threads, until resume(). */
  async pause(): Promise<void> {
    this.child.kill('SIGSTOP');
    const isStopped = (thread: string): boolean =>
      readFileSync(`/proc/${this.child.pid}/task/${thread}/stat`, 'utf8').includes(') T ');
    await until(() => readdirSync(`/proc/${this.child.pid}/task`).every(isStopped));
  }

  resume(): void {
    this.child.kill('SIGCONT');
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended;
  }

  private take(text: string): void {
    const parts = (this.rest + text).split('\n');
    this.rest = parts.pop() ?? '';
    for (const part of parts) this.lines.push(part);
    this.conditions.check();
  }
}
