// Which refused logins count against a change on trial.
import { expect, test } from 'vitest';
import { loadConfig } from '../../src/config/load.ts';
import { connectDigests, mayCause } from '../../src/gateway/features/sites/refusals.ts';
import { NOT_AUTHORIZED, QOS_NOT_SUPPORTED, QUOTA_EXCEEDED } from '../../src/mqtt/reason.ts';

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
