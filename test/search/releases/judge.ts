// What an earlier release delivered whole, this build delivers whole, and a publisher's order that it kept is kept.
import type { Program } from '../../harness/kill-gateway.ts';
import { type Outcome, play } from './play.ts';
import { enlarged, type Scene, streamsOf } from './scene.ts';

/** A release must also manage this much more, so that the very edge of a buffer decides nothing. */
const MARGIN = 1.2;
/** A stream this short is no flood, and is judged by itself even where the others lose messages. */
const FEW = { count: 30, bytes: 4000 };

/** What went wrong, by a name that is the same for every build. */
export function faultsOf(scene: Scene, { sent, received }: Outcome): Map<string, string> {
  const faults = new Map<string, string>();
  const got = new Set(received);
  if (got.size < sent.length) faults.set('whole', `${got.size} of ${sent.length} arrived`);
  for (const { name, count, bytes } of streamsOf(scene)) {
    if (count > FEW.count || bytes > FEW.bytes) continue;
    const lost = sent.filter(({ stream }, number) => stream === name && !got.has(number)).length;
    if (lost > 0) faults.set(`whole ${name}`, `${lost} of the stream ${name} were lost`);
  }
  const last = new Map<number, number>();
  for (const number of got) {
    const { publisher, stream } = sent[number];
    const before = last.get(publisher) ?? -1;
    if (number < before) faults.set('order', `${number} (${stream}) came after ${before} (${sent[before].stream})`);
    last.set(publisher, number);
  }
  return faults;
}

/** The faults of `build` that one of the releases does not have. A build without faults needs no comparison. */
export async function regressions(
  scene: Scene,
  build: Program,
  releases: ReadonlyMap<string, Program>,
): Promise<string[]> {
  const faults = faultsOf(scene, await play(build, scene));
  const found: string[] = [];
  for (const [name, release] of releases) {
    const own = new Map(faults);
    for (const variant of [enlarged(scene, MARGIN), scene])
      if (own.size > 0) for (const kind of faultsOf(variant, await play(release, variant)).keys()) own.delete(kind);
    for (const [kind, text] of own) if (faults.delete(kind)) found.push(`${text}, unlike with ${name}`);
  }
  return found;
}
