// What an MQTT bridge delivers, at remotes of several makes: drawn stories, and cases whose figures matter.
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { rounds } from '../../harness/rounds.ts';
import type { Box } from './box.ts';
import { judgeLoad } from './load.ts';
import { judgePicky } from './picky.ts';
import { ACTIVEMQ, MOSQUITTO, ModelRemote, NANOMQ_OLD, NATS, RABBITMQ, type Sent } from './remote.ts';
import { BOTH, DOWN, FIRST, outage, payloads, plain, seedPauses, seeds, started, UP, value } from './stories.ts';

beforeEach(() => seedPauses(FIRST));
afterEach(() => vi.restoreAllMocks());

async function stream(box: Box, seconds: number, more: Partial<Sent> = {}): Promise<void> {
  for (let tenth = 0; tenth < seconds * 10; tenth++) {
    for (let n = 0; n < 40; n++) box.publish({ topic: 'up/reading', payload: 'x', qos: 1, ...more });
    await box.run(100);
  }
}

const versions = ({ remote }: Box): unknown[] => remote.logins.map(({ protocolVersion }) => protocolVersion);
const faults = ({ gateway }: Box): string => JSON.stringify(gateway.faults());

describe('load changes only the speed', () => {
  test.each(seeds(rounds(6, 40)))('story %i', async (seed) => {
    seedPauses(seed);
    expect(await judgeLoad(seed)).toBeNull();
  });

  test('messages that are first denied in a backlog become dead letters', () =>
    started(MOSQUITTO, UP, async (box) => {
      await stream(box, 6);
      for (let n = 0; n < 10; n++) box.publish({ topic: 'up/denied', payload: String(n), qos: 1 });
      await stream(box, 1);
      await box.until(() => box.isIdle, 60_000);
      const dead = box.gateway.broker.queues?.find('mqtt:up')?.deadLetters?.length;
      expect([versions(box), box.remote.got.length, dead]).toEqual([[5], 2800, 10]);
    }));

  test('once a denial has made a dead letter, further messages of its topic cross the line once', () =>
    started(MOSQUITTO, UP, async (box) => {
      for (let n = 0; n < 100; n++) {
        for (const topic of ['up/denied', 'up/good']) {
          box.publish({ topic, payload: 'x', qos: 1 });
          await box.run(250);
        }
      }
      await box.run(5000);
      const dead = box.gateway.broker.queues?.find('mqtt:up')?.deadLetters?.length;
      // The first needs three attempts, since nothing has passed before its second.
      expect([box.remote.got.length, dead, box.remote.counts.publish]).toEqual([100, 100, 202]);
    }));

  test.each([
    { topic: 'down/a', payload: 'x', qos: 0 },
    { topic: 'down/a', payload: 'x', qos: 1, unit: 'K' },
  ] as const)('with proto_ver = 4, 400 readings a second pass after the command %j', (command) =>
    started(MOSQUITTO, `proto_ver = 4, ${UP}, ${DOWN}`, async (box) => {
      box.remote.publish(command);
      await stream(box, 6);
      expect(box.status.remote?.queued).toBeLessThan(100);
      expect([faults(box), box.status.remote?.window]).toEqual(['[]', null]);
    }),
  );

  test('over MQTT 5, messages go at the rate that the bridge states, and the gateway names both keys meanwhile', () =>
    started(MOSQUITTO, UP, async (box) => {
      await stream(box, 6, { unit: 'K' });
      // The steps of the clock can add a quarter to the round trip.
      for (const perSecond of [box.status.remote?.window?.messagesPerSecond ?? 0, box.remote.got.length / 6])
        expect(perSecond).toSatisfy((rate: number) => rate >= 160 && rate <= 200);
      const bothKeys = expect.stringMatching(/max_inflight_messages.*proto_ver = 4/);
      expect([box.status.state, faults(box)]).toEqual(['connected', bothKeys]);
      await box.until(() => box.isIdle, 30_000);
      expect([faults(box), box.remote.got.filter(({ unit }) => unit === 'K').length]).toEqual(['[]', 2400]);
    }));

  test('QoS 2 stays within the announced window in a backlog', () =>
    started(MOSQUITTO, UP, async (box) => {
      await stream(box, 3);
      await stream(box, 1, { qos: 2 });
      await box.until(() => box.isIdle, 30_000);
      expect([box.remote.got.length, box.remote.breaches]).toEqual([1600, []]);
    }));

  test('in one tree both ways, a backlog brings back none of the older values', () =>
    started(MOSQUITTO, BOTH, async (box) => {
      for (let n = 0; n < 2000; n++) box.publish({ topic: `down/${n % 2}`, payload: String(n), qos: 1, retain: true });
      await box.until(() => box.isIdle, 30_000);
      expect([versions(box), box.got, box.values.box]).toEqual([[5], [], ['down/0 1998', 'down/1 1999']]);
    }));

  test('the notes that 3.0.0 has stored about denied topics and properties are ignored', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      const { tables } = box.gateway.broker;
      tables.put('denied:mqtt:up', 'up/a', '1');
      tables.put('remote:mqtt:up', 'receives what needs 5', '1');
      await box.restart();
      box.publish({ topic: 'up/a', payload: 'x', qos: 1 });
      await box.run(1000);
      expect([versions(box), payloads(box.remote.got), faults(box)]).toEqual([[5, 5], ['x'], '[]']);
    }));
});

