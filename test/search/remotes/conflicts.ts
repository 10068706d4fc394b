// A drawn outage in one tree that goes both ways, in which either side sets or clears values. Afterwards both sides
// must retain the same values, the box's where both have changed one, and local subscribers must have got those last.
// The remote's window holds all that waits: behind a full one, values may swap.
import { isDeepStrictEqual } from 'node:util';
import { Random } from '../../harness/random.ts';
import { Box } from './box.ts';
import { ACTIVEMQ, type Make, MOSQUITTO, NANOMQ_OLD, NATS } from './remote.ts';

const TOPICS = ['down/a', 'down/b', 'down/c', 'down/d'];

interface Change {
  readonly isLocal: boolean;
  readonly topic: string;
  readonly payload: string;
}

interface ConflictStory {
  readonly make: Make;
  readonly keys: string;
  /** off: the bridge is switched off and on again, each time with a restart. */
  readonly outage: 'line' | 'restart' | 'off';
  readonly endsSession: boolean;
  /** Readings that wait in the queue ahead of the box's values. */
  readonly backlog: number;
  readonly before: readonly Change[];
  readonly meanwhile: readonly Change[];
}

function drawConflictStory(seed: number): ConflictStory {
  const random = new Random(seed);
  const make = random.pick([MOSQUITTO, NANOMQ_OLD, NATS, ACTIVEMQ]);
  const rule = `{ remote_topic = "down/#", qos = 1, ${random.pick(['', 'retain = true'])} }`;
  const forwards = '[{ local_topic = "down/#", stored = true }, { local_topic = "up/#" }]';
  const outage = random.pick(['line', 'restart', 'off'] as const);
  const endsSession = random.below(3) === 0;
  const before = TOPICS.slice(1).map((topic) => ({ isLocal: random.below(2) === 0, topic, payload: 'first' }));
  const meanwhile = Array.from({ length: 1 + random.below(8) }, (_, n) => {
    const isLocal = random.below(2) === 0;
    // A bridge that is off misses the box's clearing, and one without a session misses the centre's.
    const mayClear = isLocal ? outage !== 'off' : !endsSession && make.reportsSession;
    return { isLocal, topic: random.pick(TOPICS), payload: mayClear && random.below(5) === 0 ? '' : `v${n}` };
  });
  const keys = `clientid = box, forwards = ${forwards}, subscription = [${rule}]`;
  return { make, keys, outage, endsSession, backlog: random.pick([0, 0, 100]), before, meanwhile };
}

async function play(box: Box, { keys, outage, endsSession, backlog, before, meanwhile }: ConflictStory): Promise<void> {
  const { remote } = box;
  const apply = (changes: readonly Change[], isLocal: boolean): void => {
    for (const { topic, payload } of changes.filter((change) => change.isLocal === isLocal))
      (isLocal ? box : remote).publish({ topic, payload, qos: 1, retain: true });
  };
  apply(before, false);
  await box.start();
  await box.run(5000);
  apply(before, true);
  await box.run(2000);
  remote.refusal = 'closes';
  remote.cut();
  if (outage === 'off') await box.restart(`${keys}, enable = false`);
  await box.run(500);
  if (endsSession) remote.sessions.clear();
  for (let n = 0; n < backlog; n++) box.publish({ topic: 'up/reading', payload: String(n), qos: 1 });
  for (const isLocal of [true, false]) apply(meanwhile, isLocal);
  await box.run(500);
  if (outage !== 'line') await box.restart(keys);
  remote.refusal = null;
  await box.until(() => box.isIdle, 120_000);
  await box.run(10_000);
}

/** As "topic payload". */
function rightValues({ before, meanwhile }: ConflictStory): string[] {
  const inOrder = [...before, ...meanwhile.toSorted((a, b) => Number(a.isLocal) - Number(b.isLocal))];
  const values = new Map(inOrder.map(({ topic, payload }) => [topic, payload]));
  return [...values].flatMap(([topic, payload]) => (payload === '' ? [] : `${topic} ${payload}`)).sort();
}

/** Returns null if all is right. */
export function judgeConflicts(seed: number): Promise<string | null> {
  const story = drawConflictStory(seed);
  return Box.play(story.make, { keys: story.keys, stores: true }, async (box) => {
    await play(box, story);
    const right = rightValues(story);
    const found = { ...box.values, subscribers: box.lastOn(TOPICS) };
    const isRight = Object.values(found).every((values) => isDeepStrictEqual(values, right));
    return isRight ? null : `seed ${seed}: ${JSON.stringify({ right, ...found })}\n  ${JSON.stringify(story)}`;
  });
}
