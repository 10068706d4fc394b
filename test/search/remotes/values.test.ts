// Retained values at remotes of several makes: a fetched job runs once, and both sides and all subscribers end on the
// same value.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { isFetchedAgain, type Publication } from '../../../src/core/mqtt/message.ts';
import { OffTime } from '../../../src/features/uplinks/outgoing/off-time.ts';
import { rounds } from '../../harness/rounds.ts';
import type { Box } from './box.ts';
import { judgeConflicts } from './conflicts.ts';
import { type Make, MOSQUITTO, NATS, RABBITMQ, type Sent } from './remote.ts';
import { BOTH, DOWN, FIRST, outage, payloads, plain, seedPauses, seeds, started, value } from './stories.ts';

beforeEach(() => seedPauses(FIRST));
afterEach(() => vi.restoreAllMocks());

test.each(seeds(rounds(10, 200)))('after an outage, all end on the same values: story %i', async (seed) => {
  seedPauses(seed);
  expect(await judgeConflicts(seed)).toBeNull();
});

describe('a retained job', () => {
  const WORK = 'bridges.nng.req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = "down/#" }]';
  const bridge = (keys: string, rule: string): string =>
    `clientid = box, subscription = [{ remote_topic = "down/#", qos = 1, ${rule} }]\n${keys}`;
  const withWork = (keys: string, rule: string): string => `${bridge(keys, rule)} }\n${WORK}`;
  const jobs = (box: Box): number => box.gateway.broker.queues?.find('nng:req:w')?.depth ?? 0;
  const reconnect = (box: Box, endsSession = false): Promise<void> => outage(box, () => {}, endsSession, 4000);
  const send = async (box: Box, ...messages: Sent[]): Promise<void> => {
    for (const message of messages) box.remote.publish(message);
    await box.run(1000);
  };

  const CASES: [string, Make, string, string][] = [
    ['NATS', NATS, '', 'retain = false'],
    ['NATS', NATS, '', ''],
    ['mosquitto', MOSQUITTO, '', 'retain = false'],
    ['mosquitto', MOSQUITTO, 'proto_ver = 4', 'retain = false'],
    ['mosquitto', MOSQUITTO, 'proto_ver = 4, clean_start = false', 'stored = true'],
  ];
  describe.each(CASES.map(([name, make, keys, rule]) => ({ name, make, keys, rule })))(
    'at $name, with $keys and the rule $rule',
    ({ make, keys, rule }) => {
      test.each([true, false])('runs once through reconnects in a kept session (store: %s)', (stores) =>
        started(
          make,
          withWork(keys, rule),
          async (box) => {
            await send(box, value('install'));
            for (let round = 0; round < 2; round++) await reconnect(box);
            if (stores) await box.restart();
            await box.run(2000);
            expect([jobs(box), box.got.length]).toEqual([1, stores ? 4 : 3]);
          },
          stores,
        ),
      );

      test('runs once although plain commands come between', () =>
        started(make, withWork(keys, rule), async (box) => {
          await outage(box, () => box.remote.publish(value('install')), true, 4000);
          for (let round = 0; round < 2; round++) {
            await send(box, plain('report'), plain('blink'));
            await reconnect(box);
          }
          expect([jobs(box), payloads(box.got).at(-1)]).toEqual([5, 'install']);
        }));

      test.each([
        ['in the session', 1, false],
        ['at QoS 0', 0, false],
        ['after the session', 1, true],
      ] as const)('A, B and A all run, if the second A comes %s', (_name, qos, endsSession) =>
        started(make, withWork(keys, rule), async (box) => {
          await outage(box, () => box.remote.publish(value('A')), true, 4000);
          await send(box, value('B'));
          await outage(box, () => box.remote.publish({ ...value('A'), qos }), endsSession, 4000);
          expect(jobs(box)).toBe(3);
        }),
      );
    },
  );

  test.each([
    ['a clean session', 'clean_start = true', 1, false],
    ['a session that has ended', '', 1, true],
    ['QoS 0', '', 0, false],
  ] as const)('runs when the centre sets it again during an outage, with %s', (_name, keys, qos, endsSession) =>
    started(MOSQUITTO, withWork(keys, 'retain = false'), async (box) => {
      await send(box, value('open'));
      await outage(box, () => box.remote.publish({ ...value('open'), qos }), endsSession, 4000);
      expect(jobs(box)).toBe(2);
    }),
  );

  test('is new to the subscribers of another local topic', () =>
    started(MOSQUITTO, withWork('', 'retain = false, local_topic = "down/old"'), async (box) => {
      await send(box, value('install'));
      await box.restart(withWork('', 'retain = false, local_topic = "down/new"'));
      await box.run(2000);
      expect(jobs(box)).toBe(2);
    }));

  test.each([
    ['the centre', (box: Box) => box.remote.publish(value(''))],
    ['a device', (box: Box) => box.publish(value(''))],
  ])('that %s has cleared runs again when it is set again', (_name, clear) =>
    started(NATS, withWork('forwards = [{ local_topic = "down/#" }]', 'retain = false'), async (box) => {
      await send(box, value('install'));
      clear(box);
      await box.run(1000);
      const before = jobs(box);
      await outage(box, () => box.remote.publish(value('install')), true, 4000);
      expect(jobs(box)).toBe(before + 1);
    }),
  );

  test('of each remote topic runs once, if they share a local topic', () =>
    started(NATS, withWork('', 'retain = false, local_topic = "down/all"'), async (box) => {
      await send(box, value('install', 'down/a'));
      await outage(box, () => box.remote.publish(value('install', 'down/b')), false, 4000);
      await reconnect(box);
      expect(jobs(box)).toBe(2);
    }));

  test('that no subscriber has had runs once a rule takes it', () =>
    started(NATS, bridge('', 'retain = false'), async (box) => {
      box.unsubscribe();
      await outage(box, () => box.remote.publish(value('install')), true, 4000);
      await box.restart(withWork('', 'retain = false'));
      await box.run(2000);
      expect(jobs(box)).toBe(1);
    }));

  test('that was fetched again is no repeat for a new subscriber', () =>
    started(MOSQUITTO, bridge('', ''), async (box) => {
      await send(box, value('install'));
      await reconnect(box);
      const repeats: boolean[] = [];
      const late = box.gateway.broker.attach({
        clientId: 'l',
        username: null,
        kind: 'api',
        bridge: null,
        trusted: true,
      });
      const receive = (one: Publication): void => void repeats.push(isFetchedAgain(one));
      late.subscribe({ topicFilter: 'down/#', qos: 1, retainHandling: 0, receiver: { receive } });
      await reconnect(box);
      expect(repeats).toEqual([false, true]);
    }));

  test('leaves no note if nothing stores its stream', () =>
    started(NATS, bridge('', 'retain = false'), async (box) => {
      await send(box, ...['1', '2', '3'].map((payload) => plain(payload)));
      expect([box.got.length, box.gateway.broker.tables.all.has('seen-values:mqtt:up')]).toEqual([3, false]);
    }));
});

