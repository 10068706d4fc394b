// The three rules of an MQTT bridge, at remotes of several makes: drawn stories, and cases whose figures matter.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { Box } from './box.ts';
import { judgeLoad } from './load.ts';
import { judgePicky } from './picky.ts';
import { ACTIVEMQ, type Make, MOSQUITTO, NANOMQ_OLD, NATS, RABBITMQ, type Sent } from './remote.ts';

const FIRST = Number(process.env.SEED ?? 1);
const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => FIRST + i);
const UP = 'clientid = box, forwards = [{ local_topic = "up/#" }]';
const DOWN = 'subscription = [{ remote_topic = "down/#", qos = 1 }]';
const BOTH = `clientid = box, forwards = [{ local_topic = "down/#", stored = true }], ${DOWN}`;

/** The pauses between logins are drawn, and decide what falls into a change. */
function seedPauses(seed: number): void {
  const random = new Random(seed);
  vi.spyOn(Math, 'random').mockImplementation(() => random.next() / 2 ** 32);
}

beforeEach(() => seedPauses(FIRST));
afterEach(() => vi.restoreAllMocks());

function started(make: Make, keys: string, story: (box: Box) => Promise<void>, stores = true): Promise<void> {
  return Box.play(make, { keys, stores }, async (box) => {
    await box.start();
    await box.until(() => box.isIdle, 60_000);
    await box.run(2000);
    await story(box);
  });
}

async function stream(box: Box, seconds: number, more: Partial<Sent> = {}): Promise<void> {
  for (let tenth = 0; tenth < seconds * 10; tenth++) {
    for (let n = 0; n < 40; n++) box.publish({ topic: 'up/reading', payload: 'x', qos: 1, ...more });
    await box.run(100);
  }
}

const versions = ({ remote }: Box): unknown[] => remote.logins.map(({ protocolVersion }) => protocolVersion);
const payloads = (messages: readonly Sent[]): string[] => messages.map(({ payload }) => payload);
const faults = ({ gateway }: Box): string => JSON.stringify(gateway.faults());

