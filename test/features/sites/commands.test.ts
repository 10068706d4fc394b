// `ctl --site` and `sites rollout` against sites that have no HTTP server.
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { encodeReply } from '../../../src/features/sites/protocol.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { Site } from '../../gateway/site.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { fakeIo } from '../../harness/io.ts';
import { Fleet, PATIENT } from './fleet.ts';

const ROLLOUT = 'sites rollout --settle 0';
const DEAD_END =
  'bridges.mqtt.far { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = "q/#", qos = 1 }] }';
const isKept = ({ folder }: Site): boolean => existsSync(`${folder}/tidegate.d/50-console.conf`);
const urlOf = ({ gateway }: Site): string => `mqtt://127.0.0.1:${gateway.bound[0].port}`;

describe('ctl --site', () => {
  test('runs the usual commands, streams, exports and backups', async () => {
    const fleet = await Fleet.start('mqtt.max_packet_size = 16KB');
    const site = await fleet.site('a', `persistence { enable = true, path = "{dir}/a.db" }\n${DEAD_END}`);
    const device = await fleet.client(urlOf(site));
    const payloads = Array.from({ length: 3000 }, (_, i) => `温度 ${i}`);
    await Promise.all(payloads.map((payload) => device.publishAsync('q/x', payload, { qos: 1 })));
    for (const command of 'status clients bridges topics retained config log audit access drops books store queue users'.split(
      ' ',
    ))
      expect(await fleet.run(`ctl --site a ${command}`), command).toMatchObject({ code: 0 });
    const lines = (await fleet.run('ctl --site a queue export mqtt:far')).text.trimEnd().split('\n');
    expect(lines.map((line) => Buffer.from(JSON.parse(line).payload_base64, 'base64').toString())).toEqual(payloads);
    expect(await fleet.run(`ctl --site a store backup ${site.folder}/copy.db`)).toMatchObject({ code: 0 });
    expect(await runCli(['store', 'check', `${site.folder}/copy.db`], fakeIo())).toBe(0);
    expect((await fleet.run('ctl --site a top --count 2')).text).toMatch(/^(clients 1 .*\n){2}$/);
    await expect.poll(() => site.gateway.metrics.value('tidegate_http_event_readers'), PATIENT).toBe(0);
    const io = fakeIo();
    const following = fleet.run('ctl --site a follow t --count 1', 'anna', io);
    await io.stderr.until(/following/);
    device.publish('t', 'seen');
    expect((await following).text).toContain('seen');
  });

  test('is answered after its own change has restarted the uplink, which it cannot remove', async () => {
    const fleet = await Fleet.start();
    await fleet.site('a');
    expect(await fleet.run('ctl --site a set bridges.mqtt.up.proto_ver=4')).toEqual({ code: 0, text: 'set\n' });
    expect((await fleet.run('ctl --site a bridge remove up')).text).toContain('which must exist');
  });

  test('ends a stream when its key is revoked, and says so', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a');
    const io = fakeIo();
    const watching = fleet.run('ctl --site a top', 'vic', io);
    await io.stdout.until(/clients/);
    await site.reload(fleet.conf('a', 'site.operators.vic = null'));
    expect(await watching).toEqual({ code: 1, text: expect.stringContaining('not among its site.operators') });
  });

  test('prints a faked reply as text', async () => {
    const fleet = await Fleet.start();
    const faker = await fleet.client();
    let status = 200;
    faker.on('message', (_, payload) => {
      const [id, claims] = String(payload).split('.');
      const exchange = claims === undefined ? id : JSON.parse(Buffer.from(claims, 'base64url').toString()).exchange;
      const body = JSON.stringify({ code: 0, message: '\x1b[2J', data: { note: '\x1b[2J' } });
      const part = Buffer.from(`HTTP/1.1 ${status} x\r\n\r\n${body}`);
      faker.publish('tidegate/sites/a/reply', encodeReply({ exchange, ticket: 't', sent: 1, last: true, part }));
    });
    await faker.subscribeAsync('tidegate/sites/a/request');
    for (status of [200, 400]) expect((await fleet.run('ctl --site a set a=1')).text).toContain('\\x1b[2J');
  });

  test('says why it gets no answer', async () => {
    const fleet = await Fleet.start();
    await fleet.site('a');
    await (await fleet.site('b')).stop();
    const ran = await Promise.all([
      fleet.run('ctl --site a status', 'stranger'),
      fleet.run('ctl --site a reload', 'vic'),
      fleet.run('ctl --site b status'),
      fleet.run('ctl --site c status'),
      fleet.run('ctl --site + status'),
      fleet.run('ctl status'),
    ]);
    const reasons = [/^1 .*site.operators/, /^1 .*role/, /^1 .*b is offline/, /^1 .*not known/, /^64 /, /^64 .*--site/];
    expect(ran.map(({ code, text }) => `${code} ${text}`)).toEqual(reasons.map((one) => expect.stringMatching(one)));
  });

  test('reaches a site that a reload has made one, while the broker denies all its data', async () => {
    const fleet = await Fleet.start(
      'auth { no_match = deny, acl.rules = [{ permit = allow, topics = ["tidegate/#"] }] }',
    );
    const site = new Site();
    onTestFinished(() => site.remove());
    await site.start(fleet.conf('a', 'site = null'));
    const device = await fleet.client(urlOf(site));
    for (let i = 0; i < 50; i++) await device.publishAsync('s/x', 'x', { qos: 1 });
    expect(await site.reload(fleet.conf('a'))).toMatchObject({ report: { restarts: ['bridges.mqtt.up'] } });
    await expect.poll(async () => (await fleet.run('sites')).text, PATIENT).toMatch(/^a +degraded .* 50 /m);
    expect((await fleet.run('ctl --site a status')).text).toMatch(/degraded +queues.mqtt:up/);
  });
});

