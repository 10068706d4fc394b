// A new persistence.path waits for a restart, and so does everything that lies beside the store.
import { existsSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { Site } from './site.ts';

const BOSS = 'boss:boss-password';
const conf = (folder: string): string => `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/${folder}/t.db"
  http_server { port = 0, username = boss, password = boss-password }, auth.dynamic_security {}`;

test.each(['a reload', 'a kept key'])('accounts log in as before after %s has moved the store', async (way) => {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf('old'));
  const call = (method: string, where: string, body?: object) => site.call(method, where, body, BOSS);
  const login = async (username: string, wire = site.wire()): Promise<unknown> =>
    wire.ask({ cmd: 'connect', protocolVersion: 5, clientId: '', username, password: Buffer.from('long-enough') });
  await call('PUT', '/mqtt/users/ann', { password: 'long-enough' });
  const connected = site.wire();
  expect(await login('ann', connected)).toMatchObject({ reasonCode: 0 });
  if (way === 'a reload') await site.reload(conf('old/new'));
  else await call('POST', '/config?keep=true', { values: { 'persistence.path': `${site.folder}/old/new/t.db` } });
  expect(site.config.persistence.path).toContain('/new/');
  await site.gateway.reload();
  await call('PUT', '/mqtt/users/bob', { password: 'long-enough' });
  expect([await login('ann'), await login('bob')]).toMatchObject([{ reasonCode: 0 }, { reasonCode: 0 }]);
  expect([await connected.ping(), existsSync(`${site.folder}/old/new`)]).toEqual([true, false]);
  expect((await call('GET', '/store')).data.path).toContain('/old/t.db');
  const other = await call('POST', '/config?dry_run=true', { values: { 'mqtt.max_qos': 2 } });
  expect(other.data).toMatchObject({ cuts: [], clients_dropped: 0 });
});
