// A private Redis server on a free port. Tests that need it are skipped if Redis is not installed.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';
import { until } from './wait.ts';

/** Why tests with Redis cannot run here, null = they can. */
export function noRedis(): string | null {
  return spawnSync('redis-server', ['--version']).status === 0 ? null : 'redis-server is not installed';
}

export interface TestRedis {
  readonly url: string;
  /** Stops the server; start() restarts it at the same address, empty unless it is durable. */
  pause(): Promise<void>;
  stop(): Promise<void>;
  start(): Promise<void>;
  /** Sends an inline command; resolves with the beginning of the raw reply. */
  command(line: string): Promise<string>;
}

/** The beginning of the reply, '' if the server is down. */
function ask(port: number, line: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => socket.write(`${line}\r\n`));
    socket.once('data', (reply) => {
      socket.destroy();
      resolve(reply.toString());
    });
    socket.once('error', () => resolve(''));
  });
}

/** @param durable every write is on the disk before it is answered */
export async function startRedis(durable = false): Promise<TestRedis> {
  const port = await freePort();
  const folder = tempFolder();
  let child: ChildProcess | null = null;
  const start = async (): Promise<void> => {
    const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', folder];
    if (durable) args.push('--appendonly', 'yes', '--appendfsync', 'always', '--auto-aof-rewrite-min-size', '8mb');
    child = spawn('redis-server', args, { stdio: 'ignore' });
    await until(async () => (await ask(port, 'PING')).startsWith('+PONG'), 'redis-server answers');
  };
  const pause = async (): Promise<void> => {
    const one = child;
    child = null;
    if (one === null) return;
    const gone = new Promise((resolve) => one.once('exit', resolve));
    one.kill('SIGKILL');
    await gone;
  };
  await start();
  return {
    url: `redis://127.0.0.1:${port}`,
    start,
    pause,
    command: (line) => ask(port, line),
    stop: async () => {
      await pause();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
