// A running gateway's configuration, and where the next one comes from: the files (SIGHUP, REST, the library), keys set
// at run time, or an edit of one bridge or rule. Every change waits its turn here and then goes through lifecycle.ts,
// so it is applied as a whole or not at all. A change may be put on probation: unless it is confirmed in time, the
// configuration from before it returns, and stays until the files change or an admin reloads.

import { dirname } from 'node:path';
import type { Caution, ChangeResult, ConfigControl, JsonObject } from '../admin/admin.ts';
import type { Timer } from '../base/clock.ts';
import { errorText } from '../base/errors.ts';
import type { Cell } from '../base/metrics.ts';
import { Mutex } from '../base/mutex.ts';
import type { Config, Loaded, Tree } from '../config/config.ts';
import { keptText, readKept, same, valueAt } from '../config/keep.ts';
import { formatProblem } from '../config/problem.ts';
import { type Change, diffConfig } from '../config/reload.ts';
import { type BlockNode, textNode, withNode } from '../config/text/node.ts';
import { parseDuration } from '../config/values.ts';
import { type Edit, type Editor, type EditRequester, edited } from './edits.ts';
import {
  checkWritable,
  invalid,
  KeptFile,
  keptPath,
  type LoadKept,
  NO_FILE,
  notKept,
  type Plan,
  reasonOf,
} from './kept.ts';
import {
  type ChangeOptions,
  CommitError,
  type Common,
  type Degradation,
  type Effects,
  type Lifecycle,
} from './lifecycle.ts';
import { digestOf, PreviousFile } from './probation.ts';

export interface RunningConfigParts extends Pick<Common, 'clock' | 'log' | 'metrics'> {
  /**
   * Rereads the configuration with `set` overrides; `kept` as in LoadOptions. Throws like loadConfig, and for settings
   * that cannot run here.
   */
  readonly load: LoadKept;
  readonly lifecycle: () => Lifecycle;
  /** Whether the gateway has started and is not stopping. */
  readonly ready: () => boolean;
}

/** A configuration, and what it is made of. */
interface Revision {
  /** The files with `set`. */
  readonly files: Loaded;
  /** Keys set through REST; they override the files until the next restart. */
  readonly set: ReadonlyMap<string, string>;
  /** At most one for each path. */
  readonly edits: readonly Edit[];
  /** `files` with `edits`. */
  readonly loaded: Loaded;
}

/** The time in which changes must be confirmed. */
interface Probation {
  readonly previous: Revision;
  /** 50-console.conf at that time. */
  readonly keptText: string | null;
  /** `unconfirmed` at that time. */
  readonly unconfirmed: string | null;
  /** The irreversible steps of its edits, taken at the confirmation. */
  readonly deferred: (() => void)[];
  /** Monotonic milliseconds. */
  endMs: number;
  timer: Timer | null;
}

/** Caution, with its duration read. */
interface Manner {
  readonly dryRun?: boolean;
  readonly confirmMs?: number;
}

type Values = ReadonlyMap<string, string | number | boolean>;

/** How often the parts try again what they could not set up. */
const RETRY_MS = 1000;
/** How often a return to the previous configuration is tried again. */
const REVERT_MS = 5000;
const LONGEST_PROBATION_MS = 86_400_000;
/** Clients that a report names; it counts all. */
const NAMED_CLIENTS = 1000;
const NO_PROBATION = 'no change is waiting for a confirmation';
const UNCONFIRMED =
  'the files were not confirmed, so the previous configuration runs; correct them, or reload to apply them';

const OK = {
  name: 'tidegate_config_ok',
  text: '1 if the last configuration reload succeeded, 0 if it failed or was only partly applied',
  type: 'gauge',
  unit: 'none',
} as const;
const RELOADS = {
  name: 'tidegate_config_reloads_total',
  text: 'Reloads of the configuration by their outcome: applied, partly, refused',
  type: 'counter',
  unit: 'items',
} as const;

export class RunningConfig implements Editor {
  private revision: Revision;
  private readonly parts: RunningConfigParts;
  /** The startup configuration, still in effect for settings that require a restart. */
  private started: Loaded;
  private readonly ok: Cell;
  private readonly mutex = new Mutex();
  private readonly kept: KeptFile;
  private retry: Timer | null = null;
  private readonly previous: PreviousFile;
  private probation: Probation | null = null;
  /** Digest of files that were taken back for want of a confirmation; null if the files are in force. */
  private unconfirmed: string | null = null;