describe('load changes only the speed', () => {
  // These have a cleared value, an echo or a plain message on a retained topic in the very moment of a change.
  test.each([...seeds(rounds(2, 14)), 15, 18, 29, 49, 52, 164, 269, 484, 731, 1189])('story %i', async (seed) => {
    seedPauses(seed);
    expect((await judgeLoad(seed)).breach).toBeNull();
  });

  test.each(['takes', 'masks', 0x84] as const)(
    'each value comes once through the changes of version (bit: %s)',
    (bit) =>
      started({ ...MOSQUITTO, bit }, `${UP}, ${DOWN}`, async (box) => {
        const sent: Sent[] = [];
        for (let step = 0; step < 300; step++) {
          for (let n = 0; n < 20 && step < 120; n++) box.publish({ topic: 'up/reading', payload: 'x', qos: 1 });
          if (step === 160) box.publish({ topic: 'up/typed', payload: 'x', qos: 1, unit: 'K' });
          // Every other topic is new.
          sent.push({
            topic: `down/${step % 2 === 0 ? step : step % 40}`,
            payload: String(step),
            qos: 1,
            retain: true,
          });
          box.remote.publish(sent[step]);
          await box.run(50);
        }
        await box.run(15_000);
        expect([versions(box).includes(4), versions(box).at(-1)]).toEqual([true, 5]);
        expect([payloads(box.got), box.values.box]).toEqual([payloads(sent), box.values.centre]);
      }),
  );

  test('a plain message on a retained topic keeps the bridge at MQTT 5', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      for (const retain of [true, false]) box.remote.publish({ topic: 'down/a', payload: 'x', qos: 1, retain });
      await stream(box, 6);
      expect(versions(box)).toEqual([5]);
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
    { topic: 'up/alarm', payload: 'x', qos: 2 },
    { topic: 'up/denied', payload: 'x', qos: 1 },
    { topic: 'up/typed', payload: 'x', qos: 1, unit: 'K' },
  ] as const)('after one message on $topic, 400 readings a second pass', (message) =>
    started(MOSQUITTO, UP, async (box) => {
      box.publish(message);
      await stream(box, 10);
      expect(box.status.remote?.queued).toBeLessThan(100);
      expect(faults(box)).toBe('[]');
    }),
  );

  test('messages with properties go at the pace of the remote, and the gateway names its setting meanwhile', () =>
    started(MOSQUITTO, UP, async (box) => {
      await stream(box, 6, { unit: 'K' });
      expect([box.status.state, faults(box)]).toEqual(['connected', expect.stringContaining('max_inflight_messages')]);
      await box.until(() => box.isIdle, 30_000);
      expect([faults(box), box.remote.got.filter(({ unit }) => unit === 'K').length]).toEqual(['[]', 2400]);
    }));

  test('QoS 2 stays within the announced window in a fast drain', () =>
    started(MOSQUITTO, UP, async (box) => {
      await stream(box, 6);
      await stream(box, 1, { qos: 2 });
      await box.until(() => box.isIdle, 30_000);
      expect([versions(box), box.remote.got.length, box.remote.breaches]).toEqual([[5, 4], 2800, []]);
    }));

  test('the store remembers a denied topic, until the remote takes it', () =>
    started(MOSQUITTO, UP, async (box) => {
      box.publish({ topic: 'up/denied', payload: 'x', qos: 1 });
      await stream(box, 1);
      await box.run(3000);
      await box.restart();
      await stream(box, 8);
      expect(versions(box).at(-1)).toBe(4);
      box.publish({ topic: 'up/denied', payload: 'x', qos: 1 });
      await stream(box, 1);
      await box.run(10_000);
      expect(box.gateway.broker.queues?.find('mqtt:up')?.deadLetters?.length).toBe(2);
    }));

  test('a message of QoS 0 keeps the bridge from reconnecting for ten minutes', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      box.remote.publish({ topic: 'down/a', payload: 'x', qos: 0 });
      await stream(box, 6);
      expect(versions(box)).toEqual([5]);
      await box.until(() => box.isIdle, 30_000);
      box.clock.jump(600_000);
      await stream(box, 8);
      expect(versions(box)).toEqual([5, 4]);
    }));

  test('in one tree both ways, a fast drain brings back none of the older values', () =>
    started(MOSQUITTO, BOTH, async (box) => {
      for (let n = 0; n < 8000; n++) box.publish({ topic: `down/${n % 2}`, payload: String(n), qos: 1, retain: true });
      await box.until(() => box.isIdle, 30_000);
      expect([versions(box), box.got, box.values.box]).toEqual([[5, 4], [], ['down/0 7998', 'down/1 7999']]);
    }));

  test('the store remembers an incoming property', () =>
    started(MOSQUITTO, `${UP}, ${DOWN}`, async (box) => {
      box.remote.publish({ topic: 'down/a', payload: 'x', qos: 1, unit: 'K' });
      await box.run(500);
      await box.restart();
      await stream(box, 6);
      expect(versions(box)).toEqual([5, 5]);
    }));

  test('a stop in a fast drain sends what waits in memory for MQTT 5', () =>
    started(
      MOSQUITTO,
      UP,
      async (box) => {
        await stream(box, 6);
        box.publish({ topic: 'up/typed', payload: 'x', qos: 1, unit: 'K' });
        await box.restart();
        expect([versions(box).slice(0, 3), box.remote.got.at(-1)?.unit]).toEqual([[5, 4, 5], 'K']);
      },
      false,
    ));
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
        { fields: { proto_ver: 4, clean_start: true } },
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

const MAKES = Object.entries({ MOSQUITTO, OLDER: { ...MOSQUITTO, five: 0x84 }, NANOMQ_OLD, NATS, ACTIVEMQ });

