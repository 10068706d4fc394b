// The reverse of sweep.ts. Where `check` says that a key has no effect, removing it must change nothing that a peer can
// see. All such keys of a mode are tried in one gateway; a difference is narrowed down by halves.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Loaded } from '../../../src/gateway/config/config.ts';
import { type Doc, documentOf, type Leaf, leavesOf, type Path, valueAt, valuesFor, withValue } from './changes.ts';
import { COMMON, type Mode } from './modes.ts';
import { look } from './sights.ts';
import { Run, type Subject } from './subject.ts';
import { differences, pathText, tryLoad } from './sweep.ts';
import { fill, type Places, type World } from './world.ts';

/** A key or block that `check` calls ineffective. */
interface Claim {
  readonly named: Path;
  /** The key, or the outermost block that holds nothing else, unless the warning says to keep that. */
  readonly path: Path;
  readonly value: unknown;
}

export interface ReverseResult {
  /** The built configuration is the same without the key. */
  unbuilt: number;
  /** Peers were asked. */
  compared: number;
  /** "key: what differs". */
  readonly faults: string[];
}

const FILES: readonly (readonly [RegExp, string])[] = [
  [/^(ca|.*cacertfile)$/, '<ca>'],
  [/^(cert|.*certfile)$/, '<cert>'],
  [/^(key|.*keyfile)$/, '<key>'],
  [/^crlfile$/, '<crl>'],
  [/^psk_file$/, '<dir>/psk'],
  [/^acl_file$/, '<dir>/acl'],
  [/./, '<dir>/users'],
];
/** If the claim is false, the gateway must still reach nothing but loopback. */
const ELSEWHERE = /[\w-]\.[a-z]{2,}|:\/\/|\b(?!127\.)\d+\.\d+\.\d+\.\d+/;

function realValues({ key, path: steps }: Leaf, now: Doc): unknown[] {
  const name = String(steps.at(-1));
  if (key.doc.file) return FILES.flatMap(([pattern, file]) => (pattern.test(name) ? file : [])).slice(0, 1);
  const near = valuesFor(key, now).filter((value) => value !== undefined && !ELSEWHERE.test(JSON.stringify(value)));
  return /url|server/.test(name) ? ['http://127.0.0.1:<other>', ['mqtt://127.0.0.1:<other>']] : near;
}

/** The longest start of `steps` that a warning calls ineffective. */
function claimedPart(steps: Path, { warnings }: Loaded): Path | undefined {
  const named = warnings.flatMap(({ key, message }) => (/has no effect/.test(message) ? key : []));
  return steps.map((_, i) => steps.slice(0, i + 1)).findLast((part) => named.includes(pathText(part)));
}

function withClaims(doc: Doc, claims: readonly Claim[], isSet = true): Doc {
  return claims.reduce((sum, claim) => withValue(sum, claim.path, isSet ? claim.value : undefined), doc);
}

function findClaims(subject: Subject, mode: Mode, doc: Doc, places: Places, result: ReverseResult): Claim[] {
  const load = (one: Doc) => tryLoad(subject, fill(one, places));
  const claims: Claim[] = [];
  for (const leaf of mode.blocks.flatMap((block) => [...leavesOf(subject.root, doc, block.split('.'))])) {
    for (const value of realValues(leaf, valueAt(doc, leaf.path))) {
      const changed = withValue(withClaims(doc, claims), leaf.path, value);
      const loaded = load(changed);
      if (!('config' in loaded)) continue;
      const part = claimedPart(leaf.path, loaded);
      if (part === undefined && typeof value === 'boolean') continue;
      if (part === undefined || !claims.every((claim) => claimedPart(claim.named, loaded))) break;
      // A required key cannot be removed: the warning is about its value.
      if (part.length === leaf.path.length && leaf.key.doc.default === undefined) break;
      let whole = part;
      const isAlone = (): boolean => Object.keys(valueAt(changed, whole.slice(0, -1))).length === 1;
      const keeps = loaded.warnings.some(
        ({ key, message }) => key === pathText(part) && /keep its block/.test(message),
      );
      while (!keeps && whole.length > 1 && isAlone() && valueAt(doc, whole.slice(0, -1)) === undefined)
        whole = whole.slice(0, -1);
      const without = load(withValue(changed, whole, undefined));
      if (!('config' in without)) result.faults.push(`${pathText(part)}: the file is refused without it`);
      else if (differences(loaded.config, without.config, '').length === 0) result.unbuilt++;
      else claims.push({ named: part, path: whole, value: valueAt(changed, whole) });
      break;
    }
  }
  return claims;
}

/** Null if this machine lacks a server that the mode needs. */
export async function reverse(
  subject: Subject,
  world: World,
  mode: Mode,
  patienceMs: number,
): Promise<ReverseResult | null> {
  const [doc, places] = [documentOf({ ...COMMON, ...mode.conf }), await world.site()];
  if (/<\w+>/.test(JSON.stringify(fill(doc, places)))) return null;
  const result: ReverseResult = { unbuilt: 0, compared: 0, faults: [] };
  const all = findClaims(subject, mode, doc, places, result);
  result.compared = all.length;

  const sightsOf = async (one: Doc, awaited: readonly string[]): Promise<string[]> => {
    const site = await world.site();
    const file = path.join(String(site.dir), 'site.json');
    writeFileSync(file, JSON.stringify(fill(one, site)));
    const run = new Run(subject, file);
    try {
      return (await run.ready()) ? await look(mode, world, site, awaited, patienceMs) : ['it does not start'];
    } finally {
      await run.stop();
    }
  };
  const differenceOf = async (claims: readonly Claim[]): Promise<string[]> => {
    const [set, unset] = [withClaims(doc, claims), withClaims(doc, claims, false)];
    let before = await sightsOf(set, []);
    const after = await sightsOf(unset, before);
    // The first gateway did not know what to wait for.
    if (after.some((sight) => !before.includes(sight))) before = await sightsOf(set, after);
    if (isDeepStrictEqual(before, after)) return [];
    return [...before.filter((one) => !after.includes(one)), ...after.filter((one) => !before.includes(one))];
  };
  const narrow = async (claims: readonly Claim[]): Promise<void> => {
    const [difference] = claims.length === 0 ? [] : await differenceOf(claims);
    if (difference === undefined) return;
    const [known, half] = [result.faults.length, claims.length >> 1];
    if (half > 0) for (const some of [claims.slice(0, half), claims.slice(half)]) await narrow(some);
    if (result.faults.length === known)
      result.faults.push(`${claims.map((claim) => pathText(claim.named)).join(' + ')}: ${difference}`);
  };
  await narrow(all);
  return result;
}