test("a command of a rule with retain = false leaves another rule's value on its local topic", () => {
  const rules = [
    '{ remote_topic = "down/pump", qos = 1, retain = true }',
    '{ remote_topic = "do/pump", local_topic = "down/pump", qos = 1, retain = false }',
  ];
  return started(NATS, `subscription = [${rules.join()}]`, async (box) => {
    for (const message of [value('20'), plain('flush', 'do/pump')]) box.remote.publish(message);
    await box.run(1000);
    expect([payloads(box.got), box.values.box]).toEqual([['20', 'flush'], ['down/pump 20']]);
  });
});

describe('at a remote that echoes', () => {
  test.each([
    ['before both', 0],
    ['between them', 1],
  ])('the box sets 30 and 31, the centre 25 %s, and all end on 31', (_name, place) =>
    started(NATS, BOTH, async (box) => {
      for (const [index, payload] of ['30', '31'].entries()) {
        if (index === place) box.remote.publish(value('25'));
        box.publish(value(payload));
        // The remote has it at once, and its echo takes a round trip.
        await box.run(25);
      }
      await box.run(1000);
      expect([box.values, payloads(box.got)]).toEqual([
        { box: ['down/pump 31'], centre: ['down/pump 31'] },
        ['25', '31'],
      ]);
    }),
  );

  test('a value that the box sets before the echo has come stays', () =>
    started(NATS, BOTH.replace('qos = 1', 'qos = 1, retain = true'), async (box) => {
      box.remote.publish(value('25'));
      await box.run(50);
      box.publish(value('30'));
      await box.run(75);
      box.publish(value('31'));
      await box.run(1000);
      expect([box.values.box, payloads(box.got)]).toEqual([['down/pump 31'], ['25']]);
    }));

  test('answers of QoS 0 to 100 retained requests stay, although they overtake the echoes', () =>
    started({ ...NATS, sendWindow: 20 }, BOTH, async (box) => {
      const topics = Array.from({ length: 100 }, (_, n) => `down/${n}`);
      for (const topic of topics) box.publish(value('request', topic));
      for (let answered = 0; answered < topics.length; await box.run(25))
        for (const { topic } of box.remote.got.slice(answered)) {
          box.remote.publish({ ...value('answer', topic), qos: 0 });
          answered++;
        }
      await box.run(2000);
      const right = topics.map((topic) => `${topic} answer`).sort();
      expect([box.values, box.lastOn(topics)]).toEqual([{ box: right, centre: right }, right]);
    }));
});

