// Changes that must be confirmed: the previous configuration returns, and a restart does not undo that.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../src/tools/cli/cli.ts';
import { FakeClock } from '../harness/clock.ts';
import { fakeIo } from '../harness/io.ts';
import { Site } from './site.ts';

const conf = (uplink: string): string => `persistence.enable = false, listeners.tcp.bind = "127.0.0.1:0"
  http_server.port = 0
  bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", enable = false, clientid = ${uplink}, password = "s3cret", username = u }`;

/** A store needs `realTime`. */
async function given(text = conf('good'), realTime = false) {
  const clock = new FakeClock();
  const site = new Site(realTime ? undefined : clock);
  onTestFinished(() => site.remove());
  await site.start(text);
  const uplink = (): string => site.gateway.bridges.list()[0].clientId;
  const degraded = (): string[] => site.gateway.faults().map(({ part }) => part);
  const ctl = async (...words: string[]): Promise<string> => {
    const io = fakeIo();
    const url = `http://${site.logged.findLast(({ id }) => id === 'GW-READY')?.fields?.http}`;
    return `${await runCli(['ctl', '--url', url, ...words], io)} ${io.stdout.text()}${io.stderr.text()}`;
  };
  const expire = async (): Promise<void> => {
    clock.advance(120_000);
    await expect.poll(async () => (await site.call('GET', '/nodes')).data[0].confirm_in_ms).toBe(null);
  };
  return { site, clock, uplink, degraded, ctl, expire };
}

test('a change that is confirmed in time stays, also over a restart', async () => {
  const { site, clock, uplink, ctl, expire, degraded } = await given();
  site.write('site.conf', conf('better'));
  expect(await ctl('reload', '--confirm-within', '2m')).toMatch(/^0 .*returns in 2m/s);
  clock.advance(60_000);
  expect(await ctl('status')).toMatch(/returns in 1m/);
  expect(await ctl('confirm')).toBe('0 confirmed\n');
  await expire();
  await site.start();
  expect([uplink(), degraded()]).toEqual(['better', []]);
  expect(await ctl('confirm')).toMatch(/^1 .*no change is waiting/);
});

test('without a confirmation the previous configuration returns, and stays through SIGHUP and restarts', async () => {
  const { site, uplink, ctl, expire, degraded } = await given();
  expect(await site.reload(conf('wrong'), { confirmWithin: '2m' })).toMatchObject({ report: { warnings: [] } });
  expect(uplink()).toBe('wrong');
  await expire();
  for (const event of [async () => {}, () => site.gateway.reload(), () => site.start(), () => site.start()]) {
    await event();
    expect([uplink(), degraded()]).toEqual(['good', ['configuration']]);
  }
  expect(site.gateway.bridges.list()[0].options).toMatchObject({ password: 's3cret' });
  expect(await ctl('set', 'mqtt.max_qos=1')).toMatch(/^1 .*not confirmed/);
  expect(await ctl('reload')).toMatch(/^0 /);
  await site.start();
  expect([uplink(), degraded()]).toEqual(['wrong', []]);
});

test('a restart on probation returns to the previous configuration, until the files are corrected', async () => {
  const { site, uplink, degraded } = await given();
  await site.reload(conf('wrong'), { confirmWithin: '2m' });
  await site.start();
  expect(uplink()).toBe('good');
  await site.reload(conf('corrected'));
  expect([uplink(), degraded()]).toEqual(['corrected', []]);
  expect(existsSync(path.join(site.folder, 'tidegate.d/.previous.json'))).toBe(false);
});

test('a revert also takes back what was kept in the meantime', async () => {
  const { site, ctl, degraded } = await given();
  await ctl('set', '--keep', 'mqtt.max_mqueue_len=7');
  const kept = (): string => readFileSync(path.join(site.folder, 'tidegate.d/50-console.conf'), 'utf8');
  const before = kept();
  expect(await ctl('set', '--keep', '--confirm-within', '2m', 'mqtt.max_qos=0')).toMatch(/returns in 2m/);
  await site.call('DELETE', '/mqtt/bridges/up?keep=true');
  await site.call('POST', '/nng/bridges?keep=true', { type: 'pub', name: 'p', pub_url: 'inproc://p' });
  expect(await ctl('revert')).toBe('0 reverted\n');
  const { data } = await site.call('GET', '/config');
  expect([data.mqtt.max_qos, data.mqtt.max_mqueue_len, site.gateway.bridges.list().length]).toEqual([2, 7, 1]);
  expect([kept(), degraded()]).toEqual([before, []]);
});