  constructor(loaded: Loaded, parts: RunningConfigParts) {
    this.revision = { files: loaded, set: new Map(), edits: [], loaded };
    this.started = loaded;
    this.parts = parts;
    this.kept = new KeptFile(keptPath(loaded), parts.load, parts.log);
    this.previous = new PreviousFile(this.folder);
    this.ok = parts.metrics.cell(OK);
    for (const outcome of ['applied', 'partly', 'refused']) parts.metrics.cell(RELOADS, { outcome });
    this.ok.value = 1;
  }

  get loaded(): Loaded {
    return this.revision.loaded;
  }

  /** `loaded`, unless it is on probation or stands in for files that were taken back. */
  get confirmed(): Loaded | null {
    return this.probation === null && this.unconfirmed === null ? this.loaded : null;
  }

  get config(): Config {
    return this.loaded.config;
  }

  /** The drop-in folder next to the configuration file; null = none. */
  get folder(): string | null {
    return this.kept.file === null ? null : dirname(this.kept.file);
  }

  /** The change from no configuration. Throws what a part throws. */
  async start(): Promise<void> {
    try {
      await this.mutex.run(async () => {
        await this.avoidUnconfirmed();
        await this.parts.lifecycle().change(this.loaded, { reread: true });
      });
    } catch (error) {
      throw error instanceof CommitError ? error.cause : error;
    }
    this.retryLater();
  }

  stop(): void {
    this.retry?.cancel();
    this.probation?.timer?.cancel();
  }

  faults(): Degradation[] {
    return this.unconfirmed === null ? [] : [{ part: 'configuration', problem: UNCONFIRMED }];
  }

  /** Rereads the files and applies the differences; edits end. Never rejects. */
  reload(caution: Caution = {}): Promise<ChangeResult> {
    return this.cautiously(caution, (manner) => this.apply(() => this.read(this.revision.set, []), manner));
  }

  /** Like reload(), but leaves files that were not confirmed alone: log rotation sends the same signal. */
  reloadOnSignal(): Promise<ChangeResult> {
    return this.mutex.run(() =>
      this.apply(() => (this.isUnconfirmed() ? this.revision : this.read(this.revision.set, []))),
    );
  }

  /** Ends a probation and keeps its changes. */
  confirm(): Promise<ChangeResult> {
    return this.mutex.run(async () => {
      if (this.probation === null) return invalid(NO_PROBATION);
      try {
        await this.previous.remove();
      } catch (error) {
        return { ok: false, why: 'unavailable', message: errorText(error) };
      }
      const { timer, deferred } = this.probation;
      timer?.cancel();
      this.probation = null;
      this.parts.log('warn', 'GW-CONFIRMED');
      for (const finish of deferred) finish();
      return { ok: true };
    });
  }

  /** Ends a probation at once and takes its changes back. */
  revert(): Promise<ChangeResult> {
    return this.mutex.run(async () =>
      this.probation === null ? invalid(NO_PROBATION) : this.revertNow(this.probation),
    );
  }

  edit(what: string, keep: boolean, caution: Caution, request: EditRequester): Promise<ChangeResult> {
    return this.cautiously(caution, async (manner) => {
      const asked = request(this.loaded);
      if ('ok' in asked) return asked;
      if (!keep || manner.dryRun) return this.editNow(asked.edit, manner, asked.finish);
      // Writing to the files would make them pass for corrected.
      if (this.isUnconfirmed()) return invalid(UNCONFIRMED);
      return this.kept.change(what, (kept, load) => {
        const plan = asked.plan(kept, load);
        return { ...plan, apply: (files) => this.editNow(plan.edit?.(files) ?? asked.edit, manner, asked.finish) };
      });
    });
  }

  documentAt(path: readonly string[]): BlockNode | null {
    return this.revision.edits.find((edit) => same(edit.path, path))?.block?.node ?? null;
  }

  /** For REST and console. The caller supplies `keys`, since only it needs to load the schema. */
  control(): Omit<ConfigControl, 'keys'> {
    return {
      current: () => this.loaded.config,
      view: () => this.loaded.masked as JsonObject,
      reload: (caution) => this.reload(caution),
      set: (values, keep = false, caution = {}) => this.cautiously(caution, (manner) => this.set(values, keep, manner)),
      check: (values) => this.mutex.run(() => this.set(values, false, { dryRun: true })),
      patch: (patch, caution) => this.cautiously(caution, (manner) => this.patch(patch, manner)),
      keptFile: () => this.kept.file,
      confirm: () => this.confirm(),
      revert: () => this.revert(),
      confirmInMs: () => this.confirmInMs(),
    };
  }

