// Which refused logins count against a change on trial.
import { appendFileSync } from 'node:fs';
import { connectAsync, type IClientOptions } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { NOT_AUTHORIZED, QOS_NOT_SUPPORTED, QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { SiteHealth } from '../../../src/features/sites/part/health.ts';
import { connectDigests, mayCause } from '../../../src/features/sites/part/refusals.ts';
import { AccessPart } from '../../../src/gateway/access.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { FakeClock } from '../../harness/clock.ts';
import { testGateway } from '../../harness/gateway.ts';

const configOf = (more: string) =>
  loadConfig({ text: { text: `listeners.tcp {}, auth.password.a = p\n${more}`, dialect: 'hocon' } }).config;
const before = connectDigests(configOf(''), configOf(''));

test.each([
  ['log.level = debug', false, false],
  ['auth.password.b = p', false, false],
  ['auth.acl_file = acl', false, false],
  ['mqtt.max_qos = 1', false, true],
  ['listeners.tcp.max_qos = 1', false, true],
  ['listeners.tcp.use_username_as_clientid = true', true, true],
  ['mqtt.clientid_prefix = a', true, true],
  ['auth.jwt.keyfile = key', true, true],
  ['plugins = [a.mjs]', true, true],
])('after "%s", wrong credentials count: %s; a refused will counts: %s', (change, credentials, will) => {
  const now = connectDigests(configOf(change), configOf(change));
  const counts = [NOT_AUTHORIZED, QOS_NOT_SUPPORTED, QUOTA_EXCEEDED].map((code) => mayCause(code, before, now));
  expect(counts).toEqual([credentials, will, true]);
});

test('a plugin that waits for a restart is not part of the baseline', () => {
  expect(connectDigests(configOf('plugins = [a.mjs]'), configOf(''))).toEqual(before);
});

test('every refusal counts in a trial that an older release has begun', () => {
  expect(mayCause(NOT_AUTHORIZED, undefined, before)).toBe(true);
});

test.each([
  ['auth', false],
  ['auth', true],
  ['listeners.tcp', false],
])('closing %s to a sleeping anonymous device counts, and a stranger does not; restart: %s', async (key, restarts) => {
  const { gateway, port, folder, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    auth { allow_anonymous = true, password.u = right, jwt.secret = ${'s'.repeat(32)} }`);
  onTestFinished(stop);
  const access = gateway.parts.find((part) => part instanceof AccessPart) as AccessPart;
  const config = () => loadConfig({ file: `${folder}/test.conf` }).config;
  const startHealth = (): SiteHealth => {
    const health = new SiteHealth({
      clock: new FakeClock(Date.now()),
      metrics: gateway.metrics,
      broker: () => gateway.broker,
      access: () => access.control,
      config,
      started: config,
      bridges: () => [],
      proxies: () => null,
      uplink: () => null,
    });
    health.start();
    return health;
  };
  const visit = async (login: IClientOptions) =>
    (await connectAsync(`mqtt://127.0.0.1:${port}`, { ...login, reconnectPeriod: 0 }, false)).endAsync();
  const health = startHealth();
  await visit({});
  await visit({ username: 'u', password: 'right' });
  let watch = health.watch();
  appendFileSync(`${folder}/test.conf`, `\n${key}.allow_anonymous = false`);
  expect(await gateway.reload()).toMatchObject({ ok: true });
  watch.changed(false);
  if (restarts) watch = startHealth().watch(watch.baseline);
  await expect(visit({ username: 'u', password: 'wrong' })).rejects.toThrow();
  expect(watch.workProblem()).toBeNull();
  await expect(visit({})).rejects.toThrow();
  expect(watch.workProblem()).toMatchObject({ isCertain: true });
});
