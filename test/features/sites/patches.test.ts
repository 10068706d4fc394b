// Seeing a change before it is made, undoing it, and two boxes with one name.
import { describe, expect, test } from 'vitest';
import { comes } from './boxes.ts';
import { Fleet, PATIENT, reportOf } from './fleet.ts';
import { given, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

const SECOND = 'bridges.mqtt.second { server = "mqtt-tcp://127.0.0.1:1", enable = false }';

describe('a dry run', () => {
  test('shows old and new values without secrets, and groups the sites by them', async () => {
    const fleet = await Fleet.start();
    for (const name of ['a', 'b', 'up']) await fleet.site(name, 'bridges.mqtt.up.password = old-secret');
    await fleet.site('d', 'log.level = error');
    const file = fleet.hub.write(
      'change',
      `log.level = info, bridges.mqtt.up { username = "of-"\${site.name}, password = new-secret }`,
    );
    const { text } = await fleet.run(`${ROLLOUT} ${file} --dry-run`);
    // That warning depends on how long the sites have run.
    expect(text.replaceAll(/.*it knows less than.*\n/g, '')).toMatchInlineSnapshot(`
      "dry run on 4 sites
        a b up: would change log bridges.mqtt.up; would restart bridges.mqtt.up
          bridges.mqtt.up.username: null -> "of-\${site.name}"
          bridges.mqtt.up.password: "***" -> "***"
          log.level: "warn" -> "info"
        d: would change log bridges.mqtt.up; would restart bridges.mqtt.up
          bridges.mqtt.up.username: null -> "of-d"
          bridges.mqtt.up.password: null -> "***"
          log.level: "error" -> "info"
      nothing was changed: 4 pending
      "
    `);
  });
});

describe('a roll-out', SLOW, () => {
  test('removes a bridge and a named listener, and hands them back to the file', async (context) => {
    const { hub, box, expect } = await given(context, SECOND);
    const has = async (): Promise<boolean[]> => {
      const { text } = await box.ctl('config');
      return [text.includes('bridges.mqtt.second'), text.includes('listeners.tcp.second')];
    };
    box.write('change', 'bridges.mqtt.second = null, listeners.tcp.second = null');
    expect((await hub.run(`${ROLLOUT} ${box.folder}/change`)).text).toContain('done: 1 changed');
    await box.reboot();
    await box.answers();
    expect(await has()).toEqual([false, false]);
    expect((await hub.run(`${ROLLOUT} ${box.folder}/change`)).text).toContain('done: 1 up-to-date');
    expect((await hub.run(`${ROLLOUT} --unset bridges.mqtt.second`)).text).toContain('done: 1 changed');
    expect([(await box.ctl('unset listeners.tcp.second')).code, await has()]).toEqual([0, [true, true]]);
    expect(keptBy(box)).not.toContain('=');
  });

  test('tells the default from the value of the file', async (context) => {
    const { hub, box, expect } = await given(context, 'mqtt.max_qos = 1');
    box.write('change', 'mqtt.max_qos = null');
    await hub.run(`${ROLLOUT} ${box.folder}/change`);
    expect(await valueAt(box, 'mqtt.max_qos')).toBe(2);
    await hub.run(`${ROLLOUT} --unset mqtt`);
    expect(await valueAt(box, 'mqtt.max_qos')).toBe(1);
  });

  test('reports what it cannot remove', async (context) => {
    const { hub, box, expect } = await given(context, SECOND);
    await running((await hub.box('b')).configure());
    box.write('typo', 'site.operators.ana = null');
    expect(await hub.run(`${ROLLOUT} ${box.folder}/typo`)).toEqual({
      code: 0,
      text: expect.stringContaining('warning: site.operators.ana does not exist'),
    });
    box.write('change', 'bridges.mqtt.second = null');
    expect((await hub.run(`${ROLLOUT} ${box.folder}/change`)).text).toMatch(
      /b: warning: bridges.mqtt.second does not exist.*done: 1 changed, 1 up-to-date/s,
    );
    expect(await box.ctl('unset log.level')).toEqual({ code: 1, text: expect.stringContaining('log.level') });
  });

  test.for([
    ['one client id', ''],
    ['a client id each', 'bridges.mqtt.up.clientid = other'],
  ])('is not done while two boxes have one name and %s', async ([, more], context) => {
    const { hub, box, expect } = await given(context);
    const twin = (await hub.box('a')).configure(more);
    await twin.start();
    expect(await comes(async () => /^a +\w+ .*duplicate/m.test((await hub.run('sites')).text))).toBe(true);
    const { code, text } = await hub.run(`${ROLLOUT} --set log.level=info`);
    expect([code === 0, text.includes('done'), keptBy(box), keptBy(twin)]).toEqual([false, false, '', '']);
    await twin.stop();
    expect(await comes(async () => (await hub.run(`${ROLLOUT} --set log.level=info`)).code === 0, 120_000)).toBe(true);
  });
});

test('a gateway that collects through a bridge shows an old retained report as silent', PATIENT, async () => {
  const fleet = await Fleet.start();
  await fleet.simulate({ old: reportOf({ time: Date.now() - 3 * 86_400_000 }), fresh: reportOf() });
  const subscription = ['online', 'report'].map((leaf) => `{ remote_topic = "tidegate/sites/+/${leaf}", qos = 1 }`);
  const more = `sites.enable = true, http_server.port = 0, bridges.mqtt.up.subscription = [${subscription}]`;
  const collector = await fleet.site('collector', more);
  const states = async (): Promise<string[]> =>
    (await collector.call('GET', '/sites')).data.map((row: Record<string, string>) => `${row.name} ${row.state}`);
  await expect.poll(states, PATIENT).toEqual(expect.arrayContaining(['old silent', 'fresh ok']));
});
