// A scene sends bursts from some kinds of source to some kinds of receiver, through a gateway that has no key about
// its queues. Receivers leave, pause and return, and the gateway restarts. play.ts plays it, and judge.ts judges it.
import { Random } from '../../harness/random.ts';

export const SOURCES = ['device', 'each', 'box', 'remote', 'rep', 'pull', 'sub'] as const;
export const RECEIVERS = ['subscriber', 'session', 'group', 'uplink', 'worker', 'spool', 'webhook', 'table'] as const;
export type SourceKind = (typeof SOURCES)[number];
export type ReceiverKind = (typeof RECEIVERS)[number];

export type Step =
  | { readonly kind: 'burst'; readonly source: SourceKind; readonly count: number; readonly bytes: number }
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

/** @param mostCount the longest burst */
export function drawScene(seed: number, mostCount: number): Scene {
  const random = new Random(seed);
  const hasStore = random.below(3) > 0;
  const isSmall = random.below(5) === 0;
  const receivers = [...new Set([0, 1, 2].map(() => random.pick(isSmall ? DROPPERS : RECEIVERS)))];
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