describe('a default never costs the connection', () => {
  test.each(seeds(rounds(8, 200)))('story %i', async (seed) => expect(await judgePicky(seed)).toBeNull());

  test('a break of the line costs one login, with the id of the bridge', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      box.remote.logins.length = 0;
      box.remote.cut();
      await box.run(5000);
      expect(box.remote.logins.map(({ clientId }) => clientId)).toEqual(['box']);
    }));

  test('a restart begins with the form that has worked', () =>
    started({ ...RABBITMQ, keptSession: 0x87 }, `${UP}, ${DOWN}`, async (box) => {
      expect(box.log.filter(({ id }) => id === 'MQB-FALLBACK')).toMatchObject([
        { fields: { proto_ver: 4, clean_start: true, advice: expect.stringContaining('retain = false') } },
      ]);
      box.remote.logins.length = 0;
      await box.restart();
      await box.run(1000);
      expect([versions(box), box.status.state]).toEqual([[4], 'connected']);
    }));

  test.each([false, true])(
    'no refusal erases a waiting session, whenever it ends (upgraded: %s)',
    async (isUpgraded) => {
      for (const refusals of [1, 2, 3, 4, 5, 6, 7, 10, 11]) {
        await started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
          const { remote } = box;
          if (isUpgraded) box.forgetNotes();
          await box.stop();
          remote.publish({ topic: 'down/a', payload: 'command', qos: 1 });
          remote.refusal = 0x97;
          remote.logins.length = 0;
          await box.start();
          await box.until(() => remote.logins.length >= refusals, 60_000);
          remote.refusal = null;
          await box.until(() => box.got.length > 0, 60_000);
          expect([payloads(box.got), versions(box).at(-1)]).toEqual([['command'], 5]);
        });
      }
    },
  );

  test('a remote that closes on the marks gets messages of QoS 0 too, and a restart loses none', () =>
    started({ ...MOSQUITTO, marks: 'closes' }, UP, async (box) => {
      const sendTen = async (): Promise<number> => {
        box.remote.got.length = 0;
        for (let n = 0; n < 10; n++) {
          box.publish({ topic: 'up/a', payload: 'x', qos: 0 });
          await box.run(2000);
        }
        return box.remote.got.length;
      };
      expect(await sendTen()).toBe(7);
      await box.restart();
      await box.run(1000);
      expect(await sendTen()).toBe(10);
    }));

  test('a remote that refuses every User Property gets a message without its own', () =>
    started({ ...MOSQUITTO, marks: 0x83 }, UP, async (box) => {
      for (const unit of [undefined, undefined, undefined, 'K', undefined]) {
        box.publish({ topic: 'up/a', payload: 'x', qos: 1, unit });
        await box.run(2000);
      }
      expect(box.remote.got.length).toBe(5);
    }));

  test('two boxes that share a client id lose no reading of QoS 2', () =>
    started(MOSQUITTO, UP, (first) =>
      first.twin({ keys: UP, stores: true }, async (second) => {
        await second.start();
        await first.run(2000);
        for (let n = 0; n < 400; n++) {
          for (const [i, box] of [first, second].entries())
            box.publish({ topic: 'up/a', payload: `${i}.${n}`, qos: 2 });
          await first.run(25);
        }
        await first.until(() => first.status.remote?.queued === 0 && second.status.remote?.queued === 0, 120_000);
        expect(new Set(payloads(first.remote.got)).size).toBe(800);
      }),
    ));

  test('stale ids are released at a start only once the bridge has sent QoS 2', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      const releases: number[] = [];
      for (const qos of [1, 1, 2, 1, 1] as const) {
        await box.restart();
        box.remote.counts.pubrel = 0;
        box.publish({ topic: 'up/a', payload: 'x', qos });
        await box.run(2000);
        releases.push(box.remote.counts.pubrel);
      }
      expect(releases).toEqual([0, 0, 1025, 1024, 0]);
    }));
});