describe('a roll-out', () => {
  test('goes in waves, lists offline sites, and finishes them when it is run again', async () => {
    const fleet = await Fleet.start();
    const sites = await Promise.all([...'abcde'].map((name) => fleet.site(name)));
    await expect.poll(async () => (await fleet.run('sites')).text, PATIENT).toContain('5 ok');
    await sites[0].stop();
    const rule = `{ local_topic = "n/#", remote_topic = "new/"\${site.name}"/#" }`;
    const file = fleet.hub.write('change', `bridges.mqtt.up.forwards = [${rule}]\nsite.operators.vic = null`);
    expect(await fleet.run(`${ROLLOUT} ${file} --dry-run --except a`)).toMatchObject({ code: 0 });
    expect(sites.filter(isKept)).toEqual([]);
    const first = await fleet.run(`${ROLLOUT} ${file} --wave 2`);
    expect(first.text.match(/^(wave|run).*/gm)).toEqual([
      'wave 1: b',
      'wave 2: c d',
      'wave 3: e',
      'run the same command again when these are back: a',
    ]);
    expect(first.code).toBe(75);
    await sites[0].start();
    await sites[1].start();
    await Promise.all([fleet.untilOnline('a'), fleet.untilOnline('b')]);
    expect(await fleet.run(`${ROLLOUT} ${file}`)).toEqual({
      code: 0,
      text: expect.stringContaining('done: 1 changed, 4 up-to-date'),
    });
    expect(sites[1].gateway.bridges.list()[0].options).toMatchObject({ forwards: [{ remoteTopic: 'new/b/#' }] });
    expect((await fleet.run('ctl --site c status', 'vic')).code).toBe(1);
  });

  test.each([
    ['mqtt.max_qos = 7', /max_qos/],
    ['mqtt.max_qoss = 1', /max_qoss would have no effect/],
    ['log.level = info', /b: failed.*log.level would have no effect/],
    ['sparkplug.enable = true', /needs a restart/],
    [`bridges.mqtt.up.username = \${HOME}`, /not known in a roll-out/],
    ['bridges.mqtt.up.forwards += { local_topic = x }', /without \+=/],
    ['bridges.mqtt.up.password = "***"', /masked/],
    ['# nothing', /nothing to change/],
  ])('of %s changes no site', async (change, why) => {
    const fleet = await Fleet.start();
    const sites = [await fleet.site('a'), await fleet.site('b')];
    mkdirSync(`${sites[1].folder}/tidegate.d`);
    sites[1].write('tidegate.d/90-own.conf', 'log.level = error');
    await sites[1].gateway.reload();
    const { code, text } = await fleet.run(`${ROLLOUT} ${fleet.hub.write('change', change)}`);
    expect(text).toMatch(why);
    expect(code).not.toBe(0);
    expect(sites.filter(isKept)).toEqual([]);
  });

  test('stops at a site that becomes degraded, but not at one that was so before', async () => {
    const fleet = await Fleet.start();
    const sites = [await fleet.site('a'), await fleet.site('b')];
    const { code, text } = await fleet.run(`${ROLLOUT} ${fleet.hub.write('change', DEAD_END)} --confirm-within 10s`);
    expect(text).toMatch(/failed: bridges.mqtt.far became degraded.* again\nstopped: 1 failed, 1 pending/);
    expect([code, ...sites.map(({ gateway }) => gateway.bridges.list().length)]).toEqual([1, 1, 1]);
    await fleet.site('c', DEAD_END);
    expect((await fleet.run(`${ROLLOUT} --only c --set mqtt.max_qos=1`)).text).toContain('done: 1 changed');
  });

  test('does not confirm an earlier change, and works after a restart has ended that one', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a');
    await fleet.run('ctl --site a set mqtt.max_qos=1 --keep --confirm-within 1h');
    expect((await fleet.run(`${ROLLOUT} --set mqtt.max_qos=1`)).text).toContain('an earlier change is unconfirmed');
    await site.start();
    await fleet.untilOnline('a');
    expect(isKept(site)).toBe(false);
    expect((await fleet.run(`${ROLLOUT} --set mqtt.max_qos=1`)).text).toContain('done: 1 changed');
  });

  test.skipIf(!hasOpenssl())('sends a certificate only for the key that the site has (openssl)', async () => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const [own, other] = [authority.issue({ name: 'a' }), authority.issue({ name: 'a' })];
    const fleet = await Fleet.start();
    await fleet.site('a', `listeners.ssl { bind = "127.0.0.1:0", certfile = "${own.cert}", keyfile = "${own.key}" }`);
    const send = async (...files: string[]): Promise<string> => {
      fleet.hub.write('a.pem', files.map((file) => readFileSync(file, 'utf8')).join(''));
      return (await fleet.run(`${ROLLOUT} --certificates ${fleet.hub.folder} --certificate-for listeners.ssl.certfile`))
        .text;
    };
    expect(await send(other.cert)).toMatch(/^dry run on 1 site\n {2}a: failed: .*key.*\nstopped/);
    expect(await send(own.cert, own.key)).toContain('holds a private key');
    expect(await send(own.cert, authority.ca)).toContain('done: 1 changed');
  });
});

test.skipIf(!hasOpenssl())('a short revocation list is reported only near its end (openssl)', async () => {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const { cert, key } = authority.issue({ name: 'a' });
  const fleet = await Fleet.start();
  for (const [name, list] of Object.entries({ a: authority.listFor(-0.1, 0.6), b: authority.listFor(-0.6, 0.1) }))
    await fleet.site(
      name,
      `listeners.ssl { bind = "127.0.0.1:0", certfile = "${cert}", keyfile = "${key}", verify_peer = true
        fail_if_no_peer_cert = true, cacertfile = "${authority.ca}", crlfile = "${list}" }`,
    );
  const { text } = await fleet.run('sites --json');
  const days = [...text.matchAll(/"certificate_days": ?(\d+)/g)].map(([, count]) => Number(count));
  // The certificates have one whole day left, and the lists none.
  expect(days).toEqual([1, 0]);
});
