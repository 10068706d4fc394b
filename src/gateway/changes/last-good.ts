// Keeps the disk ready for a start at any moment: writes kept changes, and beside them what to go back to (saved.ts).
// Invariants:
//  - 50-console.conf gets a change that is on trial only when that is confirmed, or just before its restart.
//  - Whatever the gateway writes there, the way back is on disk first.
//  - Files that a person has edited are never rewritten. If they fail a trial, a saved configuration takes their place.
import { rm } from 'node:fs/promises';
import type { Loaded, Tree } from '../../config/config.ts';
import { keptText, readKept, same, valueAt, withoutNode, withValue } from '../../config/keep.ts';
import { changedKeys } from '../../config/reload.ts';
import { nodeAt, textNode, withNode } from '../../config/text/node.ts';
import { overridesOf, type Revision } from '../edits.ts';
import { type LoadKept, NotKept, readIfThere, replace } from '../kept.ts';
import { configurationOf, digestOf, digestOfText, SavedFile, type Unproven } from './saved.ts';

/** How the next start is judged. */
type StartTerms = Pick<Unproven, 'baseline' | 'allowLockout' | 'trial'>;

/** The running gateway, as far as it is needed here. */
export interface StartedWith {
  readonly keptFile: string | null;
  readonly started: Loaded;
  readonly startedKept: string;
}

export class LastGood {
  /** The digest of files that were taken back; null if the files are in force. */
  unconfirmed: string | null = null;
  readonly saved: SavedFile;
  private readonly current: StartedWith;
  private readonly load: LoadKept;

  constructor(current: StartedWith, load: LoadKept) {
    this.current = current;
    this.load = load;
    this.saved = new SavedFile(current.keptFile);
  }

  private get file(): string {
    return this.current.keptFile ?? '';
  }

  /** What the last process has left to be proved; undefined if there is nothing, or a person has edited it since. */
  async unproven(): Promise<Unproven | undefined> {
    const { unproven } = await this.saved.read();
    if (unproven?.digests.includes(digestOfText(await this.textOf({})))) return unproven;
    await this.proven().catch(() => {});
    return undefined;
  }

  /** The gateway has started with its kept changes, and has reached its broker. Throws if that cannot be written. */
  proven(): Promise<void> {
    return this.saved.update({ unproven: undefined });
  }

  /** Writes the kept changes of a revision that is in force, or is about to be. Throws NotKept. */
  async keep(revision: Revision, terms: StartTerms): Promise<void> {
    const unproven = await this.write(await this.textOf(revision), { ...terms, trial: undefined });
    // Without this, a start that fails only goes further back.
    const inForce = await this.inForce(revision).catch(() => unproven.inForce);
    await this.saved.update({ unproven: { ...unproven, inForce } }).catch(() => {});
  }

  /**
   * Writes what a restart is to try. Throws NotKept.
   * @param previous what to go back to; null if that is on disk already
   */
  async keepForRestart(next: Revision, previous: Revision | null, terms: StartTerms): Promise<void> {
    if (previous === null) return void (await this.write(await this.textOf(next), terms));
    const inForce = await this.inForce(previous);
    const files = this.load([], inForce);
    await this.saveInstead(previous, same(files.tree, this.asStarted(previous.loaded)) ? null : digestOf(files));
    await this.write(await this.textOf(next), { ...terms, inForce });
  }

  /** Whether a start on `next` would run anything else than `revision` does now. */
  differsFromStart(revision: Revision, next: Revision): boolean {
    return !same(this.asStarted(revision.loaded), next.loaded.tree);
  }

  /** Puts an earlier text back, and the failed one beside it. Throws if that cannot be written. */
  async restore(text: string): Promise<void> {
    const failed = await this.textOf({});
    if (failed !== text) {
      await replace(`${this.file}.failed`, failed).catch(() => {});
      await this.put(text);
    }
    await this.saved.update({ unproven: undefined, kept: undefined });
  }

  /** Makes a start run `previous` instead of files that a person has edited since. Throws NotKept. */
  guard(previous: Revision): Promise<void> {
    return this.saveInstead(previous, this.editedSince(previous));
  }

  /** Makes a start run `revision` while the files have this digest; null = run the files. Throws NotKept. */
  async saveInstead({ loaded }: Revision, digest = this.unconfirmed): Promise<void> {
    try {
      const configuration = digest === null ? undefined : configurationOf(this.asStarted(loaded), loaded);
      await this.saved.update({ unconfirmed: digest ?? undefined, configuration });
    } catch (error) {
      throw new NotKept(error);
    }
  }

  /** The digest of the files; null if they are those of `revision`. */
  editedSince(revision: Revision): string | null {
    return this.digest(revision, overridesOf(revision.set)) === digestOf(revision.files) ? null : this.digest(revision);
  }

  /** Of the files as they are now, under the kept changes of a revision; null if they are invalid. */
  digest({ kept }: Revision, set: readonly string[] = []): string | null {
    const loaded = this.loadedWith(kept, set);
    return loaded && digestOf(loaded);
  }

  /** Null if that is not valid. */
  loadedWith(kept: string | undefined, set: readonly string[] = []): Loaded | null {
    try {
      return this.load(set, kept);
    } catch {
      return null;
    }
  }

  async textOf({ kept }: Pick<Revision, 'kept'>): Promise<string> {
    return kept ?? (await readIfThere(this.file)) ?? '';
  }

  private async write(text: string, members: StartTerms & Partial<Unproven>): Promise<Unproven> {
    try {
      const before = await this.textOf({});
      const { unproven: old } = await this.saved.read();
      const isOurs = old?.digests.includes(digestOfText(before)) === true;
      const earlier = isOurs ? old : { inForce: before, started: before };
      const unproven = { ...earlier, ...members, digests: [text, before].map(digestOfText), crashes: 0 };
      await this.saved.update({ unproven });
      if (text !== before) await this.put(text);
      return unproven;
    } catch (error) {
      throw new NotKept(error);
    }
  }

  private put(text: string): Promise<void> {
    return text === '' ? rm(this.file, { force: true }) : replace(this.file, text);
  }

  /**
   * The kept changes with which a start would run what `revision` runs now: with the changes that were not kept, and
   * without those that wait for a restart.
   */
  private async inForce(revision: Revision): Promise<string> {
    const { started, startedKept } = this.current;
    const text = await this.textOf(revision);
    const waiting = changedKeys(started.tree, revision.loaded.tree).filter(({ restart }) => restart);
    if (waiting.length + revision.set.size + revision.edits.length === 0) return text;
    let tree = readKept(this.file, text);
    for (const [name, value] of revision.set) tree = withNode(tree, name.split('.'), textNode(value, tree.at));
    for (const { plan } of revision.edits) tree = plan?.(tree, this.load).tree ?? tree;
    for (const { path } of waiting) {
      const node = nodeAt(readKept(this.file, startedKept), path);
      tree = node === undefined ? withoutNode(tree, path) : withNode(tree, path, node);
    }
    return keptText(tree);
  }

  /** The tree with the values that are really in force for the keys that wait for a restart. */
  private asStarted({ tree }: Loaded): Tree {
    const started = this.current.started.tree;
    const waiting = changedKeys(started, tree).filter(({ restart }) => restart);
    return waiting.reduce((rest, { path }) => withValue(rest, path, valueAt(started, path)), tree);
  }
}
