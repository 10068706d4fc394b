// Going back never opens a door, what was not kept ends, and the desk keeps its way to the box.
import { once } from 'node:events';
import { readFileSync, renameSync } from 'node:fs';
import { createServer } from 'node:net';
import { connectAsync, type IClientOptions } from 'mqtt';
import { describe, type TestContext, test } from 'vitest';
import { Authority } from '../../harness/certificates.ts';
import { type Box, comes } from './boxes.ts';
import { hubFor, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

async function alone(context: TestContext, more = '', window = '1m') {
  const hub = await hubFor(context);
  const box = await running((await hub.box('a')).configure(more, window));
  const rollOut = async (text: string): Promise<void> => {
    box.write('change', text);
    context.expect((await hub.run(`${ROLLOUT} ${box.folder}/change --allow-lockout`)).text).toContain('1 changed');
  };
  const reboot = async (): Promise<void> => {
    await box.stop('SIGKILL');
    await running(box);
  };
  return { hub, box, rollOut, reboot, expect: context.expect };
}

function admits({ ports }: Box, options: IClientOptions = {}, port = ports.mqtt): Promise<boolean> {
  return connectAsync(`mqtt://127.0.0.1:${port}`, { ...options, reconnectPeriod: 0 }, false).then(
    (client) => client.endAsync(true).then(() => true),
    () => false,
  );
}

const EVE = { username: 'eve', password: 'old' };
const OLA = { username: 'ola', password: 'new' };

describe('a start that cannot run a kept change', SLOW, () => {
  test('does without a listener whose port is busy, and keeps every revocation', async (context) => {
    const { hub, box, rollOut, reboot, expect } = await alone(context, 'auth.password { eve = old, ola = new }');
    await rollOut('site.operators.bob = null, auth.password.eve = null');
    await rollOut(`listeners.tcp.third.bind = "127.0.0.1:${box.ports.spare}"`);
    await box.stop();
    const other = createServer().listen(box.ports.spare, '127.0.0.1');
    context.onTestFinished(() => void other.close());
    await once(other, 'listening');
    for (const _ of [1, 2]) {
      await reboot();
      expect([(await box.ctl('audit', 'bob')).code, await admits(box, EVE), await admits(box, OLA)]).toEqual([
        1,
        false,
        true,
      ]);
      expect((await hub.run('sites')).text).toMatch(/^a +degraded .*listeners.tcp.third/m);
    }
    await rollOut('site.operators.otto = null');
    other.close();
    expect(await comes(() => admits(box, OLA, box.ports.spare))).toBe(true);
  });

  test('says that it lacks a key which needs a restart, even when the cause has gone', async (context) => {
    const { box, reboot, expect } = await alone(context);
    const { key, cert } = new Authority().issue({ name: 'localhost' });
    const tls = `http_server.tls.keyfile=${key} http_server.tls.certfile=${cert}`;
    expect((await box.ctl(`set --keep http_server.port=${box.ports.spare} ${tls}`)).code).toBe(0);
    await box.stop();
    renameSync(key, `${key}.away`);
    await reboot();
    renameSync(`${key}.away`, key);
    expect((await box.ctl('reload')).text).toMatch(/need a restart +http_server/);
    expect((await box.ctl('status')).text).toContain('without what was kept for http_server');
    await reboot();
    expect((await box.ctl('status')).text).not.toContain('without what was kept');
  });

  test('lets nobody in while the ACL file is mistyped, and opens again once it is corrected', async (context) => {
    const { box, rollOut, reboot, expect } = await alone(context);
    box.write('acl', 'user ola\ntopic readwrite s/#');
    await rollOut('auth { allow_anonymous = false, password.ola = new, acl_file = acl }');
    const kept = keptBy(box);
    box.write('acl', 'user ola\ntopik readwrite s/#');
    await reboot();
    expect([await admits(box), await admits(box, OLA), keptBy(box)]).toEqual([false, false, kept]);
    expect((await box.ctl('status')).text).toMatch(
      /degraded +configuration: .*auth.acl_file, and lets no client.*acl:2/,
    );
    box.write('acl', 'user ola\ntopic readwrite s/#');
    expect([await comes(() => admits(box, OLA)), await admits(box)]).toEqual([true, false]);
    expect((await box.ctl('status')).text).not.toContain('configuration');
  });

  test('lets nobody in while a kept plugin fails, whatever is reloaded, and opens once it works', async (context) => {
    const { box, reboot, expect } = await alone(context);
    box.write('login.mjs', "export default () => { throw new Error('no licence'); };");
    await box.ctl('set --keep plugins=login.mjs persistence.sync=off');
    await reboot();
    expect([(await box.ctl('set --keep log.level=info')).code, await admits(box)]).toEqual([0, false]);
    expect((await box.ctl('status')).text).toMatch(/degraded +configuration: .*lets no client.*no licence/);
    box.write('login.mjs', 'export default { authenticate: () => true };');
    await box.ctl('restart');
    expect([await comes(() => admits(box)), await valueAt(box, 'persistence.sync')]).toEqual([true, 'off']);
  });

  test('switches off an operator whose new key has gone, and does not return to the old key', async (context) => {
    const { hub, box, rollOut, reboot, expect } = await alone(context);
    box.write('bob.pub', readFileSync(`${hub.folder}/vic.pub`, 'utf8'));
    await rollOut('site.operators { vic = null, bob.public_key = "bob.pub" }');
    box.write('bob.pub', 'damaged');
    await reboot();
    expect([(await box.ctl('audit', 'bob')).code, await admits(box)]).toEqual([1, true]);
    expect((await box.ctl('status')).text).toContain('without what was kept for site.operators.bob:');
  });
});

describe('a change that was not kept', SLOW, () => {
  test('ends at a power cut, whatever was kept or tried after it', async (context) => {
    const { box, rollOut, reboot, expect } = await alone(context, 'auth.password.ola = new');
    for (const later of [
      () => rollOut('mqtt.max_qos = 1').then(() => box.ctl('set --keep persistence.sync=off')),
      () => box.configure('auth.password.ola = new, log.level = info', '1m').ctl('reload --confirm-within 1h'),
    ]) {
      await box.ctl('set auth.password.eve=old');
      expect([(await later()).code, await admits(box, EVE)]).toEqual([0, true]);
      await reboot();
      expect([await admits(box, EVE), keptBy(box).includes('password'), await valueAt(box, 'mqtt.max_qos')]).toEqual([
        false,
        false,
        1,
      ]);
    }
  });

  test('cannot carry a kept change that the desk would not survive', async (context) => {
    const { hub, box, expect } = await alone(context);
    await box.ctl('set listeners.tcp.second.enable=false site.operators.vic.role=admin');
    const taken = await box.ctl(`set --keep bridges.nng.pub.out.pub_url=tcp://127.0.0.1:${box.ports.second}`);
    expect(taken.text).toContain('already in use');
    box.write('change', 'site.operators { anna = null, bob = null }');
    const { text } = await hub.run(`${ROLLOUT} ${box.folder}/change`, 'vic');
    expect(text).toMatch(/a: failed: site.operators.vic has changes that were not kept/);
    await box.ctl(`set bridges.mqtt.up.server=mqtt-tcp://127.0.0.1:${hub.port}`);
    expect((await box.ctl('set --keep bridges.mqtt.up.username=u')).text).toContain('bridges.mqtt.up has changes');
    expect((await hub.run(`${ROLLOUT} ${box.folder}/change --set site.operators.vic.role=admin`, 'vic')).code).toBe(0);
    await box.reboot();
    expect(await comes(async () => (await box.ctl('audit', 'vic')).code === 0)).toBe(true);
  });
});

describe('a kept change on trial', SLOW, () => {
  test('cannot be hidden by a further change that is not kept', async (context) => {
    const { hub, box, expect } = await alone(context);
    await box.ctl('set --keep bridges.mqtt.up.keepalive=20s --confirm-within 1h');
    const { text } = await box.ctl(`set bridges.mqtt.up.server=mqtt-tcp://127.0.0.1:${hub.port}`);
    expect(text).toContain('bridges.mqtt.up has changes that were not kept');
  });
});

describe('a change to another broker', SLOW, () => {
  test('is taken back although that broker lets the site in', async (context) => {
    const { box, expect } = await alone(context, '', '6s');
    const other = await hubFor(context);
    const { text } = await box.ctl(`set --keep bridges.mqtt.up.server=mqtt-tcp://127.0.0.1:${other.port}`);
    expect([text, keptBy(box)]).toEqual([expect.stringContaining('did not answer'), '']);
    expect((await other.run('sites')).text).toMatch(/^a +offline /m);
  });

  test('is kept if the desk confirms it there', async (context) => {
    const { hub, box, expect } = await alone(context);
    const other = await hubFor(context);
    const server = `mqtt-tcp://127.0.0.1:${other.port}`;
    await hub.run(
      `ctl --site a set --keep bridges.mqtt.up.server=${server} --confirm-within 10m --trial move`,
      'anna',
      undefined,
      100,
    );
    const confirm = `ctl --site a confirm --trial move --signing-key ${hub.folder}/anna.key`;
    expect(await comes(async () => (await other.run(confirm)).code === 0)).toBe(true);
    expect(keptBy(box)).toContain(server);
  });
});
