// The built command survives any uncaught plugin error, wherever it is thrown.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { Folder } from '../core/auth/support.ts';

const MAIN = path.join(import.meta.dirname, '../../dist/main.js');
const HELPER = `import { connect } from 'node:net';
export function fail() {
  setTimeout(() => { throw new Error('in a module'); });
  Promise.reject('without a stack');
  connect('/no/such/socket');
}`;

test.skipIf(!existsSync(MAIN))(
  'errors in code that a plugin imports or starts are not fatal (needs a build)',
  async () => {
    const folder = new Folder();
    folder.put('helper.mjs', HELPER);
    folder.put('p.mjs', "import { fail } from './helper.mjs'; fail(); export default { connected: fail };");
    const conf = folder.put('a.conf', 'listeners.tcp.bind = "127.0.0.1:0"\nplugins = ["./p.mjs"]');
    const child = spawn(process.execPath, [MAIN, 'start', '-c', conf], { cwd: folder.path });
    onTestFinished(() => {
      child.kill();
      folder.done();
    });
    let log = '';
    child.stdout.on('data', (chunk) => {
      log += chunk;
    });
    await expect.poll(() => log).toContain('GW-READY');
    const client = await connectAsync(/tcp:\/\/[\d.:]+/.exec(log)?.[0] ?? '', { reconnectPeriod: 0 });
    await expect.poll(() => log.match(/PLUGIN-FAILED/g)?.length).toBe(6);
    await client.publishAsync('still', 'here', { qos: 1 });
    await client.endAsync();
  },
);
