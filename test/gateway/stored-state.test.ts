// Stored sessions follow the configuration in the same way after a reload and after a restart.
import { renameSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PBKDF2 } from '../../src/core/credentials/hash-formats.ts';
import { Site } from './site.ts';

const BASE = 'persistence.path = "{dir}/site.db"\nlisteners.tcp.bind = "127.0.0.1:0"\n';
const rewrite = (...rules: string[]): string =>
  `topics.rewrite = [${rules.map((rule) => `{ from = "${rule.replace(' ', '", to = "')}" }`)}]\n`;

describe.each(['reload', 'restart'])('after a %s', (how) => {
  async function given(conf: string, files: Record<string, string> = {}) {
    const site = new Site();
    onTestFinished(() => site.remove());
    for (const [name, text] of Object.entries(files)) site.write(name, text);
    await site.start(BASE + conf);
    const login = async (clientId: string, user: string | null, kept = true) => {
      const wire = site.wire();
      expect(await wire.connect(clientId, user, kept)).toMatch(/^0 /);
      return wire;
    };
    return {
      site,
      login,
      change: async (next: string): Promise<void> => {
        if (how === 'restart') await site.start(BASE + next);
        else expect(await site.reload(BASE + next)).toMatchObject({ ok: true });
      },
      /** Leaves a stored session. */
      store: async (clientId: string, user: string | null, ...filters: string[]): Promise<void> => {
        const wire = await login(clientId, user);
        expect(await wire.subscribe(...filters)).toBe(`suback ${filters.map(() => 1)}`);
        await wire.end();
      },
      send: async (user: string | null, ...topics: string[]): Promise<void> => {
        const wire = await login('sender', user, false);
        for (const topic of topics) await wire.publish(topic, 'x');
        await wire.end();
      },
      /** The topics of what was queued. */
      collect: async (clientId: string, user: string | null): Promise<string[]> => {
        const wire = await login(clientId, user);
        const messages = await site.drain(wire, clientId);
        await wire.end();
        return messages.map((message) => message.split(' ')[0]);
      },
      filters: (): string[] => [...site.gateway.broker.subscriptions()].map(({ topicFilter }) => topicFilter).sort(),
    };
  }

  async function accounts(roles: readonly string[]): Promise<string> {
    const clients = [
      {
        username: 'ann',
        encoded_password: await PBKDF2.create(Buffer.from('pw-ann'), 101),
        roles: roles.map((rolename) => ({ rolename })),
      },
    ];
    const acls = [{ acltype: 'subscribePattern', topic: 't', allow: true }];
    const defaultACLAccess = { publishClientSend: true, publishClientReceive: true, subscribe: false };
    return JSON.stringify({ clients, roles: [{ rolename: 'reader', acls }], defaultACLAccess });
  }
  const DYNAMIC = 'auth.dynamic_security.file = "{dir}/accounts.json"';

  test('a subscription that a removed role had allowed receives nothing', async () => {
    const { site, store, change, send, collect } = await given(DYNAMIC, {
      'accounts.json': await accounts(['reader']),
    });
    await store('a', 'ann', 't');
    site.write('accounts.json', await accounts([]));
    await change(DYNAMIC);
    await send('ann', 't');
    expect(await collect('a', 'ann')).toEqual([]);
  });

  if (how === 'restart')
    test('an accounts file that is missing for one start costs no subscription', async () => {
      const { site, store, change, filters } = await given(DYNAMIC, { 'accounts.json': await accounts(['reader']) });
      await store('a', 'ann', 't');
      renameSync(`${site.folder}/accounts.json`, `${site.folder}/away.json`);
      await change(DYNAMIC);
      expect(filters()).toContain('t');
    });

  test("a removed user's session takes no part in a shared subscription, until the user is back", async () => {
    const both = 'auth.password { ann = pw-ann, bob = pw-bob }';
    const { store, change, send, collect } = await given(both);
    await store('a', 'ann', '$share/g/t');
    await store('b', 'bob', '$share/g/t');
    await change('auth.password { ann = pw-ann }');
    await send('ann', 't', 't', 't', 't');
    expect(await collect('a', 'ann')).toHaveLength(4);
    await change(both);
    await send('ann', 't', 't', 't', 't');
    expect([await collect('a', 'ann'), await collect('b', 'bob')]).toEqual([
      ['t', 't'],
      ['t', 't'],
    ]);
  });

  test("a removed user's shared subscriptions count towards the limit for as long as they exist", async () => {
    const conf = (users: string): string => `mqtt.max_total_subscriptions = 3\nauth.password { ${users} }\n`;
    const [both, onlyAnn] = [conf('ann = pw-ann, bob = pw-bob'), conf('ann = pw-ann')];
    const { site, login, store, change } = await given(both);
    await store('b', 'bob', '$share/g/old/1', '$share/g/t');
    const granted = async (): Promise<string> => {
      const wire = await login('a', 'ann', false);
      const codes = await wire.subscribe('1', '2', '3', '4');
      await wire.end();
      await expect.poll(() => site.gateway.broker.client('a')).toBeUndefined();
      return codes;
    };
    for (const next of [onlyAnn, onlyAnn + rewrite('old/# new/{1}'), both, onlyAnn]) {
      await change(next);
      expect(site.gateway.metrics.value('tidegate_subscriptions')).toBe(2);
      expect(await granted()).toBe('suback 1,151,151,151');
    }
    site.gateway.broker.kick('b', true);
    expect(await granted()).toBe('suback 1,1,1,151');
  });

  test('subscriptions follow a rewrite rule that is added, changed and removed', async () => {
    const { store, change, send, collect, filters } = await given('');
    await store('a', null, 'old/+', '$share/g/old/shared/x');
    for (const [rules, level] of [
      [rewrite('old/# new/{1}'), 'new'],
      [rewrite('old/# newer/{1}'), 'newer'],
      ['', 'old'],
    ]) {
      await change(rules);
      await send(null, 'old/1', 'old/shared/x');
      expect(await collect('a', null)).toEqual([`${level}/1`, `${level}/shared/x`]);
      expect(filters()).toEqual([`$share/g/${level}/shared/x`, `${level}/+`]);
    }
  });

  test('what a rule has rewritten is not rewritten again, and two filters can change places', async () => {
    const nested = rewrite('# site/{1}');
    const { store, change, filters } = await given(nested);
    await store('a', null, 'a/1', 'b/2');
    await change(nested);
    expect(filters()).toEqual(['site/a/1', 'site/b/2']);
    await change(rewrite('a/1 site/b/2', 'b/2 site/a/1'));
    await change('');
    expect(filters()).toEqual(['a/1', 'b/2']);
  });

  test('a subscription moves below its mount point, never out of it nor to where it is denied', async () => {
    const mount = 'listeners.tcp.mount_point = "m/"\n';
    const { store, change, filters } = await given(mount);
    await store('a', null, 'old/1', 'other');
    const denied = 'auth.acl.rules = [{ permit = deny, topics = ["m/secret"] }]\n';
    await change(mount + denied + rewrite('old/# new/{1}', 'other secret'));
    expect(filters()).toEqual(['m/new/1', 'm/other']);
    await change('');
    expect(filters().filter((filter) => !filter.startsWith('m/'))).toEqual([]);
  });

  if (how === 'reload')
    test('a connected subscriber follows an added rule, and can still unsubscribe', async () => {
      const { site, login, change, send } = await given('');
      const wire = await login('a', null, false);
      await wire.subscribe('old/#');
      await change(rewrite('old/# new/{1}'));
      await send(null, 'old/1');
      expect(await site.drain(wire, 'a')).toEqual(['new/1 x 1']);
      expect(await wire.unsubscribe('old/#')).toBe('unsuback 0');
    });
});