  // ---- inside

  /** Runs `work` in its turn, on probation if that is asked for. */
  private cautiously(caution: Caution, work: (manner: Manner) => Promise<ChangeResult>): Promise<ChangeResult> {
    const { dryRun = false, confirmWithin } = caution;
    const confirmMs = confirmWithin === undefined ? undefined : (parseDuration(confirmWithin, 's') ?? 0);
    return this.mutex.run(async () => {
      if (confirmMs !== undefined && (confirmMs <= 0 || confirmMs > LONGEST_PROBATION_MS))
        return invalid('confirm_within: a duration such as 2m expected, at most 24h');
      if (confirmMs === undefined || dryRun) return work({ dryRun });
      const before = this.probation;
      const { revision: previous, unconfirmed } = this;
      const keptText = await this.kept.text().catch(() => null);
      this.probation ??= { previous, keptText, unconfirmed, deferred: [], endMs: 0, timer: null };
      const result = await work({ confirmMs });
      if (!result.ok && before === null) await this.endProbation(this.probation);
      return result;
    });
  }

  private async set(values: Values, keep: boolean, manner: Manner): Promise<ChangeResult> {
    if (this.isUnconfirmed()) return invalid(UNCONFIRMED);
    const what = [...values.keys()].join(' ');
    if (keep && !manner.dryRun)
      return this.kept.change(what, (tree, load) => this.planKeys(values, tree, load, manner));
    const set = new Map(this.revision.set);
    for (const [name, value] of values) set.set(name, String(value));
    return this.apply(() => this.read(set, this.revision.edits), manner);
  }

  private async patch(patch: Tree, manner: Manner): Promise<ChangeResult> {
    if (this.isUnconfirmed()) return invalid(UNCONFIRMED);
    if (this.kept.file === null) return invalid(NO_FILE);
    const { load } = this.parts;
    const { set, edits } = this.revision;
    try {
      const { patched } = await import('./patch.ts');
      const { tree, keys } = await patched(readKept(this.kept.file), patch, load);
      const left = new Map([...set].filter(([name]) => !keys.some((key) => `${name}.`.startsWith(`${key}.`))));
      if (!manner.dryRun) {
        const apply = (): Promise<ChangeResult> => this.apply(() => this.read(left, edits), manner);
        return await this.kept.change(keys.join(' '), () => ({ tree, holds: () => true, apply }));
      }
      const text = keptText(tree);
      const next = this.read(left, edits, text);
      const upToDate = diffConfig(this.loaded, next.loaded).length + diffConfig(load([]), load([], text)).length === 0;
      const unwritable = upToDate ? undefined : await checkWritable(this.kept.file).catch(notKept);
      const result = unwritable ?? (await this.apply(() => next, manner));
      return result.ok ? { ok: true, report: { ...result.report, upToDate } } : result;
    } catch (error) {
      return invalid(reasonOf(error));
    }
  }

  /** Keys written to the file no longer need their run-time overrides. */
  private planKeys(values: Values, kept: BlockNode, load: LoadKept, manner: Manner): Plan {
    let tree = kept;
    const words: string[] = [];
    const left = new Map(this.revision.set);
    for (const [name, value] of values) {
      const text = String(value);
      tree = withNode(tree, name.split('.'), textNode(text, kept.at));
      words.push(`${name}=${text}`);
      left.delete(name);
    }
    return {
      tree,
      holds: (next, text) => same(next.tree, load(words, text).tree),
      apply: () => this.apply(() => this.read(left, this.revision.edits), manner),
    };
  }

  /** Throws like loadConfig. An edit ends when the files change its block. */
  private read(set: ReadonlyMap<string, string>, wanted: readonly Edit[], kept?: string): Revision {
    const files = this.parts.load(
      [...set].map(([name, value]) => `${name}=${value}`),
      kept,
    );
    const edits = wanted.filter(({ path }) => same(valueAt(this.revision.files.tree, path), valueAt(files.tree, path)));
    return { files, set, edits, loaded: edits.reduce(edited, files) };
  }

