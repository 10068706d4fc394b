// `tidegate doctor` tries socket files as it tries ports.
import { once } from 'node:events';
import { chmodSync, linkSync, readdirSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { checkPorts } from '../../../../src/tools/cli/doctor/ports.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { testGateway } from '../../../harness/gateway.ts';
import { needs } from '../../../harness/system.ts';

const NOBODY = 65_534;

async function listening(path: string): Promise<Server> {
  const server = createServer((socket) => socket.destroy()).listen(path);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server;
}

describe.each([
  'bridges.nng.pub.out { enable = true, pub_url = "ipc://PATH", forwards = [{ local_topic = t }] }',
  'listeners.unix.path = "PATH"',
])('%s', (keys) => {
  const confOf = (path: string): string =>
    `listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false\n${keys.replace('PATH', path)}`;
  const examine = (path: string, pids: number[] = []) =>
    checkPorts(loadConfig({ text: { text: confOf(path), dialect: 'hocon' } }).config, pids);

  test('a free path stays free, another file fails, and a missing folder is a warning', async () => {
    const dir = tempFolder({ file: 'text' });
    for (const [name, state] of Object.entries({ free: 'ok', file: 'fail', 'missing/s': 'warn' }))
      expect(await examine(`${dir}/${name}`)).toMatchObject([{ state }]);
    expect(readdirSync(dir)).toEqual(['file']);
  });

  test('the socket of the running gateway passes, and that of another program does not', async () => {
    await needs('/proc');
    const dir = tempFolder({});
    const running = await testGateway(confOf(`${dir}/own`));
    onTestFinished(() => running.stop());
    await listening(`${dir}/other`);
    expect(await examine(`${dir}/own`, [process.pid])).toMatchObject([{ state: 'ok' }]);
    expect(await examine(`${dir}/other`)).toMatchObject([
      { state: 'fail', advice: expect.stringContaining(`(${process.pid})`) },
    ]);
  });

  test('an old socket file that this user may not use fails', async () => {
    const dir = tempFolder({});
    const server = await listening(`${dir}/first`);
    linkSync(`${dir}/first`, `${dir}/old`);
    await once(server.close(), 'close');
    chmodSync(dir, 0o1777);
    chmodSync(`${dir}/old`, 0o555);
    const isRoot = process.geteuid?.() === 0;
    if (isRoot) process.seteuid?.(NOBODY);
    const found = await examine(`${dir}/old`).finally(() => isRoot && process.seteuid?.(0));
    expect(found).toMatchObject([{ state: 'fail', advice: expect.stringContaining('remove') }]);
  });
});