describe.each(MAKES)('retained values at %s', (_, make) => {
  const value = (payload: string, topic = 'down/pump'): Sent => ({ topic, payload, qos: 1, retain: true });

  async function outage(box: Box, meanwhile: () => void, endsSession: boolean): Promise<void> {
    box.remote.refusal = 'closes';
    box.remote.cut();
    await box.run(500);
    if (endsSession) box.remote.sessions.clear();
    meanwhile();
    box.remote.refusal = null;
    await box.run(10_000);
  }

  test('the copy follows the remote, and subscribers get each message once', () =>
    started(make, `clientid = box, ${DOWN}`, async (box) => {
      const steps = [value('auto'), { ...value('reboot'), retain: false }, value('manual'), value(''), value('auto')];
      const all = [...steps, { ...value(''), retain: false }];
      await outage(box, () => box.remote.publish(steps[0]), true);
      for (const message of all.slice(1)) {
        box.remote.publish(message);
        await box.run(500);
        expect(box.values.box).not.toEqual(['down/pump reboot']);
        await box.run(4000);
        expect(box.values.box).toEqual(box.values.centre);
      }
      expect(payloads(box.got)).toEqual(payloads(all));
    }));

  test('a busy topic costs few subscriptions, and ends on its last value', () =>
    started(make, `clientid = box, ${DOWN}`, async (box) => {
      await outage(box, () => box.remote.publish(value('0')), true);
      for (let n = 1; n <= 600; n++) {
        box.remote.publish(value(String(n)));
        await box.run(100);
      }
      await box.run(12_000);
      expect([box.values.box, box.got.length]).toEqual([['down/pump 600'], 601]);
      expect(box.remote.counts.subscribe).toBeLessThan(20);
    }));

  test("asking again repeats neither the box's own values nor another topic's first one", () =>
    started(make, BOTH, async (box) => {
      await outage(box, () => box.remote.publish(value('auto')), true);
      box.remote.publish(value('once', 'down/feed'));
      for (let n = 0; n < 100; n++) {
        if (n % 25 === 10) box.remote.publish({ ...value('reboot'), retain: false });
        box.publish(value(String(n), 'down/count'));
        await box.run(100);
      }
      await box.run(5000);
      expect(payloads(box.got)).toEqual(['auto', 'once', ...Array(4).fill('reboot')]);
      expect(box.values.box).toEqual(['down/count 99', 'down/feed once', 'down/pump auto']);
    }));

  describe.each([false, true])('in one tree both ways (the session ends: %s)', (endsSession) => {
    test.each([
      ['the centre changes a value', (box: Box) => box.remote.publish(value('25')), '25'],
      ['the box changes it', (box: Box) => box.publish(value('30')), '30'],
      ['the box changes it at QoS 0', (box: Box) => box.publish({ ...value('30'), qos: 0 }), '30'],
    ])('%s during an outage', async (_name, change, right) => {
      for (const isOwn of [true, false]) {
        await started(make, BOTH, async (box) => {
          await outage(box, () => (isOwn ? box : box.remote).publish(value('20')), true);
          await outage(box, () => change(box), endsSession);
          expect(box.values).toEqual({ box: [`down/pump ${right}`], centre: [`down/pump ${right}`] });
        });
      }
    });
  });

  test('a remote gets its values back if it has lost them all, and not if it has cleared one', () =>
    started(make, BOTH, async (box) => {
      const { remote } = box;
      await outage(box, () => ['a', 'b'].map((name) => remote.publish(value('1', `down/${name}`))), true);
      const restarts = (): void => {
        remote.retained.clear();
        remote.publish(value('1', 'down/quick'));
      };
      await outage(box, restarts, true);
      expect(box.values.centre).toEqual(['down/a 1', 'down/b 1', 'down/quick 1']);
      await outage(box, () => remote.publish(value('', 'down/a')), true);
      expect(box.values.centre).toEqual(['down/b 1', 'down/quick 1']);
    }));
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

test('a topic that is first retained later is so at the box, where the flag is known to be stripped', () =>
  started(NATS, DOWN, async (box) => {
    box.remote.publish({ topic: 'down/new', payload: '1', qos: 1, retain: true });
    await box.run(2000);
    expect([box.values.box, payloads(box.got)]).toEqual([['down/new 1'], ['1']]);
  }));

test('once a remote has kept the flag, no live value is taken for an answer', () =>
  started(MOSQUITTO, `proto_ver = 4, ${DOWN}`, async (box) => {
    // Until then, a first value may be a late answer to the subscription.
    await box.run(60_000);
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