  /** Applies what `read` returns, with every file it names, and logs and counts the outcome. */
  private async apply(read: () => Revision, { dryRun = false, confirmMs }: Manner = {}): Promise<ChangeResult> {
    const { log } = this.parts;
    const before = this.revision;
    const warnings: string[] = [];
    let next: Revision;
    let effects: Effects;
    try {
      next = read();
      // First, in case the change brings the process down.
      if (!dryRun) warnings.push(...(await this.savePrevious()));
      effects = await this.change(next, { reread: true, dryRun });
    } catch (cause) {
      const error = reasonOf(cause);
      if (dryRun) return invalid(error);
      log('error', 'GW-RELOAD-FAILED', { error });
      this.count('refused');
      return invalid(error);
    }
    warnings.push(...next.loaded.warnings.map((warning) => formatProblem(warning)), ...effects.warnings);
    const report = this.report(before.loaded, next.loaded, effects, dryRun);
    const disconnects = [...effects.disconnects]
      .slice(0, NAMED_CLIENTS)
      .map(([clientId, reason]) => ({ clientId, reason }));
    if (dryRun) return { ok: true, report: { ...report, disconnects, warnings, dryRun } };
    if (next !== before) await this.filesApply();
    for (const at of warnings) log('warn', 'CFG-WARNING', { at });
    this.count(report.failed.length === 0 ? 'applied' : 'partly');
    log(report.failed.length === 0 ? 'warn' : 'error', 'GW-RELOAD', report);
    return { ok: true, report: { ...report, disconnects, warnings, ...this.awaitConfirmation(confirmMs) } };
  }

  private report(before: Loaded, next: Loaded, effects: Effects, dryRun: boolean) {
    const { usersAdded, usersRemoved, usersChanged, restarts, disconnects } = effects;
    const needRestart = diffConfig(this.started, next).filter((change) => change.restart);
    const pending = dryRun ? [] : this.parts.lifecycle().pending();
    return {
      changed: diffConfig(before, next).map(nameOf),
      restarts,
      usersAdded,
      usersRemoved,
      usersChanged,
      clientsDropped: Math.max(effects.clientsDropped, disconnects.size),
      needRestart: needRestart.map(nameOf),
      failed: pending.map(({ part }) => part),
    };
  }

  /** Has a report only for a dry run and on probation. */
  private async editNow(edit: Edit, { dryRun = false, confirmMs }: Manner, finish = () => {}): Promise<ChangeResult> {
    const { revision, probation } = this;
    const edits = [...revision.edits.filter(({ path }) => !same(path, edit.path)), edit];
    try {
      const next = { ...revision, edits, loaded: edited(revision.loaded, edit) };
      const unsaved = dryRun ? [] : await this.savePrevious();
      const { restarts, warnings } = await this.change(next, { reread: false, dryRun });
      if (dryRun) return { ok: true, report: { restarts, warnings, dryRun } };
      if (probation !== null) {
        probation.deferred.push(finish);
        return { ok: true, report: { warnings: [...unsaved, ...warnings], ...this.awaitConfirmation(confirmMs) } };
      }
    } catch (error) {
      return invalid(reasonOf(error));
    }
    finish();
    return { ok: true };
  }

  /** Throws if the change is refused; the present configuration is then in force. */
  private async change(next: Revision, options: ChangeOptions): Promise<Effects> {
    if (!this.parts.ready()) throw new Error('the gateway is not running');
    const lifecycle = this.parts.lifecycle();
    const before = this.revision;
    try {
      return await lifecycle.change(next.loaded, options, () => {
        this.revision = next;
      });
    } catch (error) {
      if (error instanceof CommitError) {
        this.revision = before;
        await lifecycle.change(before.loaded, { reread: false }).catch(() => {});
      }
      throw error;
    } finally {
      this.retryLater();
    }
  }

  /** Heals what is pending by a change to the same configuration. */
  private retryLater(): void {
    const { clock, lifecycle } = this.parts;
    this.retry?.cancel();
    if (lifecycle().pending().length === 0) return;
    this.retry = clock.after(RETRY_MS, () => {
      this.mutex.run(() => this.change(this.revision, { reread: false })).catch(() => {});
    });
  }

  // ---- probation

  confirmInMs(): number | null {
    const { probation } = this;
    return probation === null ? null : Math.max(0, Math.round(probation.endMs - this.parts.clock.mono()));
  }

  /** After a change: sets the deadline if the change has one. Returns the time left, for its report. */
  private awaitConfirmation(confirmMs: number | undefined): JsonObject {
    if (confirmMs !== undefined) {
      this.parts.log('warn', 'GW-UNCONFIRMED', { seconds: confirmMs / 1000 });
      this.revertIn(confirmMs);
    }
    const confirmInMs = this.confirmInMs();
    return confirmInMs === null ? {} : { confirmInMs };
  }

