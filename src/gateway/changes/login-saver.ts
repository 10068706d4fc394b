// Saves a revoked console login at once, whether or not its request asks to be kept, and whatever becomes of a trial.
// logins.ts works out what to write. The caller holds the mutex, and has put the change into force.

import { errorText } from '../../core/base/errors.ts';
import type { JsonObject } from '../../tools/admin/admin.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { same, valueAt } from '../config/keep.ts';
import type { Revision } from '../edits/edits.ts';
import { type LoadKept, NotKept, reasonOf } from '../edits/kept.ts';
import { isAmong, readmitted, savedLogins, withLogins, withoutRevoked, withValuesOf } from './logins.ts';
import { confirmedText, type KeptDisk, type StandIn } from './machine.ts';
import { NO_FILE } from './proposals.ts';
import type { TrialsRecorder } from './recorder.ts';
import { digestOf } from './saved.ts';
import type { ChangesParts, Current } from './trials.ts';

type Path = readonly string[];

export class LoginSaver {
  private readonly current: Current;
  private readonly parts: Pick<ChangesParts, 'load' | 'log'>;
  private readonly recorder: TrialsRecorder<Revision>;

  constructor(current: Current, parts: LoginSaver['parts'], recorder: TrialsRecorder<Revision>) {
    this.current = current;
    this.parts = parts;
    this.recorder = recorder;
  }

  /** The files as they were last applied, so that an edit which somebody has begun changes nothing. Throws. */
  async applied(set: readonly string[]): Promise<Loaded> {
    await this.recorder.refresh();
    return this.load(set, this.current.revision.pendingText ?? this.recorder.state.disk.text);
  }

  /** Returns members for the report: `kept` if a file was written, `unsaved` if a restart would undo the change. */
  async save(paths: readonly Path[], isKept: boolean): Promise<JsonObject> {
    const { current, recorder } = this;
    await recorder.refresh();
    const { text } = recorder.state.disk;
    let report: JsonObject = {};
    try {
      await this.write(paths, isKept);
      if (recorder.state.disk.text !== text) report = { kept: current.keptFile };
    } catch (error) {
      report = this.unsaved(paths, error instanceof NotKept ? errorText(error.cause) : reasonOf(error));
    }
    const previous = recorder.state.trial?.previous;
    if (previous) recorder.note({ kind: 'rebased', previous: withoutRevoked(previous, current.revision, paths) });
    return report;
  }

  // ---- inside

  private readonly load: LoadKept = (set, pendingText) =>
    this.parts.load(set, pendingText, this.current.revision.beforeEdits);

  private async write(paths: readonly Path[], isKept: boolean): Promise<void> {
    const { current, recorder } = this;
    const { revision, keptFile } = current;
    const { disk, trial } = recorder.state;
    const saved = (text: string): string => savedLogins(text, revision.effective.tree, paths, isKept, this.load);
    if (keptFile === null) {
      if (isKept || readmitted(revision.afterRestart.tree, revision.effective.tree, paths).length > 0)
        throw new Error(NO_FILE);
      return;
    }
    const [text, confirmed] = [saved(disk.text), saved(confirmedText(disk))];
    const [pendingText, keptBefore] = [revision.pendingText, trial?.previous?.pendingText].map((one) =>
      one === undefined ? one : saved(one),
    );
    const files = this.standIn(disk, [text, confirmed], paths);
    await recorder.commit({ kind: 'revoked', text, confirmed, files });
    if (trial?.previous) recorder.note({ kind: 'rebased', previous: { ...trial.previous, pendingText: keptBefore } });
    const afterRestart = this.load([], pendingText ?? text);
    const isSaved = (key: Path): boolean =>
      isAmong(key, paths) && same(valueAt(afterRestart.tree, key), valueAt(revision.effective.tree, key));
    const set = new Map([...revision.set].filter(([key]) => !isSaved(key.split('.'))));
    current.revision = {
      ...revision,
      pendingText,
      set,
      afterRestart: withLogins(revision.afterRestart, afterRestart, paths),
    };
    if (text !== disk.text) this.parts.log('warn', 'CFG-KEPT', { file: keptFile, what: 'a revoked console login' });
  }

  /**
   * The stand-in without the logins. It goes on standing in for the same files, which now have another digest.
   * @param texts those of `disk` and of its confirmed changes, as they will be
   */
  private standIn(disk: KeptDisk, texts: readonly string[], paths: readonly Path[]): StandIn | undefined {
    const { files } = disk.record;
    if (files === undefined) return undefined;
    const [own, { tree }] = [files.configuration as Tree, this.current.revision.effective];
    const configuration = withValuesOf(own, tree, readmitted(own, tree, paths));
    const digestWith = (text: string): string => digestOf(this.parts.load([], text));
    const meant = [disk.text, confirmedText(disk)].findIndex((text) => digestWith(text) === files.digest);
    const digests = meant < 0 ? {} : { digest: digestWith(texts[meant]), earlierDigest: files.digest };
    return { ...files, ...digests, configuration };
  }

  private unsaved(paths: readonly Path[], why: string): JsonObject {
    const { afterRestart, effective } = this.current.revision;
    const users = afterRestart.config.httpServer?.users ?? [];
    const isBack = ({ username }: { readonly username: string }): boolean =>
      readmitted(afterRestart.tree, effective.tree, paths).some((path) =>
        [path[2], valueAt(afterRestart.tree, path)].includes(username),
      );
    const places = new Set(users.filter(isBack).map(({ source }) => source.file));
    const place = [...places].join(' and ') || (afterRestart.file ?? 'the configuration');
    const advice = `the change is in force, but a restart would undo it, so make it in ${place} too`;
    const unsaved = `${advice}; it cannot be saved: ${why}`;
    this.parts.log('error', 'CFG-UNSAVED', { error: unsaved });
    return { unsaved };
  }
}