test('a change that is refused begins no probation', async () => {
  const { site, ctl } = await given();
  expect(await ctl('reload', '--confirm-within', 'soon')).toMatch(/^1 .*a duration/);
  expect(await site.reload('mqtt.max_qos = 9', { confirmWithin: '2m' })).toMatchObject({ ok: false });
  expect(await ctl('status')).not.toMatch(/unconfirmed/);
});

const QUEUING = `persistence.path = "{dir}/site.db", listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
  bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", enable = true, forwards = [{ local_topic = "t", qos = 1 }] }
  bridges.nng.push.up2 { enable = true, push_url = "inproc://p", spool = 1MB, forwards = [{ local_topic = "t", qos = 1 }] }`;

describe.each([
  ['an MQTT', 'up', 'mqtt:up'],
  ['an NNG', 'up2', 'nng:push:up2'],
])('%s bridge that is deleted', (_kind, name, queue) => {
  async function deleted(...options: string[]) {
    const all = await given(QUEUING, true);
    const wire = all.site.wire();
    await wire.connect('sender');
    for (const payload of ['1', '2', '3']) expect(await wire.publish('t', payload)).toBe('puback 0');
    await wire.end();
    const said = await all.ctl('bridge', 'remove', name, ...options);
    const state = () => ({
      exists: all.site.gateway.bridges.list().some((bridge) => bridge.name === name),
      queued: all.site.gateway.broker.queues.find(queue)?.length,
    });
    return { ...all, said, state };
  }

  test('in a dry run stays as it is', async () => {
    const { said, state } = await deleted('--dry-run', '--keep');
    expect(said).toMatch(/^0 not removed, this was a dry run\nwould restart: bridges\./);
    expect(state()).toEqual({ exists: true, queued: 3 });
  });

  test('on probation returns with its queue', async () => {
    const { said, state, ctl } = await deleted('--confirm-within', '1h');
    expect(said).toMatch(/^0 removed\n.*returns in /);
    expect(state()).toEqual({ exists: false, queued: 3 });
    await ctl('revert');
    expect(state()).toEqual({ exists: true, queued: 3 });
  });

  test('on probation has its queue after a restart', async () => {
    const { site, state } = await deleted('--confirm-within', '1h');
    await site.start();
    expect(state()).toEqual({ exists: true, queued: 3 });
  });

  test('keeps its queue when that is confirmed', async () => {
    const { state, ctl } = await deleted('--confirm-within', '1h');
    await ctl('confirm');
    expect(state()).toEqual({ exists: false, queued: 3 });
  });
});

test('an uplink that is replaced over REST returns unless that is confirmed, kept or not', async () => {
  const { site, uplink, expire, degraded } = await given();
  const wrong = { server: 'mqtt-tcp://127.0.0.1:1', clientid: 'wrong', username: 'u', password: '***' };
  for (const [keep, end] of [
    [false, expire],
    [true, expire],
    [true, () => site.start()],
  ] as const) {
    const { data } = await site.call('PUT', `/mqtt/bridges/up?confirm_within=2m&keep=${keep}`, wrong);
    expect([uplink(), data.confirm_in_ms, data.warnings, degraded()]).toEqual(['wrong', 120_000, [], []]);
    await end();
    expect(uplink()).toBe('good');
  }
});

test('a rule can be tried in the same ways', async () => {
  const { site, ctl } = await given();
  const file = site.write('rule.json', '{"from": "a", "to": "b"}');
  const rules = (): string[] => site.gateway.rules.list().map(({ name }) => name);
  expect(await ctl('rule', 'put', 'r', file, '--dry-run')).toMatch(/^0 .*dry run/);
  expect(rules()).toEqual([]);
  expect(await ctl('rule', 'put', 'r', file, '--confirm-within', '2m')).toMatch(/^0 .*returns in 2m/s);
  expect(rules()).toEqual(['r']);
  await ctl('revert');
  expect(rules()).toEqual([]);
  expect(await ctl('rule', 'remove', 'r', '--confirm-within', '2m')).toMatch(/^1 /);
  expect(await ctl('status')).not.toMatch(/unconfirmed/);
});
