// A start that goes back: if the gateway cannot run with the changes that it has kept itself, it tries what was last in
// force, and then the last configuration with which it started and reached its broker. Every attempt reads the files
// that people edit, so an error in those still stops the start. The attempt that succeeds rewrites 50-console.conf.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isPemText } from '../../base/pem.ts';
import { readRegularFile } from '../../base/regular-file.ts';
import { decodeText } from '../../base/user-text.ts';
import type { Loaded, Tree } from '../../config/config.ts';
import { keptText, readKept, valueAt, withoutNode } from '../../config/keep.ts';
import type { Node } from '../../config/text/node.ts';
import { type LoadKept, readIfThere, reasonOf } from '../kept.ts';
import { digestOfText, type Saved, SavedFile, startsWith } from './saved.ts';

/** As in RAUC: a power cut or two must not cost a change. */
const MOST_CRASHES = 3;
const INTERRUPTED = 'the gateway restarted before the change was confirmed';

/** What takes the place of 50-console.conf at a start. */
export interface Fallback {
  readonly kept: string;
  /** Why the start with the file has failed; null if it has not been tried. */
  readonly reason: string | null;
  /** The id of the trial that has asked for that start. */
  readonly trial?: string;
}

/** Runs the gateway until it ends. Throws if its start fails, or the trial of that start. */
export type StartAttempt<Result> = (loaded: Loaded, fallback?: Fallback) => Promise<Result>;

/** Throws the error of the first attempt if all fail. */
export async function startLastGood<Result>(
  file: string,
  load: LoadKept,
  attempt: StartAttempt<Result>,
): Promise<Result> {
  const savedFile = new SavedFile(file);
  const saved = await savedFile.read();
  const text = (await readIfThere(file).catch(() => null)) ?? '';
  const unproven = saved.unproven?.digests.includes(digestOfText(text)) ? saved.unproven : undefined;
  const trial = unproven?.trial?.id;
  const earlier = saved.kept === undefined ? [unproven?.inForce, unproven?.started] : [saved.kept ?? ''];
  // After a restart on trial, the same text may come with the saved configuration in place of a person's files.
  const texts = [...new Set(earlier)].filter((one) => one !== undefined && (one !== text || trial !== undefined));
  let reason = texts.length === 0 ? null : whyNotAgain({ ...saved, unproven }, text);
  const errors: unknown[] = [];
  await countCrashes(savedFile, (unproven?.crashes ?? 0) + 1);
  try {
    for (const kept of reason === null ? [undefined, ...texts] : [...texts, undefined]) {
      try {
        const files = load([], kept);
        if (kept !== undefined) return await attempt(await startsWith(files), { kept, reason, trial });
        const own = withOwnCertificates(file, files);
        if (own !== null) return await attempt(load([], own), { kept: own, reason: null });
        return await attempt(trial === undefined ? await startsWith(files) : files);
      } catch (error) {
        errors.push(error);
        reason ??= reasonOf(error);
      }
    }
    throw errors[0];
  } finally {
    // A restart on trial gets one start, however that ends.
    if ((await savedFile.read()).unproven?.trial === undefined) await countCrashes(savedFile, 0);
  }
}

/** Null if the file deserves a start. */
function whyNotAgain({ kept, unproven }: Saved, text: string): string | null {
  const { crashes = 0, trial, inForce } = unproven ?? {};
  if (kept !== undefined || (trial !== undefined && crashes > 0)) return INTERRUPTED;
  return crashes >= MOST_CRASHES && inForce !== text
    ? `the gateway has crashed ${crashes} times since its change`
    : null;
}

/** A full disk must not stop the start. */
async function countCrashes(file: SavedFile, crashes: number): Promise<void> {
  const { unproven } = await file.read();
  if (unproven !== undefined) await file.update({ unproven: { ...unproven, crashes } }).catch(() => {});
}

/**
 * The kept changes without the certificates that were issued for another key, as on a card that was cloned from
 * another box; null if there are none.
 */
function withOwnCertificates(file: string, { tree }: Loaded): string | null {
  try {
    const kept = readKept(file);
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
