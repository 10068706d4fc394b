// A listener with pre-shared keys names the cause of a failed handshake. Node.js 24 refuses one of its default suites.
import { writeFileSync } from 'node:fs';
import { connect } from 'node:tls';
import { expect, test } from 'vitest';
import { PSK_CIPHERS } from '../../../../src/core/base/net/ciphers.ts';
import { PackagedBox } from '../../../mistakes/box.ts';

const KEY = '11'.repeat(16);

function listening(keys = ''): Promise<PackagedBox> {
  const box = new PackagedBox(`listeners.ssl { bind = "127.0.0.1:0", psk_file = "/etc/tidegate/psk", ${keys} }`);
  writeFileSync(`${box.folder}/psk`, `meter:${KEY}\n`, { mode: 0o600 });
  return box.start();
}

function admits({ port }: PackagedBox, suite: string, identity = 'meter', key = KEY): Promise<boolean> {
  const socket = connect({
    host: '127.0.0.1',
    port,
    ...(suite.startsWith('TLS_') ? { ciphers: suite } : { ciphers: `${suite}:@SECLEVEL=0`, maxVersion: 'TLSv1.2' }),
    pskCallback: () => ({ identity, psk: Buffer.from(key, 'hex') }),
    checkServerIdentity: () => undefined,
  });
  return new Promise<boolean>((resolve) =>
    socket.on('secureConnect', () => resolve(true)).on('error', () => resolve(false)),
  ).finally(() => socket.destroy());
}

test('a default suite works or is named, and with the setting in the log they all work', async () => {
  const box = await listening();
  const suites = PSK_CIPHERS.split(':');
  await admits(box, 'PSK-NULL-SHA256');
  await box.shows('log', /ciphers = "/);
  const log = await box.ctl('log');
  for (const suite of suites) if (!(await admits(box, suite))) expect(log).toContain(`${suite} needs`);
  const mended = await listening(/ciphers = ".*?"/.exec(log)?.[0]);
  for (const suite of suites) expect(await admits(mended, suite), suite).toBe(true);
  expect(await admits(mended, 'PSK-NULL-SHA256')).toBe(false);
});

test.each(['PSK-AES128-GCM-SHA256', 'TLS_AES_128_GCM_SHA256'])(
  'a wrong identity or key is named with %s',
  async (suite) => {
    const box = await listening();
    await admits(box, suite, 'meter', '22'.repeat(16));
    await box.shows('log', /key differs/);
    await admits(box, suite, 'metre');
    await box.shows('log', /does not have the device's identity/);
  },
);