/** What the box retains after each of COPY_STEPS; "-" is nothing. */
const COPY_STEPS = [plain('reboot'), value('manual'), value(''), value('auto'), plain('')];
const STRIPPED = 'reboot manual - auto -';
const MAKES = [
  { name: 'mosquitto', make: MOSQUITTO, copies: 'first manual - auto auto' },
  { name: 'an older mosquitto', make: { ...MOSQUITTO, five: 0x84 }, copies: STRIPPED },
  { name: 'an older NanoMQ', make: NANOMQ_OLD, copies: STRIPPED },
  { name: 'NATS', make: NATS, copies: STRIPPED },
  { name: 'ActiveMQ', make: ACTIVEMQ, copies: STRIPPED },
];

describe.each(MAKES)('retained values at $name', ({ make, copies }) => {
  test.each([
    ['', copies],
    ['retain = true', STRIPPED],
    ['retain = false', '- - - - -'],
  ])('with the rule %j, the copy is %j in turn, and subscribers get each message once', (key, right) =>
    started(make, `clientid = box, subscription = [{ remote_topic = "down/#", qos = 1, ${key} }]`, async (box) => {
      await outage(box, () => box.remote.publish(value('first')), true);
      const held: string[] = [];
      for (const message of COPY_STEPS) {
        box.remote.publish(message);
        await box.run(500);
        held.push(box.values.box[0]?.split(' ')[1] ?? '-');
      }
      expect([held.join(' '), payloads(box.got)]).toEqual([right, ['first', ...payloads(COPY_STEPS)]]);
    }),
  );

  test('a command that a device has cleared stays cleared when another comes', () =>
    started(make, `clientid = box, ${DOWN}`, async (box) => {
      await outage(box, () => box.remote.publish(value('open')), true);
      box.publish(value(''));
      box.remote.publish(plain('start', 'down/fan'));
      await box.run(5000);
      expect([box.values.box, payloads(box.got)]).toEqual([[], ['open', 'start']]);
    }));

  test('beside 300 values, commands cost no subscription and only their own bytes', () =>
    started(make, `clientid = box, ${DOWN}`, async (box) => {
      const { remote } = box;
      const values = Array.from({ length: 300 }, (_, n) => value('20', `down/${n}`));
      await outage(box, () => values.map((one) => remote.publish(one)), true);
      const [subscribes, bytes] = [remote.counts.subscribe, box.status.remote?.receivedBytes ?? 0];
      for (let n = 0; n < 30; n++) {
        remote.publish(plain('twelve bytes', `down/${n}`));
        await box.run(500);
      }
      expect([remote.counts.subscribe, box.got.length]).toEqual([subscribes, 330]);
      expect((box.status.remote?.receivedBytes ?? 0) - bytes).toBeLessThan(1000);
    }));

  test("in one tree both ways, the box's own values do not come back, and the centre's update is retained", () =>
    started(make, BOTH, async (box) => {
      await outage(box, () => box.remote.publish(value('auto')), true);
      for (let n = 0; n < 200; n++) {
        if (n === 100) box.remote.publish(value('manual'));
        box.publish(value(String(n), 'down/count'));
        await box.run(25);
      }
      await box.run(2000);
      expect([payloads(box.got), box.values.box]).toEqual([
        ['auto', 'manual'],
        ['down/count 199', 'down/pump manual'],
      ]);
    }));

  describe.each([false, true])('in one tree both ways (the session ends: %s)', (endsSession) => {
    const both = (box: Box): void => {
      box.publish(value('30'));
      box.remote.publish(value('25'));
    };
    test.each([
      ['the centre changes a value', (box: Box) => box.remote.publish(value('25')), '25'],
      ['the box changes it', (box: Box) => box.publish(value('30')), '30'],
      ['the box changes it at QoS 0', (box: Box) => box.publish({ ...value('30'), qos: 0 }), '30'],
      ['both change it', both, '30'],
    ])('%s during an outage', async (_name, change, right) => {
      for (const isOwn of [true, false]) {
        await started(make, BOTH, async (box) => {
          await outage(box, () => (isOwn ? box : box.remote).publish(value('20')), true);
          await outage(box, () => change(box), endsSession);
          expect(box.values).toEqual({ box: [`down/pump ${right}`], centre: [`down/pump ${right}`] });
        });
      }
    });

    test.each(['', ', retain = true'])('both change a value behind 15 other messages (qos = 1%s)', (key) =>
      started({ ...make, sendWindow: 20 }, BOTH.replace('qos = 1', `qos = 1${key}`), async (box) => {
        const meanwhile = (): void => {
          for (let n = 0; n < 15; n++) box.remote.publish(value('1', `down/other/${n}`));
          both(box);
        };
        await outage(box, meanwhile, endsSession);
        const pumps = Object.values(box.values).map((side) => side.filter((text) => text.startsWith('down/pump')));
        expect(pumps).toEqual([['down/pump 30'], ['down/pump 30']]);
        box.remote.publish(value('40'));
        await box.run(500);
        expect(box.values.box).toContain('down/pump 40');
      }),
    );

    const pumps = (box: Box): string[] =>
      Object.values(box.values).map((side) => side.find((one) => /pump/.test(one))?.split(' ')[1] ?? '-');
    const crowd = (box: Box): void => {
      for (let n = 0; n < 100; n++) box.remote.publish(value('1', `down/other/${n}`));
    };

    // Behind a full send window, the centre's message comes after the acknowledgement, like an answer to the box's.
    // Only an echo tells the two apart, and that of NanoMQ can come after an answer.
    test.each([
      ['', '30', '25'],
      [', retain = true', '30', '25'],
      ['', '30', ''],
      ['', '', '25'],
    ])('behind 100 messages (qos = 1%s), the box sets %j and the centre %j', (key, own, other) =>
      started({ ...make, sendWindow: 20 }, BOTH.replace('qos = 1', `qos = 1${key}`), async (box) => {
        await outage(box, () => box.remote.publish(value('20')), true);
        const meanwhile = (): void => {
          crowd(box);
          box.publish(value(own));
          box.remote.publish(value(other));
        };
        await outage(box, meanwhile, endsSession);
        const swaps = (make.bit === 'takes' || make.bit === 'masks') && !endsSession;
        expect(pumps(box)).toEqual([(swaps ? other : own) || '-', own || '-']);
        expect(box.lastOn(['down/pump'])).toEqual(box.values.box.filter((one) => one.startsWith('down/pump')));
        box.remote.publish(value('40'));
        await box.run(500);
        expect(pumps(box)).toEqual(['40', '40']);
      }),
    );

    test('an old value that is fetched behind 100 others does not undo a change of the box', () =>
      started({ ...make, sendWindow: 20 }, BOTH, async (box) => {
        const fill = (): void => {
          crowd(box);
          box.remote.publish(value('20'));
        };
        await outage(box, fill, true);
        await outage(box, () => box.publish(value('30')), endsSession);
        const pumped = payloads(box.got.filter(({ topic }) => topic === 'down/pump'));
        expect([pumps(box), pumped]).toEqual([['30', '30'], ['20']]);
      }));

    test.each<[string, (box: Box) => void]>([
      ['the topic is new', crowd],
      ['the box has cleared it', (box) => box.publish(value(''))],
      ['the centre has cleared it', (box) => box.remote.publish(value(''))],
      ['the remote has lost its values', (box) => [box.remote.retained, box.remote.sessions].map((all) => all.clear())],
    ])('the answer of the centre stays if nothing is fetched, because %s', (name, prepare) =>
      started({ ...make, sendWindow: 20 }, BOTH.replace('qos = 1', 'qos = 1, retain = true'), async (box) => {
        const { remote } = box;
        if (name !== 'the topic is new') await outage(box, () => remote.publish(value('20')), true);
        prepare(box);
        await box.run(3000);
        await outage(box, () => ['98', '99'].map((text) => box.publish(value(text))), endsSession, 0);
        await box.until(() => payloads(remote.got).includes('99'), 10_000);
        remote.publish(value('50'));
        await box.run(10_000);
        expect(pumps(box)).toEqual(['50', '50']);
      }),
    );

    test.each([
      ['99', 1, '50'],
      ['99', 0, '50'],
      ['99', 1, ''],
      ['', 1, '50'],
    ] as const)('the box sets %j at QoS %i in an outage, and the answer %j of the centre stays', (own, qos, answer) =>
      started(make, `retry_qos_0 = true, ${BOTH.replace('qos = 1', 'qos = 1, retain = true')}`, async (box) => {
        const { remote } = box;
        await outage(box, () => remote.publish(value('20')), true);
        await outage(box, () => box.publish({ ...value(own), qos }), endsSession, 0);
        await box.until(() => remote.got.length > 0, 10_000);
        remote.publish(value(answer));
        await box.run(10_000);
        const right = answer === '' ? [] : [`down/pump ${answer}`];
        expect([box.values, payloads(remote.got)]).toEqual([{ box: right, centre: right }, [own]]);
      }),
    );
  });

  test('a remote that has lost its session and 21 values gets back all but the one that it has set again', () =>
    started(make, BOTH, async (box) => {
      const { remote } = box;
      const topics = Array.from({ length: 21 }, (_, n) => `down/${n}`);
      await outage(box, () => topics.map((topic) => remote.publish(value('old', topic))), true);
      const restarts = (): void => {
        remote.retained.clear();
        remote.publish(value('new', topics[0]));
      };
      await outage(box, restarts, true);
      const right = topics.map((topic, n) => `${topic} ${n === 0 ? 'new' : 'old'}`).sort();
      expect([box.values, remote.got.length]).toEqual([{ box: right, centre: right }, 20]);
    }));

  test('a remote whose queue cuts the fetch short gets no older value back', () =>
    started(
      { ...make, sendWindow: 20, sessionLimit: 30 },
      BOTH.replace('qos = 1', 'qos = 1, retain = true'),
      async (box) => {
        const topics = Array.from({ length: 75 }, (_, n) => `down/${n}`);
        for (const topic of topics) {
          box.remote.publish(value('old', topic));
          await box.run(25);
        }
        await box.run(500);
        await outage(box, () => topics.map((topic) => box.remote.publish(value('new', topic))), true);
        expect([box.values.box.length, box.remote.got]).toEqual([75, []]);
      },
    ));

  test('a remote that has lost all values gets them back, however many new topics it has', () =>
    started(make, BOTH, async (box) => {
      await outage(box, () => box.remote.publish(value('20')), true);
      const restarts = (): void => {
        box.remote.retained.clear();
        for (let n = 0; n < 30; n++) box.remote.publish(value('1', `down/${n}`));
      };
      await outage(box, restarts, true);
      expect(box.remote.got).toMatchObject([value('20')]);
    }));

  if (make.reportsSession)
    test('a value that the centre clears during an outage stays cleared if the session is kept', () =>
      started(make, BOTH, async (box) => {
        await outage(box, () => box.remote.publish(value('20')), true);
        await outage(box, () => box.remote.publish(value('')), false);
        expect(box.values).toEqual({ box: [], centre: [] });
      }));
});

