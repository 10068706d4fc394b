// How often a dialer tries a peer that stays away.
import { expect, test } from 'vitest';
import { parseSpUrl } from '../../../src/core/base/net/sp-url.ts';
import { DialEndpoint, type EndpointContext } from '../../../src/core/sp/endpoint.ts';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import { FakeClock } from '../../harness/clock.ts';
import { SP_DEFAULTS } from '../../harness/sp-sockets.ts';

test.each([
  ['ipc:///run/a.ipc', true],
  ['tcp://127.0.0.1:1', true],
  ['tcp://localhost:1', true],
  ['tcp://[::1]:1', true],
  ['tcp://192.0.2.1:1', false],
])('%s is tried at least once a second: %s', async (url, often) => {
  const clock = new FakeClock();
  let dials = 0;
  const dial = (): Promise<never> => Promise.reject(new Error(`refusal ${++dials}`));
  const options = { ...SP_DEFAULTS, reconnectMaxMs: 30_000 };
  const context = { clock, options, row: PROTOCOLS.sub0, transports: { dial }, changed() {} };
  const endpoint = new DialEndpoint(url, parseSpUrl(url), context as unknown as EndpointContext);
  endpoint.start();
  for (let second = 0; second < 60; second++) await clock.advanceAsync(1000);
  await endpoint.stop();
  expect(dials >= 60).toBe(often);
  expect(dials).toBeGreaterThan(1);
});
