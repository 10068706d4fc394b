// What the answer of a `deliver` hook does to a message, alone and among several plugins.
import { expect, test } from 'vitest';
import { nullLog } from '../../../src/core/base/log/log.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { Publication } from '../../../src/core/mqtt/message.ts';
import { type GatewayHooks, ProgramHooks } from '../../../src/features/plugins/hooks.ts';
import { together } from '../../../src/features/plugins/plugins.ts';
import { FakeClock } from '../../harness/clock.ts';

function delivered(...answers: unknown[]): unknown {
  const all = together(answers.map((answer) => ({ deliver: () => answer }) as GatewayHooks));
  const hooks = new ProgramHooks(all ?? {}, { clock: new FakeClock(), log: nullLog, metrics: new Metrics() });
  const who = { clientId: 'c', username: null };
  const alter = hooks.alterFor?.({ ...who, remoteAddress: '', listener: '', claims: null, internal: false });
  return alter?.(new Publication({ ...who, kind: 'client', bridge: null }), 0, false);
}

test.each([
  ['bytes', Buffer.from('hidden')],
  ['an empty list', []],
  ['an error', new Error('no')],
  ['a misspelt key', { paylod: 'hidden' }],
])('%s as the answer drops the message instead of sending the original', (_name, answer) => {
  expect([delivered(answer), delivered(answer, true)]).toEqual([false, false]);
});

test.each([{}, { payload: 'x', topic: 't' }, { properties: null }])('%j as the answer is delivered', (answer) => {
  for (const one of [delivered(answer), delivered(answer, true)]) expect(one).toHaveProperty('payload');
});
