// What an earlier release delivered whole, this build delivers whole, and a publisher's order that it kept is kept.
import type { Program } from '../../harness/kill-gateway.ts';
import { type Outcome, play } from './play.ts';
import { enlarged, type Scene, type Stream, streamsOf } from './scene.ts';

/** A release must also manage this much more, so that the very edge of a buffer decides nothing. */
const MARGIN = 1.2;
/** Linux's default buffer of a Unix socket. Once full, it wakes the writer only when three quarters are free. */
const IPC_BUFFER_BYTES = 212_992;
/** A stream this short is no flood, and is judged by itself even where the others lose messages. */
const FEW = { count: 30, bytes: 4000 };

/** The default of `mqtt.max_inflight_window`. */
const WINDOW = 2048;

const isFew = ({ count, bytes }: Stream): boolean => count <= FEW.count && bytes <= FEW.bytes;

/**
 * In every release, QoS 0 passes a commit for QoS 2 and a closed window. A quick disk hides the first, and a stop that
 * loses the rest hides the second. Order is promised only within one QoS.
 */
function letsQos0Pass(scene: Scene): boolean {
  const { receiver, stored = false, keys = '', stop } = scene;
  const commits = stored && streamsOf(scene).some(({ qos }) => qos === 2);
  const window = Number(/max_inflight_window = (\d+)/.exec(keys)?.[1] ?? WINDOW);
  const acknowledged = streamsOf(scene).reduce((sum, { qos, count }) => sum + (qos ? count : 0), 0);
  return receiver === 'subscriber' && (commits || (stop !== undefined && acknowledged > window));
}

/** What went wrong, by a name that is the same for every build. */
export function faultsOf(scene: Scene, { sent, received }: Outcome): Map<string, string> {
  const faults = new Map<string, string>();
  const got = new Set(received);
  if (got.size < sent.length) faults.set('whole', `${got.size} of ${sent.length} arrived`);
  for (const { name } of streamsOf(scene).filter(isFew)) {
    const lost = sent.filter(({ stream }, number) => stream === name && !got.has(number)).length;
    if (lost > 0) faults.set(`whole ${name}`, `${lost} of the stream ${name} were lost`);
  }
  const passing = new Set(streamsOf(scene).flatMap(({ name, qos }) => (!qos && letsQos0Pass(scene) ? name : [])));
  const last = new Map<string, number>();
  for (const number of got) {
    const { publisher, stream } = sent[number];
    const key = `${publisher} ${passing.has(stream)}`;
    const before = last.get(key) ?? -1;
    if (number < before) faults.set('order', `${number} (${stream}) came after ${before} (${sent[before].stream})`);
    last.set(key, number);
  }
  return faults;
}

/**
 * Where the newest are lost [exception 2], a release saved a short stream behind a raised priority only by breaking its
 * order.
 */
function overtookInRelease(scene: Scene, few: Stream): boolean {
  const { steps, keys = '', stop } = scene;
  const raisedAt = steps.findIndex((step) => 'reload' in step && step.reload !== '');
  const follows = raisedAt >= 0 && streamsOf({ ...scene, steps: steps.slice(raisedAt) }).includes(few);
  return follows && (stop === 'sleeps' || keys.includes('drop_newest'));
}

/**
 * A short stream that travels at QoS 0 may be dropped [exception 2] where it is part of the flood: its messages have a
 * like size, it is as busy as each publisher of the long streams, and short streams are over a quarter of that size.
 */
export function isPartOfFlood(scene: Scene, few: Stream): boolean {
  const isLowered = ['pub', 'push', 'pair'].includes(scene.receiver) && !scene.rule?.includes('qos');
  if (few.qos && !isLowered) return false;
  const alike = streamsOf(scene).filter(({ bytes }) => bytes <= 2 * few.bytes && few.bytes <= 2 * bytes);
  const floods = alike.filter((stream) => !isFew(stream));
  const total = (streams: Stream[]): number => streams.reduce((sum, { count }) => sum + count, 0);
  const isBusiest = floods.every(({ count, publishers = 1 }) => count / publishers <= few.count);
  return floods.length > 0 && isBusiest && total(alike.filter(isFew)) > total(alike) / 4;
}

/**
 * The scenes that a release must manage before a fault counts as new. A peer that sleeps through a stop gets only what
 * its socket holds. After a read over ipc, chance decides whether that was filled again, so the margin is one buffer.
 */
export function withMargins(scene: Scene): Scene[] {
  const { receiver, tcp, stop, steps } = scene;
  const scenes = [enlarged(scene, MARGIN), scene];
  const usesIpc = !tcp && receiver !== 'subscriber' && receiver !== 'uplink';
  if (!usesIpc || stop !== 'sleeps' || !steps.some((step) => 'read' in step)) return scenes;
  const shorter = steps.map((step) => ('read' in step ? { read: Math.max(0, step.read - IPC_BUFFER_BYTES) } : step));
  return [...scenes, { ...scene, steps: shorter }];
}

/** The faults of `build` that one of the releases does not have. A build without faults needs no comparison. */
export async function regressions(
  scene: Scene,
  build: Program,
  releases: ReadonlyMap<string, Program>,
): Promise<string[]> {
  const faults = faultsOf(scene, await play(build, scene));
  const found: string[] = [];
  for (const one of streamsOf(scene))
    if (overtookInRelease(scene, one) || isPartOfFlood(scene, one)) faults.delete(`whole ${one.name}`);
  for (const [name, release] of releases) {
    const own = new Map(faults);
    for (const variant of withMargins(scene))
      if (own.size > 0) for (const kind of faultsOf(variant, await play(release, variant)).keys()) own.delete(kind);
    for (const [kind, text] of own) if (faults.delete(kind)) found.push(`${text}, unlike with ${name}`);
  }
  return found;
}