test.each([
  ['goes both ways', BOTH, []],
  ['only comes down', `clientid = box, ${DOWN}`, ['down/pump 30']],
])(
  'after a restart, the centre clears a topic that %s, and the box keeps only a value that it never sent',
  (_name, keys, right) =>
    started(NATS, keys, async (box) => {
      box.publish(value('30'));
      await box.run(1000);
      await box.stop();
      box.remote.publish(value(''));
      await box.start();
      await box.run(5000);
      expect(box.values).toEqual({ box: right, centre: [] });
    }),
);

test('with preset = rabbitmq, a remote that sends no value gets none back', () =>
  started(RABBITMQ, `preset = rabbitmq, ${BOTH.replace('qos = 1', 'qos = 1, retain = true')}`, async (box) => {
    box.remote.publish(value('1400'));
    await box.run(500);
    await outage(box, () => box.remote.retained.clear(), true);
    expect([box.values.box, box.remote.got]).toEqual([['down/pump 1400'], []]);
  }));

describe('a bridge that was switched off', () => {
  const OFF = `${BOTH}, enable = false`;
  const killed = (box: Box): Promise<void> => {
    box.cutPower();
    return box.restart(OFF);
  };
  const rebooted = async (box: Box): Promise<void> => {
    await box.restart(OFF);
    await box.restart(BOTH);
  };
  const on = (box: Box): Promise<void> => box.reload(BOTH);
  const off = (box: Box): Promise<void> => box.reload(OFF);

  test.each([
    ['by a reload', off, on],
    ['after a power cut', killed, on],
    ['through reboots', killed, rebooted],
  ])("%s sends the box's changes, and takes the centre's", (_name, switchOff, switchOn) =>
    started(MOSQUITTO, BOTH, async (box) => {
      for (const name of ['box', 'both', 'centre']) box.publish(value('old', `down/${name}`));
      await box.run(5000);
      await switchOff(box);
      await box.run(1000);
      box.remote.sessions.clear();
      for (const name of ['box', 'both']) box.publish(value('30', `down/${name}`));
      for (const name of ['both', 'centre']) box.remote.publish(value('25', `down/${name}`));
      await box.run(1000);
      await switchOn(box);
      await box.run(5000);
      const right = ['down/both 30', 'down/box 30', 'down/centre 25'];
      expect(box.values).toEqual({ box: right, centre: right });
    }),
  );

  test("does not take the centre's values for the box's own", () =>
    started(MOSQUITTO, BOTH, async (box) => {
      const { broker } = box.gateway;
      const offTime = new OffTime(broker, 'mqtt:other');
      offTime.end(['down/#']);
      offTime.begin();
      const source = { clientId: 'other', username: null, kind: 'bridge', bridge: 'mqtt:other' } as const;
      broker.attach({ ...source, trusted: true }).publish('down/centre', Buffer.of(1), 0, 1, 1, true, null);
      box.publish(value('30', 'down/box'));
      expect(offTime.end(['down/#']).map(({ topic }) => topic)).toEqual(['down/box']);
    }));

  test('notes nothing unless a rule with stored sends to a tree that it reads', () =>
    started(MOSQUITTO, BOTH, async (box) => {
      await box.reload(`clientid = box, ${DOWN}`);
      await box.reload(`clientid = box, ${DOWN}, enable = false`);
      expect(box.gateway.broker.tables.all.get('remote:mqtt:up')?.get('off since')).toBeUndefined();
    }));
});
