// Real forward proxies on loopback, until the test ends: tinyproxy for HTTP and microsocks for SOCKS 5.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';

/** The address that the proxies connect from, by which a server can tell that one was used. */
export const PROXY_ADDRESS = '127.0.0.9';

export function hasForwardProxies(): boolean {
  return spawnSync('sh', ['-c', 'command -v tinyproxy && command -v microsocks']).status === 0;
}

/**
 * Starts a proxy for the user "ann" with the password "sesame", and returns its URL with both.
 * @param tunnelPort the only port to which the HTTP proxy opens tunnels; absent: any
 */
export async function forwardProxy(scheme: 'http' | 'socks5', tunnelPort?: number): Promise<string> {
  const port = await freePort();
  const folder = tempFolder();
  const file = join(folder, 'tinyproxy.conf');
  const lines = [`Port ${port}`, 'Listen 127.0.0.1', `Bind ${PROXY_ADDRESS}`, 'Timeout 60', 'BasicAuth ann sesame'];
  writeFileSync(file, [...lines, ...(tunnelPort === undefined ? [] : [`ConnectPort ${tunnelPort}`]), ''].join('\n'));
  const socks = ['-i', '127.0.0.1', '-p', String(port), '-b', PROXY_ADDRESS, '-u', 'ann', '-P', 'sesame'];
  const [program, args] = scheme === 'http' ? ['tinyproxy', ['-d', '-c', file]] : ['microsocks', socks];
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(folder, { recursive: true });
  });
  const listens = (): Promise<boolean> => {
    const socket = connect(port, '127.0.0.1');
    return once(socket, 'connect').then(
      () => socket.destroy().destroyed,
      () => false,
    );
  };
  await expect.poll(listens).toBe(true);
  return `${scheme}://ann:sesame@127.0.0.1:${port}`;
}
