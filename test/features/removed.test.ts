// A copy of the sources without some features: it passes the type check, and its gateway carries a message.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const REMOVED = ['proxy', 'sparkplug', 'tracing'];

test(`a gateway without ${REMOVED.join(', ')} builds and carries a message`, { timeout: 600_000 }, async () => {
  const tree = tempFolder();
  onTestFinished(() => rmSync(tree, { recursive: true }));
  for (const name of ['src', 'docs', 'package.json', 'tsconfig.json'])
    cpSync(path.join(ROOT, name), path.join(tree, name), { recursive: true });
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(tree, 'node_modules'));
  const list = path.join(tree, 'src/features/features.ts');
  for (const name of REMOVED) {
    rmSync(path.join(tree, 'src/features', name), { recursive: true });
    const lines = readFileSync(list, 'utf8').split('\n');
    writeFileSync(list, lines.filter((line) => !line.includes(`${name.toUpperCase()}_FEATURE`)).join('\n'));
  }
  for (const project of ['.', 'src/tools/console']) {
    const words = ['--noEmit', '--checkers', '1', '-p', project];
    const { status, stdout } = spawnSync('node_modules/.bin/tsc', words, { cwd: tree, encoding: 'utf8' });
    expect([status, stdout]).toEqual([0, '']);
  }

  const program = await gatewayProgram(tree);
  const gateway = new KillGateway(program, 'listeners.tcp.bind = "127.0.0.1:0"\nhttp_server.port = 0');
  onTestFinished(async () => {
    await gateway.remove();
    program.remove();
  });
  await gateway.start();
  const client = await connectAsync({ host: '127.0.0.1', port: gateway.port, reconnectPeriod: 0 });
  const got: string[] = [];
  await client.on('message', (_, payload) => got.push(String(payload))).subscribeAsync('a');
  await client.publishAsync('a', 'hello', { qos: 1 });
  await expect.poll(() => got).toEqual(['hello']);
  await client.endAsync();
});