test('a value that no subscription has asked for is not taken for lost', () => {
  const rules = '{ remote_topic = "down/fan", qos = 1, retain_handling = 2 }, { remote_topic = "down/pump", qos = 1 }';
  return started(MOSQUITTO, BOTH.replace(DOWN, `subscription = [${rules}]`), async (box) => {
    const set = (payload: string): unknown =>
      ['fan', 'pump'].map((name) => box.remote.publish(value(payload, `down/${name}`)));
    set('old');
    await box.run(500);
    await outage(box, () => set('new'), true);
    expect(box.values.centre).toEqual(['down/fan new', 'down/pump new']);
  });
});

test('a second bridge passes on a changed setpoint with RETAIN, where the flag was surely stripped', () =>
  started(NATS, DOWN, async (first) => {
    const second = new ModelRemote(first.clock, MOSQUITTO);
    await second.start();
    onTestFinished(() => second.stop());
    const onward = `server = "mqtt-tcp://127.0.0.1:${second.port}", forwards = [{ local_topic = "down/#" }]`;
    first.remote.publish(value('20'));
    await first.twin({ keys: `${DOWN} }\nbridges.mqtt.on { ${onward}`, stores: false }, async (box) => {
      await box.start();
      await box.run(5000);
      box.remote.publish(value('25'));
      await box.run(1000);
      expect(second.got).toMatchObject([value('20'), value('25')]);
    });
  }));

