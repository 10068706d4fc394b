// A desired state at the desk: `sites rollout --exact` and `sites --expect`.
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { readKept } from '../../../src/gateway/config/keep.ts';
import { keptDigest } from '../../../src/gateway/config/kept-digest.ts';
import type { Site } from '../../gateway/site.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { Fleet, KEYS, PATIENT, publicText, reportOf } from './fleet.ts';

const ROLLOUT = 'sites rollout --settle 0';
const WANTED = `log.level = info, mqtt { max_qos = 1, max_packet_size = 2MB }, auth.password.u = 0123
  site.operators.gone = null, site.operators.vic = null, auth.allow_anonymous = true
  bridges.mqtt.up.forwards = [{ local_topic = "s/#", remote_topic = "p/"\${site.name}"/#", qos = 1 }]`;

const keptBy = ({ folder }: Site): string => readFileSync(`${folder}/tidegate.d/50-console.conf`, 'utf8');

test('a file becomes the whole of the kept changes, and --expect lists the sites that differ', async () => {
  const fleet = await Fleet.start();
  const [a, b] = [await fleet.site('a'), await fleet.site('b')];
  const file = fleet.hub.write('wanted.conf', WANTED);
  const differing = async (): Promise<string[]> => {
    const rows = JSON.parse((await fleet.run(`sites --expect ${file} --json`)).text) as Record<string, string>[];
    return rows.map(({ name, deviation }) => `${name} ${deviation}`).sort();
  };
  await fleet.run('ctl --site a set --keep mqtt.max_mqueue_len=7 log.level=error');
  expect(await differing()).toEqual(['a different', 'b different']);
  const { text } = await fleet.run(`${ROLLOUT} ${file} --exact`);
  expect(text).toMatch(/mqtt.max_mqueue_len: 7 -> .*done: 2 changed/s);
  expect([keptBy(a), keptBy(a).includes('max_mqueue_len')]).toEqual([keptBy(b).replace('p/b/', 'p/a/'), false]);
  await expect.poll(differing, PATIENT).toEqual([]);
  expect(await fleet.run(`sites --expect ${file}`)).toEqual({ code: 0, text: '2 sites, 2 as expected\n' });
  expect((await fleet.run(`${ROLLOUT} ${file} --exact`)).text).toContain('done: 2 up-to-date');
  // It changes nothing today, but would hide a later edit of the site's file.
  await fleet.run('ctl --site b set --keep mqtt.retain_available=true');
  await expect.poll(differing, PATIENT).toEqual(['b different']);
  expect((await fleet.run(`${ROLLOUT} ${file} --exact`)).text).toContain('done: 1 changed, 1 up-to-date');
  const empty = await fleet.run(`${ROLLOUT} ${fleet.hub.write('none.conf', '# nothing')} --exact`);
  expect(empty).toEqual({ code: 64, text: expect.stringContaining('has no keys') });
});

test('--exact undoes no revocation until that is handed back', async () => {
  const fleet = await Fleet.start();
  await fleet.site('a', 'auth { allow_anonymous = true, password { eve = old, ola = old } }');
  const run = (text: string, more = '') => fleet.run(`${ROLLOUT} ${fleet.hub.write('change', text)}${more}`);
  const revocations = [
    'site.operators.vic = null',
    'auth.password.eve = null',
    'auth.password.ola = new',
    'auth.allow_anonymous = false',
    'listeners.tcp.enable = false',
  ];
  expect((await run([...revocations, 'site.operators.gone = null'].join('\n'))).text).toMatch(
    /warning: site.operators.gone .*1 changed/s,
  );
  const refusal = (key: string) => ({ code: 1, text: expect.stringContaining(`in again by changing ${key};`) });
  for (const [i, line] of revocations.entries())
    expect(await run(revocations.toSpliced(i, 1).join('\n'), ' --exact')).toEqual(refusal(line.split(' ')[0]));
  const stale = revocations.with(0, `site.operators.vic.public_key = ${publicText(KEYS.vic)}`).join('\n');
  expect(await run(stale, ' --exact')).toEqual(refusal('site.operators.vic'));
  expect((await fleet.run('ctl --site a bridges', 'vic')).code).toBe(1);
  await fleet.run(`${ROLLOUT} --unset site.operators.vic`);
  expect((await run(stale, ' --exact')).code).toBe(0);
});

test('--exact does not bring back an operator whom --unset has removed', async () => {
  const fleet = await Fleet.start();
  await fleet.site('a');
  const add = `${ROLLOUT} ${fleet.hub.write('wanted', `site.operators.new.public_key = ${publicText(KEYS.stranger)}`)}`;
  const getsIn = async () => (await fleet.run('ctl --site a bridges', 'stranger')).code === 0;
  expect((await fleet.run(`${add} --exact`)).code).toBe(0);
  expect((await fleet.run(`${ROLLOUT} --unset site.operators.new`)).text).toContain('done: 1 changed');
  // A roll-out is repeated for the sites that were offline.
  expect((await fleet.run(`${ROLLOUT} --unset site.operators`)).text).toContain('done: 1 up-to-date');
  expect((await fleet.run(`${add} --exact`)).text).toContain('in again by changing site.operators.new;');
  expect(await getsIn()).toBe(false);
  await fleet.run(add);
  expect(await getsIn()).toBe(true);
});

