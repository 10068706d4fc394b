// A real mosquitto on a free loopback port, for tests that need an independent peer. They are skipped if it is not
// installed.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';

/** The path of a program, /usr/sbin included, or null. */
export function programPath(name: string): string | null {
  try {
    const env = { ...process.env, PATH: `${process.env.PATH ?? ''}:/usr/sbin:/usr/local/sbin` };
    return execFileSync('sh', ['-c', `command -v ${name}`], { env, encoding: 'utf8' }).trim();
  } catch {
    return null;
  }
}

const LOG_TEXT = 20_000;
let program: string | undefined;

export class Mosquitto {
  readonly port: number;
  readonly folder: string;
  /** The tail of its output. */
  log = '';
  private readonly child: ChildProcess;

  private constructor(port: number, folder: string, child: ChildProcess) {
    this.port = port;
    this.folder = folder;
    this.child = child;
  }

  /**
   * Starts it with these lines of configuration; {dir} stands for the folder that holds `files`.
   * @param first lines before the listener
   */
  static async start(
    lines: readonly string[],
    files: Readonly<Record<string, string>> = {},
    first: readonly string[] = [],
  ): Promise<Mosquitto> {
    const port = await freePort();
    return Mosquitto.run([...first, `listener ${port} 127.0.0.1`, ...lines].join('\n'), files, port);
  }

  /** Starts it with a whole configuration. */
  static async run(whole: string, files: Readonly<Record<string, string>> = {}, port = 0): Promise<Mosquitto> {
    const folder = tempFolder();
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    const conf = join(folder, 'conf');
    // If started as root, it would switch to a user that cannot read the folder.
    const user = process.getuid?.() === 0 ? 'user root\n' : '';
    writeFileSync(conf, `${user}${whole.replaceAll('{dir}', folder)}\n`);
    program ??= programPath('mosquitto') ?? 'mosquitto';
    const child = spawn(program, ['-c', conf], { stdio: ['ignore', 'ignore', 'pipe'] });
    let text = '';
    const started: { broker: Mosquitto | null } = { broker: null };
    await new Promise<void>((resolve, reject) => {
      child.stderr?.on('data', (chunk: Buffer) => {
        text += chunk.toString();
        const made = started.broker;
        if (made !== null) made.log = (made.log + chunk.toString()).slice(-LOG_TEXT);
        if (/ running/.test(text)) resolve();
      });
      child.once('error', reject);
      child.once('exit', (code) => reject(new Error(`mosquitto exited ${code}: ${text}`)));
    }).catch((error: unknown) => {
      rmSync(folder, { recursive: true, force: true });
      throw error;
    });
    started.broker = new Mosquitto(port, folder, child);
    started.broker.log = text;
    return started.broker;
  }

  /** Rewrites a file and reloads the configuration. */
  reload(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text);
    this.child.kill('SIGHUP');
  }

  /** Safe to call twice, or after it has exited. Only after SIGTERM does it save its database. */
  async stop(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    // A process killed by a signal never gets an exit code.
    if (this.child.exitCode === null && this.child.signalCode === null) {
      const gone = new Promise((resolve) => this.child.once('exit', resolve));
      this.child.kill(signal);
      await gone;
    }
    rmSync(this.folder, { recursive: true, force: true });
  }
}
