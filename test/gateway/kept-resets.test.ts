// A block that a kept change has removed stays removed when a later change puts a key into it.
import { expect, onTestFinished, test } from 'vitest';
import { SiteChange } from '../../src/cli/sites/change.ts';
import { Site } from './site.ts';

const BASE = 'listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0, auth.allow_anonymous = false\n';

async function given(conf: string) {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(BASE + conf);
  const change = async (body: object): Promise<void> => {
    expect(await site.call('POST', '/config/patch', body)).toMatchObject({ status: 200 });
  };
  return { site, change, shown: async () => (await site.call('GET', '/config')).data };
}

test('the users of the file do not come back with a new user, nor when that one is handed back', async () => {
  const { site, change, shown } = await given('auth.password.old = pw');
  const users = async (): Promise<string[]> => Object.keys((await shown()).auth.password);
  await change({ patch: { auth: { password: { first: 'pw' } } } });
  await change({ patch: { auth: { password: null } } });
  expect(await users()).toEqual([]);
  await change({ patch: { auth: { password: { new: 'pw' } } } });
  await change({ patch: { mqtt: { max_qos: 1 } } });
  await site.start();
  expect(await users()).toEqual(['new']);
  await change({ unset: ['auth.password.new'] });
  expect(await users()).toEqual([]);
  await change({ unset: ['auth.password'] });
  expect(await users()).toEqual(['old']);
});

test('a bridge that is added again takes nothing from the removed ones, and can be deleted', async () => {
  const bridge = (name: string): string => `bridges.nng.pub.${name} { pub_url = "inproc://${name}" }\n`;
  const { site, change, shown } = await given(bridge('a') + bridge('b'));
  await change({ patch: { bridges: { nng: { pub: null } } } });
  const document = { type: 'pub', name: 'a', pub_url: 'inproc://a' };
  expect(await site.call('POST', '/nng/bridges?keep=true', document)).toMatchObject({ status: 201 });
  await site.start();
  expect(Object.keys((await shown()).bridges.nng.pub)).toEqual(['a']);
  expect(await site.call('DELETE', '/nng/bridges/a?keep=true')).toMatchObject({ status: 200 });
  await site.start();
  expect((await shown()).bridges.nng.pub).toEqual({});
});

test('a roll-out, which cannot carry a null and a block for one key, refuses them', () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  const file = site.write('change', 'auth.password = null\nauth.password.new = pw');
  expect(() => SiteChange.read({ file, set: [], unset: [] }, [])).toThrow(/auth.password: a roll-out cannot remove/);
});
