// A shared message goes to a member whose connection ends before or after the PUBLISH is sent. Whatever becomes of that
// member, the group gets the message, and at QoS 2 exactly one member does [MQTT-4.8.2-5].
import { expect, test } from 'vitest';
import type { Content, Step } from './script.ts';
import { report, tryGateway } from './trial.ts';
import { a, b, loginA, SHARED, subscribe } from './words.ts';

const publishing = (messages: Content[]) => messages.map((content) => ({ do: 'publish', ...content }) as const);
const ENDS: Record<string, (messages: Content[]) => Step[]> = {
  'is closed by a failed write': (messages) => [{ do: 'send and fail', messages }],
  'leaves before the commit': (messages) => [a(...publishing(messages), { do: 'disconnect' })],
  'leaves after the commit': (messages) => [a(...publishing(messages)), { do: 'drop' }],
};
const FATES: Record<string, Step[]> = {
  returns: [loginA({})],
  'returns for small packets': [loginA({ small: true })],
  'returns for one small packet at a time': [loginA({ small: true, receiveMaximum: 1 })],
  'returns twice, then for small packets': [loginA({}), loginA({ small: true })],
  'starts clean': [loginA({ clean: true })],
  'takes one message and starts clean': [loginA({ receiveMaximum: 1 }), loginA({ clean: true })],
  expires: [{ do: 'wait', seconds: 120 }],
  'returns for small packets after a restart': [{ do: 'stop' }, loginA({ small: true })],
  'starts clean after a restart': [{ do: 'stop' }, loginA({ clean: true })],
};
const cases = Object.keys(ENDS).flatMap((end) => Object.keys(FATES).map((fate) => [end, fate]));

test.each(cases)('each shared QoS 2 message reaches one member if the first %s and %s', async (end, fate) => {
  const message: Content = { qos: 2, size: 'large' };
  const outcome = await tryGateway({
    clients: { a: { slow: true, expiry: 60 } },
    steps: [
      b(subscribe(SHARED)),
      b({ do: 'disconnect' }),
      a(subscribe(SHARED)),
      ...ENDS[end]([message, message]),
      ...FATES[fate],
    ],
  });
  expect(outcome.finding, report(outcome)).toBeNull();
  const deliveries = outcome.trace.flatMap((entry) =>
    entry.is === 'received' && entry.packet.cmd === 'publish' ? [[entry.link[0], String(entry.packet.payload)]] : [],
  );
  expect(new Set(deliveries.map(([, payload]) => payload)).size, report(outcome)).toBe(2);
  expect(new Set(deliveries.map(String)).size, report(outcome)).toBe(2);
});

const revocations = (['clean', 'stored', 'absent'] as const).flatMap((session) =>
  ([0, 1, 2] as const).flatMap((qos) => ['connected', 'absent'].map((heir) => ({ session, qos, heir }))),
);

test.each(revocations)(
  "a removed user's messages pass its $session session at QoS $qos, and go to the member that is $heir",
  async ({ session, qos, heir }) => {
    const outcome = await tryGateway({
      clients: {
        a: { user: 'alice', expiry: 0, slow: true },
        b: { user: 'alice', expiry: session === 'clean' ? 0 : 60 },
      },
      steps: [
        a(subscribe(SHARED), { do: 'publish', times: 4 }),
        b({ do: 'subscribe', filters: [{ filter: SHARED, qos }] }),
        b({ do: session === 'absent' ? 'disconnect' : 'ping' }),
        { do: 'send', client: 'c', actions: [subscribe(SHARED)] },
        { do: 'send', client: 'c', actions: [{ do: heir === 'absent' ? 'disconnect' : 'ping' }] },
        { do: 'reload', access: { removed: ['main alice'] } },
      ],
    });
    const receivers = outcome.trace
      .slice(outcome.trace.findIndex(({ is }) => is === 'reloaded'))
      .flatMap((entry) => (entry.is === 'received' && entry.packet.cmd === 'publish' ? entry.link[0] : []));
    expect(receivers, report(outcome)).toEqual(['c', 'c', 'c', 'c']);
    expect(outcome.finding, report(outcome)).toBeNull();
  },
);