test('--exact does not bring back a user whom --unset has removed', async () => {
  const fleet = await Fleet.start();
  await fleet.site('a', 'auth.allow_anonymous = true');
  const add = `${ROLLOUT} ${fleet.hub.write('wanted', 'auth.password.eve = secret')}`;
  expect((await fleet.run(`${add} --exact`)).code).toBe(0);
  expect((await fleet.run(`${ROLLOUT} --unset auth.password.eve`)).text).toContain('done: 1 changed');
  expect((await fleet.run(`${add} --exact`)).text).toContain('in again by changing auth.password.eve;');
  expect((await fleet.run(add)).text).toContain('done: 1 changed');
});

test('a lock ends what a desk has added, and no revocation', async () => {
  const fleet = await Fleet.start();
  const site = await fleet.site('a');
  const change = `site.operators { vic = null, new.public_key = ${publicText(KEYS.stranger)} }
    bridges.mqtt.other { server = "mqtt-tcp://127.0.0.1:1", enable = false }, auth.allow_anonymous = false`;
  await fleet.run(`${ROLLOUT} ${fleet.hub.write('change', change)}`);
  const codes = () =>
    Promise.all(
      (['anna', 'vic', 'stranger'] as const).map(async (name) => (await fleet.run('ctl --site a bridges', name)).code),
    );
  expect(await codes()).toEqual([0, 1, 0]);
  const result = await site.reload(
    fleet.conf('a', 'remote_changes.locked = [site.operators, auth, "bridges.mqtt.*.server"]'),
  );
  expect(JSON.stringify(result)).toMatch(/site.operators.new.public_key: this kept change is ignored/);
  expect([await codes(), site.gateway.bridges.list().length]).toEqual([[0, 1, 1], 1]);
  expect(await site.wire().connect('anonymous', null)).not.toMatch(/^0 /);
  await expect
    .poll(async () => (await fleet.run('sites')).text)
    .toMatch(/^a +warning [\s\S]*stays in force.*`tidegate ctl unset auth.allow_anonymous`/m);
  expect((await fleet.run('ctl --site a unset site.operators')).text).toContain('is locked');
  await fleet.run('ctl --site a unset site.operators.new');
  expect(keptBy(site)).not.toContain('public_key');
});

test('--expect judges offline and older sites by their last reports', async () => {
  const fleet = await Fleet.start();
  const reportWith = (kept: string, more = {}) => reportOf({ kept_digest: keptDigest(readKept('', kept)), ...more });
  await fleet.simulate({
    'off-same': reportWith('mqtt { max_qos = "1" }\nauth.password.u = a'),
    'off-secret': reportWith('mqtt.max_qos = 1, auth.password.u = b'),
    'off-trial': reportWith('mqtt.max_qos = 1, auth.password.u = a', { confirm_in_ms: 1 }),
    old: reportOf(),
  });
  const file = fleet.hub.write('wanted.toml', '[auth.password]\nu = "a"\n[mqtt]\nmax_qos = 1');
  const { code, text } = await fleet.run(`sites --expect ${file}`);
  expect([code, ...text.trim().split('\n').slice(1).sort()]).toEqual([
    1,
    '4 sites, 1 as expected',
    expect.stringMatching(/^off-secret +offline .* different$/),
    expect.stringMatching(/^off-trial +offline .* not confirmed$/),
    expect.stringMatching(/^old +ok .* unknown/),
  ]);
  expect((await fleet.run(`${ROLLOUT} --exact --set log.level=info`)).code).toBe(64);
});

test.skipIf(!hasOpenssl())('--exact leaves a renewed certificate while its key takes one (needs openssl)', async () => {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const { key, cert } = authority.issue({ name: 'a' });
  const listener = (name: string, certfile: string): string =>
    `listeners.ssl.${name} { bind = "127.0.0.1:0", keyfile = "${key}", certfile = ${JSON.stringify(certfile)} }\n`;
  const fleet = await Fleet.start();
  const site = await fleet.site('a', listener('own', cert));
  const pem = /-----BEGIN.*/s.exec(readFileSync(cert, 'utf8'))?.[0] ?? '';
  await fleet.run(`${ROLLOUT} ${fleet.hub.write('renew', listener('own', pem) + listener('added', pem))}`);
  const file = fleet.hub.write('wanted.conf', 'log.level = info');
  expect((await fleet.run(`${ROLLOUT} ${file} --exact`)).text).toContain('done: 1 changed');
  expect(keptBy(site).match(/own {|added|keyfile|BEGIN/g)).toEqual(['own {', 'BEGIN']);
  await expect.poll(async () => (await fleet.run(`sites --expect ${file}`)).code, PATIENT).toBe(0);
});