test('after a restart, a stored copy is updated by a message that has lost its flag', () => {
  const rule = '{ remote_topic = "down/#", qos = 1, retain_as_published = false, retain_handling = 1 }';
  return started(MOSQUITTO, `clientid = box, subscription = [${rule}]`, async (box) => {
    await outage(box, () => box.remote.publish(value('20')), true);
    await box.restart();
    box.remote.publish(value('25'));
    await box.run(2000);
    expect(box.values.box).toEqual(['down/pump 25']);
  });
});

test('a live command that equals the copy is a job, although the remote had lost its value', () => {
  const work = 'work = [{ local_topic = "down/#" }]';
  const keys = `${DOWN} }\nbridges.nng.req.w { enable = true, req_url = "inproc://w", ${work}`;
  return started(MOSQUITTO, keys, async (box) => {
    const command = { topic: 'down/valve', payload: 'open', qos: 1, retain: true } as const;
    box.remote.publish(command);
    await box.run(500);
    box.remote.retained.clear();
    box.remote.cut();
    await box.run(5000);
    box.remote.publish(command);
    await box.run(500);
    expect(box.gateway.broker.queues?.find('nng:req:w')?.depth).toBe(2);
  });
});

test("where the flag is stripped, a topic's first value is retained from the next connect on", () =>
  started(NATS, DOWN, async (box) => {
    box.remote.publish(value('1'));
    await box.run(2000);
    expect([box.values.box, payloads(box.got)]).toEqual([[], ['1']]);
    await outage(box, () => {}, true);
    expect(box.values.box).toEqual(['down/pump 1']);
  }));

test('over 3.1.1, equal messages with and without RETAIN all arrive', () =>
  started(MOSQUITTO, `proto_ver = 4, ${DOWN}`, async (box) => {
    const sent: Sent[] = [{ topic: 'down/mode', payload: 'auto', qos: 1, retain: true }];
    for (let n = 0; n < 20; n++)
      sent.push(
        { topic: 'down/mode', payload: 'reboot', qos: 1 },
        ...[false, true].map((retain) => ({ topic: `down/pump${n}`, payload: 'on', qos: 1 as const, retain })),
      );
    for (const message of sent) {
      box.remote.publish(message);
      await box.run(300);
    }
    expect(payloads(box.got)).toEqual(payloads(sent));
  }));
