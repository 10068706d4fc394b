// The built command in surroundings that used to end it: signals, a full disk behind its log, a missing address, and
// systemd's watchdog.
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { freePort } from '../harness/port.ts';

const MAIN = path.resolve(import.meta.dirname, '../../dist/main.js');
const PLAIN = 'listeners.tcp.bind = "127.0.0.1:0"\n';
const works = (...words: string[]): boolean => spawnSync(words[0], words.slice(1)).status === 0;

interface Launch {
  readonly before?: readonly string[];
  readonly env?: Record<string, string>;
  readonly output?: number;
  readonly files?: Record<string, string>;
  /** The folder of an earlier launch, whose files stay as they are. */
  readonly again?: string;
}

/** Collects what a child prints. */
function printed(child: ChildProcess): () => string {
  let text = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => (text += chunk));
  onTestFinished(() => void child.kill('SIGKILL'));
  return () => text;
}

function launch(conf: string, { before = [], env = {}, output, files, again }: Launch = {}) {
  const cwd = again ?? tempFolder({ 'a.conf': `persistence.enable = false\nlog.level = info\n${conf}`, ...files });
  const [program, ...words] = [...before, process.execPath, MAIN, 'start', '-c', 'a.conf'];
  const surroundings = { cwd, env: { ...process.env, TIDEGATE_RUN: cwd, ...env } };
  const child = spawn(program, words, { ...surroundings, stdio: ['ignore', output ?? 'pipe', output ?? 'pipe'] });
  const exit = once(child, 'exit');
  const text = printed(child);
  const command = (...args: string[]): string =>
    spawnSync(process.execPath, [MAIN, ...args], { ...surroundings, encoding: 'utf8' }).stdout;
  const logged = (part: string): Promise<void> => expect.poll(text).toContain(part);
  const stop = async (): Promise<unknown> => (child.kill('SIGTERM') ? (await exit)[0] : 'ended before');
  return { child, cwd, text, logged, stop, command };
}

test('SIGUSR1 opens no debugger and SIGUSR2 does not end it', async () => {
  const { child, logged, text, stop } = launch(PLAIN);
  await logged('GW-READY');
  for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) {
    child.kill(signal);
    await logged(`"signal":"${signal}"`);
  }
  expect(await stop()).toBe(0);
  expect(text()).not.toContain('Debugger');
});

test('a SIGHUP before the code of the gateway has loaded does not end it', async () => {
  const hook = `export function resolve(name, context, next) {
    if (name.endsWith('/run.js')) process.kill(process.pid, 'SIGHUP');
    return next(name, context);
  }`;
  const early = `import { register } from 'node:module'; register('./hook.mjs', import.meta.url);`;
  const files = { 'hook.mjs': hook, 'early.mjs': early };
  const { logged, stop } = launch(PLAIN, { files, env: { NODE_OPTIONS: '--import ./early.mjs' } });
  await logged('GW-READY');
  expect(await stop()).toBe(0);
});

test('a debugger that SIGUSR1 has opened while Node.js was loading is closed', async () => {
  const early = `import inspector from 'node:inspector';
    process.debugPort = 0;
    process.kill(process.pid, 'SIGUSR1');
    while (inspector.url() === undefined) await new Promise((resolve) => setTimeout(resolve, 5));
    process.on('SIGUSR2', () => console.log('debugger:', inspector.url() ?? 'closed'));`;
  const env = { NODE_OPTIONS: '--import ./early.mjs' };
  const { child, logged, stop } = launch(PLAIN, { files: { 'early.mjs': early }, env });
  await logged('GW-READY');
  child.kill('SIGUSR2');
  await logged('debugger: closed');
  expect(await stop()).toBe(0);
});

test('a SIGHUP during the start reloads once it is ready', async () => {
  const plugin = `process.kill(process.pid, 'SIGHUP');
    await new Promise((resolve) => process.once('SIGHUP', () => resolve(clearInterval(alive))));
    export default { connected() {} };`;
  const files = { 'hup.mjs': `const alive = setInterval(() => {}, 1000);\n${plugin}` };
  const { logged, stop } = launch(`${PLAIN}plugins = ["./hup.mjs"]`, { files });
  await logged('"GW-RELOAD"');
  expect(await stop()).toBe(0);
});

