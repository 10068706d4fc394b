// A scene sends bursts from some kinds of source to some kinds of receiver, through a gateway that has no key about
// its queues. Receivers leave, pause and return, and the gateway restarts. play.ts plays it, and judge.ts judges it.
import { Random } from '../../harness/random.ts';

export const SOURCES = ['device', 'each', 'box', 'remote', 'rep', 'pull', 'sub'] as const;
export const RECEIVERS = ['subscriber', 'session', 'group', 'uplink', 'worker', 'spool', 'webhook', 'table'] as const;
/** These can send pictures. A rule parses only so much JSON. */
export const FLOODERS = ['device', 'box', 'remote', 'rep', 'pull', 'sub', 'pair', 'results'] as const;
export type SourceKind = (typeof SOURCES)[number] | (typeof FLOODERS)[number];
/** These hold spare room, and take the topic side/<kind> only. */
export const HOLDERS = ['slow', 'abandoned', 'denied'] as const;
export type HolderKind = (typeof HOLDERS)[number];
export type ReceiverKind = (typeof RECEIVERS)[number] | HolderKind | 'push';

export type Step =
  | { readonly kind: 'burst'; readonly source: SourceKind; readonly count: number; readonly bytes: number }
  | { readonly kind: 'crowd'; readonly receiver: HolderKind; readonly count: number; readonly bytes: number }
  | { readonly kind: 'leave' | 'pause' | 'return'; readonly receiver: ReceiverKind }
  | { readonly kind: 'stop' | 'kill' };

export interface Scene {
  readonly hasStore: boolean;
  /** The store, or else the memory budget, of a box that is too small for the traffic; absent = the default. */
  readonly roomBytes?: number;
  readonly receivers: readonly ReceiverKind[];
  readonly steps: readonly Step[];
}

/** These drop when room is short. The others would refuse the source or make it wait, which is no loss. */
const DROPPERS: readonly ReceiverKind[] = ['subscriber', 'session', 'group', 'uplink'];
const SMALL_ROOM_BYTES = 16 * 1024 * 1024;

/** Some holders take much of a small store. Then the uplink is away for up to a little more than its share. */
function drawOutage(seed: number): Scene {
  const random = new Random(seed);
  const holders = [...new Set([random.pick(HOLDERS), random.pick(HOLDERS)])];
  const steps: Step[] = holders.flatMap((receiver): Step[] => [
    { kind: receiver === 'slow' ? 'pause' : receiver === 'abandoned' ? 'leave' : 'return', receiver },
    { kind: 'crowd', receiver, count: random.pick([6000, 12_000]), bytes: 500 },
  ]);
  steps.push({ kind: 'leave', receiver: 'uplink' });
  const bytes = random.pick([1000, 4000]);
  const count = Math.floor((random.pick([0.3, 0.35, 0.5]) * SMALL_ROOM_BYTES) / bytes);
  for (let half = 0; half < 2; half++) {
    steps.push({ kind: 'burst', source: random.pick(['device', 'box', 'remote']), count, bytes });
    if (random.below(4) === 0) steps.push({ kind: random.pick(['stop', 'kill']) });
  }
  return { hasStore: true, roomBytes: SMALL_ROOM_BYTES, receivers: ['uplink', ...holders], steps };
}

/** The uplink is away while one source sends a few times what the store holds. Seeds take the sources in turn. */
export function drawFlood(seed: number): Scene {
  const random = new Random(seed);
  const receivers = random.pick<ReceiverKind[]>([['uplink'], ['uplink', 'session']]);
  // A session is assured of 16 MB. If that is the whole store, it refuses publishers, as the manual says.
  const roomBytes = random.pick([receivers.includes('session') ? 2 : 1, 2, 4]) * SMALL_ROOM_BYTES;
  const bytes = random.pick([2000, 20_000, 200_000]);
  const count = Math.floor((random.pick([1.2, 2]) * roomBytes) / bytes);
  const steps: Step[] = receivers.map((receiver) => ({ kind: 'leave', receiver }));
  steps.push({ kind: 'burst', source: FLOODERS[seed % FLOODERS.length], count, bytes });
  return { hasStore: true, roomBytes, receivers, steps };
}

/** @param mostCount the longest burst */
export function drawScene(seed: number, mostCount: number): Scene {
  if (seed % 4 === 0) return drawOutage(seed);
  const random = new Random(seed);
  const hasStore = random.below(3) > 0;
  const isSmall = random.below(5) === 0;
  const receivers: ReceiverKind[] = [...new Set([0, 1, 2].map(() => random.pick(isSmall ? DROPPERS : RECEIVERS)))];
  // A push without a spool keeps its messages only in a store.
  if (hasStore && !isSmall && seed % 3 === 0) receivers.push('push');
  const steps: Step[] = [];
  for (let round = 0; round < 3; round++) {
    for (const receiver of receivers) steps.push({ kind: random.pick(['leave', 'pause', 'return']), receiver });
    const count = Math.ceil(mostCount * random.pick([0.1, 0.6, 1]));
    const source = random.pick(SOURCES);
    // A rule parses only so much JSON.
    const bytes = random.pick(source === 'each' ? [20, 200] : isSmall ? [200, 2000] : [20, 200, 1000]);
    steps.push({ kind: 'burst', source, count, bytes });
    // Nothing acknowledges a frame, so a kill may lose the latest ones.
    const mayKill = source !== 'pull' && source !== 'sub';
    if (hasStore && random.below(2) === 0) steps.push({ kind: mayKill ? random.pick(['stop', 'kill']) : 'stop' });
  }
  return { hasStore, ...(isSmall ? { roomBytes: SMALL_ROOM_BYTES } : {}), receivers, steps };
}
