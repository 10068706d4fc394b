// Faults of the gateway that the model has shown, each as a small script. The model holds the expectations.
import { expect, test } from 'vitest';
import type { Action, Script } from './script.ts';
import { report, tryGateway } from './trial.ts';
import { a, b, loginA, loginB, publish, SHARED, subscribe } from './words.ts';

const qos0: Action = { do: 'publish', qos: 0 };
const large2 = { do: 'publish', qos: 2, size: 'large' } as const;
const sideDenies = { access: { rules: ['side - deny #'] } };

const SCRIPTS: Record<string, Script> = {
  'two copies that were sent just before a kill keep their order each time they are sent again': {
    clients: { a: { slow: true } },
    steps: [
      a({ do: 'subscribe', filters: [{}, { filter: '$share/h/b', qos: 2 }] }),
      { do: 'send and kill', client: 'b', action: { do: 'publish', topic: 'b', qos: 2 } },
      a(),
      { do: 'connect' },
    ],
  },
  'a will goes to a member of a shared subscription whose session stays': {
    settings: { limits: { queue_qos0: true } },
    clients: { a: { will: { qos: 0 }, slow: true }, c: { version: 3 } },
    steps: [
      { do: 'send', actions: [{ do: 'subscribe', filters: [{ filter: '$share/g/a/#' }] }] },
      { do: 'send', client: 'c', actions: [{ do: 'subscribe', filters: [{ filter: '$share/g/a/#' }] }] },
      { do: 'send and fail', client: 'c' },
      { do: 'send', actions: [{ do: 'disconnect', withWill: true, expiry: 0 }] },
    ],
  },
  'a session that continues on a listener with fewer rights gets only what it may read there': {
    settings: sideDenies,
    steps: [a(subscribe()), b(publish), loginA({ listener: 'side' }), b(publish)],
  },
  'a session that continues on a listener with more rights gets what was denied before': {
    settings: sideDenies,
    steps: [loginA({ listener: 'side' }), a(subscribe()), b(publish), loginA({}), b(publish)],
  },
  'no will follows a normal DISCONNECT when the client is back before the commit [MQTT-3.14.4-3]': {
    clients: { a: { will: {} } },
    steps: [b(subscribe()), { do: 'send and leave', actions: [{ do: 'disconnect', expiry: 30 }], back: true }],
  },
  'a will that DISCONNECT has withdrawn stays so after a kill': {
    clients: { a: { will: {} } },
    steps: [b(subscribe()), { do: 'send and kill', action: { do: 'disconnect' } }, { do: 'wait' }],
  },
  'a QoS 2 message that is retained just after a SUBSCRIBE arrives once': {
    steps: [a(subscribe(), { do: 'publish', qos: 2, retain: true })],
  },
  'a subscription that ends before its SUBACK gets no later retained message [MQTT-3.10.4-2]': {
    steps: [a(subscribe(), { do: 'unsubscribe' }, { do: 'publish', retain: true })],
  },
  'a denied QoS 2 message that 3.1.1 has acknowledged is not taken when it is repeated after a kill': {
    settings: sideDenies,
    clients: { a: { version: 4, listener: 'side' } },
    steps: [b(subscribe()), { do: 'send and kill', action: { do: 'publish', qos: 2 } }, { do: 'reload' }],
  },
  'QoS 0 does not overtake QoS 0 in the queue [MQTT-4.6.0-5]': {
    settings: { limits: { queue_qos0: true } },
    clients: { a: { receiveMaximum: 1, slow: true } },
    steps: [a(subscribe()), { do: 'drop' }, b(publish, publish, qos0), loginA({}), b(qos0, { ...qos0, retain: true })],
  },
  'a shared message that has expired goes to no other member [MQTT-3.3.2-5]': {
    steps: [
      a(subscribe(SHARED), { do: 'disconnect' }),
      b({ do: 'publish', expiry: 20 }, subscribe(SHARED)),
      { do: 'wait' },
      loginA({ clean: true }),
    ],
  },
  'a shared QoS 2 message that is too large to be sent again goes to no other member [MQTT-4.8.2-5]': {
    clients: { a: { slow: true } },
    steps: [
      a(subscribe(SHARED)),
      b({ do: 'publish', qos: 2, size: 'large' }, subscribe(SHARED)),
      loginA({ small: true }),
    ],
  },
  'a member that could not take a shared message is offered it again when the session that took it ends': {
    clients: { b: { slow: true } },
    steps: [
      loginA({ small: true }),
      a(subscribe(SHARED)),
      b(subscribe(SHARED), { do: 'publish', size: 'large' }),
      loginA({}),
      loginB({ clean: true }),
    ],
  },
  'a shared QoS 2 message that is too large for a member that leaves reaches another after a restart': {
    clients: { a: { small: true } },
    steps: [
      b(subscribe(SHARED)),
      b({ do: 'disconnect' }),
      a(subscribe(SHARED)),
      a(large2, { do: 'disconnect' }),
      { do: 'stop' },
    ],
  },
  'a shared QoS 2 message that is too large for a member reaches another after a kill at its PUBREC': {
    clients: { a: { small: true } },
    steps: [
      b(subscribe(SHARED)),
      b({ do: 'disconnect' }),
      a(subscribe(SHARED)),
      { do: 'send and kill', action: large2 },
    ],
  },
  'a member that could not take a shared message gets it when it has returned without a limit': {
    steps: [
      b(subscribe(SHARED)),
      b({ do: 'disconnect' }),
      loginA({ small: true }),
      a(subscribe(SHARED)),
      a({ do: 'publish', size: 'large' }),
      loginA({}),
      loginB({ small: true }),
    ],
  },
  'a full store costs a connected client no QoS 0 message, even if its window is full': {
    clients: { a: { receiveMaximum: 1, slow: true } },
    steps: [
      a(subscribe()),
      b(publish, publish),
      { do: 'disk', full: true },
      b(qos0, { do: 'publish', qos: 0, properties: true }),
    ],
  },
  'a full store may drop a QoS 0 message behind a long queue, but none of the queue': {
    settings: { limits: { queue_qos0: true } },
    steps: [
      a(subscribe()),
      a({ do: 'disconnect' }),
      b(...Array(60).fill({ do: 'publish', size: 'large' })),
      { do: 'disk', full: true },
      b(qos0),
      loginA({}),
    ],
  },
  'QoS 0 messages of one write that an absent client misses are not all counted under one topic': {
    steps: [
      a(subscribe('#')),
      a({ do: 'disconnect' }),
      b({ do: 'publish', qos: 0, topic: 'a/c' }, { do: 'publish', qos: 0, topic: 'a/b' }),
      b({ do: 'publish', qos: 0, topic: 'a/c' }, { do: 'publish', qos: 0, topic: 'a/b' }),
    ],
  },
  'the packet identifier of a message that was too large may be used again after a kill': {
    clients: { b: { slow: true } },
    steps: [
      { do: 'send and leave', actions: [{ do: 'publish', retain: true, size: 'large' }] },
      b(subscribe()),
      loginB({ small: true }),
      { do: 'send and kill', action: subscribe() },
      { do: 'send and leave', client: 'b', actions: [publish] },
    ],
  },
};

test.each(Object.entries(SCRIPTS))('%s', async (_, script) => {
  const outcome = await tryGateway(script);
  expect(outcome.finding, report(outcome)).toBeNull();
});