test('a restart on probation is not stopped by unconfirmed keys that only a start looks at', async () => {
  const first = launch(`${PLAIN}http_server.port = 0`);
  await first.logged('GW-READY');
  const log = 'log { to = [file], dir = "a.conf/not-a-folder" }';
  writeFileSync(path.join(first.cwd, 'a.conf'), `${PLAIN}persistence.enable = false\n${log}`);
  expect(first.command('ctl', 'reload', '--confirm-within', '1h')).toContain('unconfirmed');
  await first.stop();
  const { logged, stop, command } = launch('', { again: first.cwd });
  await logged('GW-READY');
  expect(command('ctl', 'status')).toMatch(/^degraded +configuration: /m);
  expect(command('ctl', 'log')).toContain('GW-REVERTED');
  expect(await stop()).toBe(0);
});

test.skipIf(!existsSync('/dev/full'))('it serves on, degraded, with its output on a full disk (Linux)', async () => {
  const [port, http, output] = [await freePort(), await freePort(), openSync('/dev/full', 'w')];
  const conf = `listeners.tcp.bind = "127.0.0.1:${port}"\nhttp_server.port = ${http}`;
  const { stop, command } = launch(conf, { output });
  closeSync(output);
  const readiness = async (): Promise<unknown> => (await fetch(`http://127.0.0.1:${http}/readyz`)).json();
  await expect.poll(readiness).toMatchObject({ status: 'ok', degraded: 'log' });
  await (await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 })).endAsync();
  expect(command('ctl', 'status')).toMatch(/^degraded +log: ENOSPC/m);
  expect(command('doctor', '--no-peers', '--quiet')).toMatch(/^WARN +gateway +log: ENOSPC/m);
  expect(await stop()).toBe(0);
});

const canUnshare = works('unshare', '--net', 'ip', 'link', 'set', 'lo', 'up') && works('nsenter', '--version');
test.skipIf(!canUnshare)('it waits for an address that does not exist yet (needs root and unshare)', async () => {
  const conf = `${PLAIN}listeners.tcp.late.bind = "192.0.2.1:1883"
    proxy.edge { bind = "192.0.2.1:1884", default = local }
    metrics.bind = "192.0.2.1:9100"
    http_server.port = 8081`;
  const before = ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  const { child, logged, stop, command, text } = launch(conf, { before });
  await logged('GW-READY');
  const degraded = (): string[] => command('ctl', 'status').match(/(?<=^degraded +)[\w.]+/gm) ?? [];
  expect(degraded()).toEqual(['metrics', 'listeners.tcp.late', 'proxy.edge']);
  execFileSync('nsenter', [`--net=/proc/${child.pid}/ns/net`, 'ip', 'address', 'add', '192.0.2.1/32', 'dev', 'lo']);
  for (const port of [1883, 1884, 9100]) await logged(`"address":"192.0.2.1:${port}"`);
  expect(degraded()).toEqual([]);
  expect(text().match(/LSN-WAITING/g)).toHaveLength(3);
  expect(await stop()).toBe(0);
});

const SYSTEMD = `import socket, sys
server = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
server.bind(sys.argv[1])
print('bound', flush=True)
while True: print(server.recv(4096).decode(), flush=True)`;
const canNotify = works('systemd-notify', '--version') && works('python3', '--version');
test.skipIf(!canNotify)('it tells systemd that it is ready, alive and stopping (needs systemd, python3)', async () => {
  const socket = path.join(tempFolder(), 'notify');
  const heard = printed(spawn('python3', ['-c', SYSTEMD, socket]));
  await expect.poll(heard).toContain('bound');
  const { child, text, stop } = launch(PLAIN, { env: { NOTIFY_SOCKET: socket, WATCHDOG_USEC: '400000' } });
  await expect.poll(heard).toMatch(/READY=1.*WATCHDOG=1.*WATCHDOG=1/s);
  expect(text()).toContain('GW-READY');
  // The helper that sends the messages is replaced if it is killed.
  const children = (): string => readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').trim();
  const helper = children();
  process.kill(Number.parseInt(helper, 10), 'SIGKILL');
  await expect.poll(() => [helper, ''].includes(children())).toBe(false);
  expect(await stop()).toBe(0);
  await expect.poll(heard).toContain('STOPPING=1');
});