  private revertIn(delayMs: number): void {
    const { probation } = this;
    const { clock, ready } = this.parts;
    if (probation === null || !ready()) return;
    probation.timer?.cancel();
    probation.endMs = clock.mono() + delayMs;
    const timer = clock.after(delayMs, () => {
      // A confirmation or a new deadline may be ahead in the line.
      void this.mutex.run(async () => this.probation?.timer === timer && this.revertNow(probation));
    });
    probation.timer = timer;
  }

  private async revertNow(probation: Probation): Promise<ChangeResult> {
    const { log } = this.parts;
    try {
      await this.change(probation.previous, { reread: false });
    } catch (cause) {
      const error = reasonOf(cause);
      log('error', 'GW-RELOAD-FAILED', { error });
      this.revertIn(REVERT_MS);
      return invalid(error);
    }
    log('error', 'GW-REVERTED');
    this.ok.value = 0;
    await this.kept.restore(probation.keptText);
    await this.endProbation({ ...probation, unconfirmed: this.changedSince(probation.previous) });
    return { ok: true };
  }

  /** With the previous configuration in force. */
  private async endProbation({ timer, unconfirmed }: Probation): Promise<void> {
    timer?.cancel();
    this.probation = null;
    this.unconfirmed = unconfirmed;
    const saving = unconfirmed === null ? this.previous.remove() : this.previous.save(this.loaded, unconfirmed);
    // savePrevious() has reported a folder that cannot be written.
    await saving.catch(() => {});
  }

  /** On probation, makes a restart return to the previous configuration. Returns a warning if it cannot. */
  private async savePrevious(): Promise<string[]> {
    if (this.probation === null) return [];
    try {
      const { previous, keptText: kept } = this.probation;
      const files = this.changedSince(previous);
      await (files === null ? this.previous.remove() : this.previous.save(previous.loaded, files, kept));
      return [];
    } catch (error) {
      return [`a restart would not return to the previous configuration: ${reasonOf(error)}`];
    }
  }

  /** The files are in force again. */
  private async filesApply(): Promise<void> {
    if (this.unconfirmed !== null && this.probation === null) await this.previous.remove().catch(() => {});
    this.unconfirmed = null;
  }

  private async avoidUnconfirmed(): Promise<void> {
    const { log } = this.parts;
    try {
      const files = this.loaded.insteadOf ?? this.loaded;
      const loaded = await this.previous.insteadOf(files);
      if (loaded === null) return await this.previous.remove().catch(() => {});
      this.unconfirmed = digestOf(files);
      this.revision = { ...this.revision, files: loaded, loaded };
      this.started = loaded;
      this.ok.value = 0;
      log('error', 'GW-REVERTED');
      await this.takeBackKept();
    } catch (error) {
      log('error', 'GW-INTERNAL', { part: 'previous configuration', error: reasonOf(error) });
    }
  }

  /**
   * After a restart on probation, removes what was kept in that time, as a revert does. An operator who is far away
   * could not correct that file.
   */
  private async takeBackKept(): Promise<void> {
    const kept = await this.previous.keptText();
    if (kept === undefined || kept === (await this.kept.text())) return;
    await this.kept.restore(kept);
    const revision = this.read(new Map(), []);
    if (diffConfig(this.loaded, revision.files).length > 0) {
      this.unconfirmed = digestOf(revision.files);
      return this.previous.save(this.loaded, this.unconfirmed);
    }
    this.revision = revision;
    await this.filesApply();
  }

  private isUnconfirmed(): boolean {
    return this.unconfirmed !== null && this.unconfirmed === this.digest();
  }

  /** The digest of the files; null if they are those of `revision`. */
  private changedSince({ set, files }: Revision): string | null {
    return this.digest(set) === digestOf(files) ? null : this.digest();
  }

  /** Of the files as they are now; null if they are invalid. */
  private digest(set: Revision['set'] = new Map()): string | null {
    try {
      return digestOf(this.read(set, []).files);
    } catch {
      return null;
    }
  }

  private count(outcome: 'applied' | 'partly' | 'refused'): void {
    this.parts.metrics.cell(RELOADS, { outcome }).value++;
    this.ok.value = outcome === 'applied' ? 1 : 0;
  }
}

function nameOf({ part, name }: Change): string {
  return name === null ? part : `${part}.${name}`;
}
