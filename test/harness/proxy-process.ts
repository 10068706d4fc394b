// A proxy gateway in a child process with a given file descriptor limit, since behaviour near the limit can only be
// observed from outside. Bundled from the current sources.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { PROBE, takeSample } from '../search/churn/sample.ts';
import { tempFolder } from './folders.ts';
import { gatewayProgram, type Program } from './kill-gateway.ts';

export class ProxyProcess {
  /** Its output so far. */
  text = '';
  private readonly program: Program;
  private readonly folder = tempFolder();
  private readonly child: ChildProcess;

  private constructor(program: Program, conf: string, descriptors: number) {
    this.program = program;
    const file = path.join(this.folder, 'proxy.conf');
    writeFileSync(file, conf);
    const command = ['-c', 'ulimit -n "$1" && shift && exec "$@"', 'sh', String(descriptors), process.execPath];
    const args = ['--expose-gc', '--require', PROBE, program.main, 'start', '-c', file];
    this.child = spawn('sh', [...command, ...args], { cwd: this.folder, stdio: ['ignore', 'pipe', 'pipe'] });
    const take = (chunk: string): void => {
      this.text += chunk;
    };
    this.child.stdout?.setEncoding('utf8').on('data', take);
    this.child.stderr?.setEncoding('utf8').on('data', take);
  }

  /** Resolves when it is ready; `descriptors` is its limit, soft and hard. */
  static async start(conf: string, descriptors: number): Promise<ProxyProcess> {
    const made = new ProxyProcess(await gatewayProgram(), conf, descriptors);
    await made.says(/GW-READY/);
    return made;
  }

  /** Waits for a text in its output. */
  async says(pattern: RegExp): Promise<void> {
    while (!pattern.test(this.text)) {
      if (this.child.exitCode !== null) throw new Error(`the gateway ended with ${this.child.exitCode}: ${this.text}`);
      await Promise.race([once(this.child.stdout ?? this.child, 'data'), once(this.child, 'exit')]);
    }
  }

  get running(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Heap and buffers after a full collection. Resident memory would depend on when the collector last ran. */
  async liveBytes(): Promise<number> {
    const { heapBytes, externalBytes } = await takeSample(this.folder);
    return heapBytes + externalBytes;
  }

  get descriptorCount(): number {
    return readdirSync(`/proc/${this.child.pid}/fd`).length;
  }

  async stop(): Promise<void> {
    if (this.running) {
      const ended = once(this.child, 'exit');
      this.child.kill('SIGTERM');
      await ended;
    }
    this.program.remove();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
