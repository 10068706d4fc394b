// A bridge with a short file at a drawn picky remote, through an outage in which logins are refused. Every drawn remote
// takes the plainest form, so all readings must arrive. So must the commands of the outage, if it keeps sessions.
import { Random } from '../../harness/random.ts';
import { Box, type BoxFile } from './box.ts';
import { type Habit, type Make, MOSQUITTO } from './remote.ts';

const CODES = [0x80, 0x83, 0x86, 0x87, 0x88, 0x97] as const;
/** A refusal pauses the bridge for a minute, and a stand-in for the client id may use up several rounds of them. */
const PATIENCE_MS = 1_200_000;

export interface PickyStory {
  readonly make: Make;
  readonly file: BoxFile;
  readonly subscribes: boolean;
  readonly qos: 1 | 2;
  readonly outage: { readonly refusal: Exclude<Habit, 'takes'>; readonly ms: number };
  /** In the outage. upgrade: a restart with a store that has no notes on the remote. */
  readonly restart: 'none' | 'restart' | 'upgrade';
}

export function drawPickyStory(seed: number): PickyStory {
  const random = new Random(seed);
  const habit = (...more: Habit[]): Habit =>
    random.pick(['takes', 'takes', 'takes', 'closes', random.pick(CODES), ...more]);
  const [five, bit, keptSession, marks] = [habit(0x84), habit(0x84), habit(), habit()];
  // Nothing tells a remote that closes on our session and on all other ids from one that is down.
  const bindsId = keptSession !== 'closes' && random.below(4) === 0;
  const subscribes = random.below(3) > 0;
  const keys = [
    'clientid = box, forwards = [{ local_topic = "up/#" }]',
    subscribes ? 'subscription = [{ remote_topic = "down/#", qos = 1 }]' : '',
    random.pick(['', '', '', 'proto_ver = 4']),
  ];
  const stores = random.below(3) > 0;
  return {
    make: {
      ...MOSQUITTO,
      five,
      bit,
      keptSession,
      marks,
      bindsId,
      reportsSession: random.below(6) > 0,
      roundTripMs: 50,
    },
    file: { keys: keys.join('\n'), stores },
    subscribes,
    qos: random.pick([1, 1, 2]),
    outage: {
      refusal: random.pick(['closes', ...CODES] as const),
      ms: random.pick([300, 3000, 30_000]) + random.below(3000),
    },
    restart: stores ? random.pick(['none', 'restart', 'upgrade']) : 'none',
  };
}

/** Returns the payloads that have arrived on either side, each once. @param tree another build, without a store */
export function playPicky(story: PickyStory, tree?: string): Promise<{ arrived: string[]; logins: number }> {
  const { make, file, subscribes, qos, outage, restart } = story;
  const play = async (box: Box) => {
    const { remote } = box;
    const patienceMs = tree === undefined ? PATIENCE_MS : 60_000;
    const send = (phase: string): void => {
      for (let n = 0; n < 30; n++) box.publish({ topic: 'up/a', payload: `${phase} reading ${n}`, qos });
      if (subscribes) remote.publish({ topic: 'down/a', payload: `${phase} command`, qos: 1 });
    };
    const settle = async (): Promise<void> => {
      await box.until(() => box.isIdle, patienceMs);
      await box.run(1000);
    };
    await box.start();
    for (let round = 0; round < 3; round++) {
      await settle();
      for (let n = 0; n < 30; n++) box.publish({ topic: 'up/a', payload: `first reading ${round}.${n}`, qos });
    }
    await settle();
    remote.refusal = outage.refusal;
    remote.cut();
    await box.run(200);
    send('outage');
    if (restart === 'upgrade' && tree === undefined) box.forgetNotes();
    if (restart !== 'none' && tree === undefined) await box.restart();
    await box.run(outage.ms);
    remote.refusal = null;
    await settle();
    send('last');
    await settle();
    const arrived = [...new Set([...remote.got, ...box.got].map(({ payload }) => payload))];
    return { arrived, logins: remote.logins.length };
  };
  return Box.play(make, { ...file, stores: file.stores && tree === undefined }, play, tree);
}

/** @param trees the sources of releases: what one of them delivers must arrive too */
export async function judgePicky(seed: number, trees: readonly string[] = []): Promise<string | null> {
  const story = drawPickyStory(seed);
  const { arrived, logins } = await playPicky(story);
  const thirty = Array.from({ length: 30 }, (_, n) => n);
  const readings = [
    'first reading 0.',
    'first reading 1.',
    'first reading 2.',
    'outage reading ',
    'last reading ',
  ].flatMap((text) => thirty.map((n) => text + n));
  const owed = new Set(readings);
  if (story.subscribes) owed.add('last command');
  if (story.subscribes && story.make.keptSession === 'takes') owed.add('outage command');
  for (const tree of trees) for (const payload of (await playPicky(story, tree)).arrived) owed.add(payload);
  const missing = [...owed].filter((payload) => !arrived.includes(payload));
  const isInOrder = arrived.filter((payload) => payload.includes('reading')).join() === readings.join();
  const problem =
    missing.length > 0 ? `${missing.length} missing, as "${missing[0]}"` : isInOrder ? null : 'out of order';
  const storm = logins > 120 ? `${logins} logins` : null;
  return (problem ?? storm) && `seed ${seed}: ${problem ?? storm}\n  ${JSON.stringify(story)}`;
}
