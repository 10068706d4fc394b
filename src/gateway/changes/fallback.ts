// A start that goes back. It tries the texts of 50-console.conf that machine.ts plans: first the file, then the file
// without the changes that no start has passed with yet. Where a confirmed change fails, left-out.ts does without it.
// Every attempt reads the files that people edit, so an error in those still stops the start.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isPemText } from '../../core/base/net/pem.ts';
import { readRegularFile } from '../../core/base/system/regular-file.ts';
import { decodeText } from '../../core/base/text/user-text.ts';
import { PluginsFailed } from '../../features/plugins/own-error.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { keptText, NULL_NODE, readKept, valueAt, withoutNode } from '../config/keep.ts';
import { type Node, withNode } from '../config/text/node.ts';
import { type LoadKept, reasonOf } from '../edits/kept.ts';
import { type Variants, withoutFailing, withoutPlugins } from './left-out.ts';
import { type Fallback, planOf, pluginCrashes, type WayBack } from './machine.ts';
import { TrialsRecorder } from './recorder.ts';
import { inForce, KeptFiles, type KeptStorage } from './saved.ts';

/** Runs the gateway until it ends. Throws if its start fails, or the trial of that start. */
export type StartAttempt<Result> = (loaded: Loaded, fallback?: Fallback) => Promise<Result>;

export interface FallbackParts extends Pick<Variants, 'whyNot'> {
  readonly storage: KeptStorage;
  readonly load: LoadKept;
}

/** startLastGood() on the files of this machine. @param site its name, if the files are valid and make it one */
export async function startOnFiles<Result>(
  file: string,
  load: LoadKept,
  attempt: StartAttempt<Result>,
): Promise<Result> {
  const storage = new KeptFiles(file);
  const whyNot = async (loaded: Loaded) => (await import('./preflight.ts')).whyNoStart(loaded);
  return startLastGood({ storage, load, whyNot }, attempt);
}

/** Throws the error of the first attempt if all fail. */
export async function startLastGood<Result>(parts: FallbackParts, attempt: StartAttempt<Result>): Promise<Result> {
  const { storage, load } = parts;
  const recorder = new TrialsRecorder(storage);
  await recorder.open();
  const { text, record } = recorder.state.disk;
  const trial = record.kept?.trial?.id;
  // A stand-in has none of the keys that wait for a restart, and holds only as long as the text stays.
  const isStoodIn = trial === undefined && hasStandIn(parts, record);
  if (!isStoodIn || record.kept?.hasNewPlugins) recorder.note({ kind: 'booting' });
  // A full disk must not stop the start.
  const isCounted = (await recorder.flush()) === null;
  const plan = planOf({ text, record: isStoodIn ? {} : record }, isCounted);
  let { reason } = plan;
  const errors: unknown[] = [];
  const crashes = pluginCrashes({ text, record });
  const openOrClosed: StartAttempt<Result> = async (loaded, fallback) => {
    const variants = (): Variants => variantsOf(fallback?.kept ?? text, record, parts);
    if (crashes !== null) return attempt(await withoutPlugins(variants(), crashes), fallback);
    try {
      return await attempt(loaded, fallback);
    } catch (error) {
      const isKept = (): boolean => record.kept?.hasNewPlugins ?? variants().kept.fields.has('plugins');
      if (!(error instanceof PluginsFailed && isKept())) throw error;
      return attempt(await withoutPlugins(variants(), reasonOf(error)), fallback);
    }
  };
  try {
    for (const { kept } of plan.attempts) {
      const isOnTrial = trial !== undefined && kept === undefined;
      let fallback: Fallback | undefined = kept === undefined ? undefined : { kept, failed: text, reason, trial };
      try {
        const files = load([], kept);
        const loaded = isOnTrial ? files : inForce(files, record, storage);
        const own = loaded === files && trial === undefined ? withOwnCertificates(kept ?? text, files) : null;
        if (own !== null) fallback = { failed: text, reason: null, ...fallback, kept: own };
        return await (isOnTrial ? attempt : openOrClosed)(own === null ? loaded : load([], own), fallback);
      } catch (error) {
        errors.push(error);
        reason ??= reasonOf(error);
      }
      try {
        const rest = isOnTrial ? null : await withoutFailing(variantsOf(fallback?.kept ?? text, record, parts));
        if (rest !== null) return await openOrClosed(rest, fallback);
      } catch (error) {
        errors.push(error);
      }
    }
    throw errors[0];
  } finally {
    await recorder.open();
    recorder.note({ kind: 'survived' });
    await recorder.flush();
  }
}

function hasStandIn({ load, storage }: FallbackParts, { files }: WayBack): boolean {
  try {
    return files !== undefined && storage.standsInFor(files, load());
  } catch {
    // The attempt to start reports it.
    return false;
  }
}

/** Throws if the text cannot be parsed. */
function variantsOf(text: string, { files: standIn }: WayBack, parts: FallbackParts): Variants {
  const { load, storage, whyNot } = parts;
  const kept = readKept('', text);
  if (standIn !== undefined && hasStandIn({ ...parts, load: () => load([], text) }, { files: standIn })) {
    const files = load([], text);
    // A stand-in has no files below it. Its doors can be closed, and behind closed doors `auth` can do with defaults.
    const variant: Variants['load'] = (omitted, removed, set) =>
      storage.load(standIn, files, [...omitted.filter(([section]) => section === 'auth'), ...removed], set);
    return { kept, whyNot, load: variant };
  }
  const variant: Variants['load'] = (omitted, removed, set) =>
    load(
      set,
      keptText(removed.reduce((tree, path) => withNode(tree, path, NULL_NODE), omitted.reduce(withoutNode, kept))),
    );
  return { kept, whyNot, load: variant };
}

/**
 * The kept changes without the certificates that were issued for another key, as on a card that was cloned from
 * another box; null if there are none.
 */
function withOwnCertificates(text: string, { tree }: Loaded): string | null {
  try {
    const kept = readKept('', text);
    const foreign = certificatesIn(kept, []).filter((path) => !fits(valueAt(tree, path.slice(0, -1)) as Tree));
    return foreign.length === 0 ? null : keptText(foreign.reduce(withoutNode, kept));
  } catch {
    // The part that uses the key reports what is wrong with it.
    return null;
  }
}

function certificatesIn(node: Node, path: readonly string[]): (readonly string[])[] {
  if (node.kind === 'block')
    return [...node.fields].flatMap(([key, { value }]) => certificatesIn(value, [...path, key]));
  return node.kind === 'scalar' && /^cert(file)?$/.test(path.at(-1) ?? '') && isPemText(node.text) ? [path] : [];
}

function fits({ certfile, cert, keyfile, key, key_password: password }: Tree): boolean {
  const named = String(keyfile ?? key);
  const pem = isPemText(named) ? named : decodeText(readRegularFile(named));
  const privateKey = createPrivateKey({ key: pem, passphrase: String(password ?? '') });
  return new X509Certificate(String(certfile ?? cert)).checkPrivateKey(privateKey);
}
