import { execFile, spawnSync } from 'node:child_process';
import Module from 'node:module';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { check } from '../../../src/tools/cli/check.ts';
import { doctor } from '../../../src/tools/cli/doctor/doctor.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

const canRoute = spawnSync('unshare', ['-rnm', 'ip', 'link', 'add', 'type', 'veth']).status === 0;

test.skipIf(!canRoute).each(['mqtt://10.9.0.1', 'ws://10.9.0.1:8083/mqtt', 'mqtt://[fd09::1]'])(
  'a bridge to %s leaves by its bind_interface, not by the default route (needs network namespaces)',
  async (server) => {
    const scene = path.join(import.meta.dirname, 'two-lines.ts');
    const { stdout } = await promisify(execFile)('unshare', [
      '-rnm',
      process.execPath,
      '--import',
      'tsx',
      scene,
      server,
    ]);
    const { lan0, cell0, findings } = JSON.parse(stdout);
    expect(findings).toEqual([server.includes('[') ? 0 : 1, 0]);
    expect(cell0).toBeGreaterThan(100_000);
    expect(lan0).toBeLessThan(10_000);
  },
);

afterEach(() => void vi.restoreAllMocks());

test.each([
  ['check', check],
  ['doctor', doctor],
])('%s gives the routing rule only where sockets cannot be bound', async (_, command) => {
  const cwd = tempFolder({ 'a.conf': 'bridges.mqtt.up { server = "mqtt://127.0.0.1:1", tcp.bind_interface = cell0 }' });
  const said = async () => {
    const io = fakeIo();
    await command({ config: 'a.conf', peers: false }, io, { env: {}, cwd });
    return io.stdout.text() + io.stderr.text();
  };
  expect(await said()).not.toContain('ip rule');
  const { createRequire } = Module;
  vi.spyOn(Module, 'createRequire').mockImplementation(() => createRequire('/no/packages/here.js'));
  expect(await said()).toMatch(/tcp\.bind_interface: .*koffi.* ip rule add from .* dev cell0 table 100/);
});
