// Plays a drawn story twice, with and without a backlog on a slow line. The same messages must arrive on both sides,
// with the same properties, and leave the same retained values. Local subscribers must have got those values last.
import { isDeepStrictEqual } from 'node:util';
import { Random } from '../../harness/random.ts';
import { Box, type BoxFile } from './box.ts';
import { type Make, MOSQUITTO, type Sent } from './remote.ts';

const SECONDS = 20;

interface LoadStory {
  readonly make: Make;
  readonly file: BoxFile;
  readonly backlog: { readonly first: number; readonly perSecond: number };
  /** By the tenth of a second. */
  readonly events: ReadonlyMap<number, { readonly isLocal: boolean; readonly message: Sent }>;
}

export function drawLoadStory(seed: number): LoadStory {
  const random = new Random(seed);
  const some = <T>(list: readonly T[]): T[] => list.filter(() => random.below(3) === 0);
  const bit = random.pick(['takes', 'takes', 'masks', 0x84, 'closes'] as const);
  const five = random.pick(['takes', 'takes', 0x84] as const);
  const make = { ...MOSQUITTO, five, bit, roundTripMs: random.pick([100, 150, 200]) };
  const rule = `{ remote_topic = "down/#", qos = ${random.pick([0, 1, 1, 1, 2])} }`;
  const keys = [
    random.pick(['', 'clientid = box', 'clientid = box', 'clientid = box', 'clientid = box, clean_start = false']),
    `forwards = [{ local_topic = "up/#", stored = ${random.below(2) === 0} }, { local_topic = "down/own" }]`,
    random.below(5) === 0 ? '' : `subscription = [${rule}]`,
  ];
  const up: Omit<Sent, 'payload'>[] = [
    { topic: 'up/alarm', qos: 2 },
    { topic: 'up/state', qos: 1, retain: true },
    { topic: 'up/quick', qos: 0 },
    { topic: 'down/own', qos: 1, retain: true },
    ...some([
      { topic: 'up/typed', qos: 1, unit: 'K' },
      { topic: 'up/quick', qos: 0, unit: 'V' },
      { topic: 'up/denied', qos: 1 },
    ] as const),
  ];
  const down: Omit<Sent, 'payload'>[] = [
    { topic: random.pick(['down/pump', 'down/order']), qos: 1 },
    { topic: 'down/pump', qos: 1, retain: true },
    { topic: 'down/limit', qos: 1, retain: true },
    ...some([
      { topic: 'down/typed', qos: 1, unit: 'A' },
      { topic: 'down/quick', qos: 0 },
    ] as const),
  ];
  const kinds = [...up, ...down].map((kind) => ({ isLocal: up.includes(kind), kind }));
  const events = new Map<number, { isLocal: boolean; message: Sent }>();
  for (let count = random.pick([10, 30, 100]); count > 0; count--) {
    const { isLocal, kind } = random.pick(kinds);
    const payload = kind.retain && random.below(6) === 0 ? '' : random.pick(['on', `v${count}`]);
    events.set(random.below(SECONDS * 10), { isLocal, message: { ...kind, payload } });
  }
  const backlog = random.pick([
    { first: 8000, perSecond: 0 },
    { first: 0, perSecond: 400 },
  ]);
  for (let n = random.below(4); n > 0; n--) {
    const message = { topic: `down/new${n}`, payload: 'on', qos: 1, retain: true } as const;
    events.set(random.below(SECONDS * 10), { isLocal: false, message });
  }
  return { make, file: { keys: keys.join('\n'), stores: random.below(3) > 0 }, backlog, events };
}

function play({ make, file, backlog, events }: LoadStory, isLoaded: boolean) {
  return Box.play(make, file, async (box) => {
    const { remote } = box;
    let sent = 0;
    const fill = (count: number): void => {
      for (let n = 0; isLoaded && n < count; n++) box.publish({ topic: 'up/reading', payload: String(sent++), qos: 1 });
    };
    await box.start();
    await box.until(() => box.isIdle, 60_000);
    await box.run(3000);
    for (let tenth = 0; tenth < SECONDS * 10; tenth++) {
      fill(backlog.perSecond / 10 + (tenth === 0 ? backlog.first : 0));
      const event = events.get(tenth);
      if (event?.isLocal) box.publish(event.message);
      else if (event !== undefined) remote.publish(event.message);
      await box.run(100);
    }
    // A denied message needs a witness to become a dead letter.
    box.publish({ topic: 'up/last', payload: 'x', qos: 1 });
    await box.until(() => box.isIdle, 180_000);
    await box.run(15_000);
    const readings = remote.got.filter(({ topic }) => topic === 'up/reading');
    const queue = box.gateway.broker.queues?.find('mqtt:up');
    const states = stateTopics(events, file.keys.includes('subscription'));
    const retained = box.values.centre.filter((value) => states.includes(value.split(' ')[0]));
    const last = box.lastOn(states);
    const stale = isDeepStrictEqual(last, retained) ? [] : [`subscribers end on ${last}, the centre on ${retained}`];
    return {
      connects: box.status.remote?.connects,
      centre: byTopic(remote.got.filter(({ topic }) => topic !== 'up/reading')),
      box: byTopic(box.got),
      values: box.values,
      kept: (queue?.depth ?? 0) + (queue?.deadLetters?.length ?? 0),
      hasAllReadings: readings.length === sent && readings.every(({ payload }, n) => payload === String(n)),
      breaches: [...new Set(remote.breaches), ...stale],
    };
  });
}

/** The topics that cross the bridge, and on which every message is retained. */
function stateTopics(events: LoadStory['events'], subscribes: boolean): string[] {
  const messages = [...events.values()].filter(({ isLocal }) => isLocal || subscribes).map(({ message }) => message);
  const topics = new Set(messages.map(({ topic }) => topic));
  return [...topics].filter((topic) => messages.every((message) => message.topic !== topic || message.retain));
}

function byTopic(messages: readonly Sent[]): Record<string, string> {
  const topics: Record<string, string> = {};
  for (const { topic, payload, unit = '' } of messages) topics[topic] = `${topics[topic] ?? ''} ${payload}${unit}`;
  return topics;
}

/** Returns null if both runs agree. */
export async function judgeLoad(seed: number): Promise<string | null> {
  const story = drawLoadStory(seed);
  const [calm, arrived] = [await play(story, false), await play(story, true)];
  const names = Object.keys(calm) as (keyof typeof calm)[];
  const differences = names
    .filter((name) => !isDeepStrictEqual(calm[name], arrived[name]))
    .map((name) => `${name}:\n  calm   ${JSON.stringify(calm[name])}\n  loaded ${JSON.stringify(arrived[name])}`);
  differences.push(...calm.breaches);
  const breach = `seed ${seed}: ${JSON.stringify([story.make, story.file])}\n${differences.join('\n')}`;
  return differences.length === 0 ? null : breach;
}
