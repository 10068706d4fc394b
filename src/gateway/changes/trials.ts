// Runs machine.ts in a gateway: turns requests, the clock and the health of the site into its events, and carries out
// its verdicts. Except for look(), the caller holds the mutex.
import { randomBytes } from 'node:crypto';
import type { Timer } from '../../core/base/clock.ts';
import { orNull } from '../../core/base/errors.ts';
import type { Cell } from '../../core/base/metrics.ts';
import type { Mutex } from '../../core/base/mutex.ts';
import { brief } from '../../core/base/text/brief.ts';
import type { SiteHealth } from '../../features/sites/part/health.ts';
import type { HealthProblem, HealthWatch } from '../../features/sites/part/watch.ts';
import type { TrialStatus } from '../../features/sites/report.ts';
import type { Caution, ChangeResult } from '../../tools/admin/admin.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { same, valueAt, withValue } from '../config/keep.ts';
import { changedKeys } from '../config/reload.ts';
import type { DryRunsPart } from '../dry-runs/part.ts';
import { edited, type Revision } from '../edits/edits.ts';
import { invalid, type LoadKept, NotKept, reasonOf, unavailable } from '../edits/kept.ts';
import type { ChangeOptions, Common, Decided } from '../lifecycle.ts';
import { checkDeskWay } from './desk-way.ts';
import { LoginSaver } from './login-saver.ts';
import { confirmedText, type Fallback, type StandIn, type StartTerms } from './machine.ts';
import type { Proposal, Proposing } from './proposals.ts';
import { TrialsRecorder } from './recorder.ts';
import { digestOf, inForce, type KeptStorage } from './saved.ts';
import type { ConfigTrial, TrialRequest } from './trial.ts';

const LOOK_MS = 250;
/** How often going back, a write, or a kept change that was left out is tried again. */
const RETRY_MS = 5000;
/** The answer to a request must leave before the gateway ends. */
const GRACE_MS = 500;
/** A reason is part of every report of a site. */
const REASON_CHARACTERS = 300;
export const UNCONFIRMED =
  'the files were not confirmed, so the previous configuration runs; correct them, or reload to apply them';

/** The process that runs the gateway. */
export interface GatewayHost {
  /** Something starts the process again when it ends. */
  readonly isSupervised: boolean;
  restart(): void;
  /** Ends the gateway as if its start had failed, so that the last good configuration is started. */
  fail(reason: string): void;
}

export interface ApplyOptions extends ChangeOptions {
  /** The request asks only for the files to be applied, and sets no key itself. */
  readonly isReload?: boolean;
}

export interface ChangesParts extends Pick<Common, 'clock' | 'log' | 'metrics' | 'cluster'> {
  readonly load: LoadKept;
  /** Whether the gateway has started and is not stopping. */
  readonly ready: () => boolean;
  /** Null unless the gateway is a site, or has been one. */
  readonly health: () => SiteHealth | null;
  readonly review: DryRunsPart['review'];
  /** Absent in an embedding program. */
  readonly host?: GatewayHost;
  /** Set if this start does not use 50-console.conf. */
  readonly fallback?: Fallback;
}

/** The running configuration: see running.ts. */
export interface Current extends Proposing {
  revision: Revision;
  started: Loaded;
  readonly mutex: Mutex;
  readonly ok: Cell;
  apply(next: Revision, options: ApplyOptions, decided?: Decided): Promise<ChangeResult>;
  change(next: Revision, options: ChangeOptions): Promise<unknown>;
  refuse(cause: unknown, isReload: boolean): ChangeResult;
}

export function trialRequest(caution: Caution, confirmMs: number | undefined, defaultMs: number): TrialRequest {
  const { trial, by, allowLockout = false } = caution;
  const id = trial ?? randomBytes(4).toString('hex');
  const terms = { needsConfirmation: confirmMs !== undefined, allowLockout, windowMs: confirmMs ?? defaultMs };
  return { id, isNamed: trial !== undefined, by, ...terms };
}

/** What a trial has in this process besides its state. */
export class TrialRun {
  /** Null unless the site's health counts; "missing" if the gateway should run as a site and does not. */
  watch: HealthWatch | 'missing' | null = null;
  /** Each logs a kept change, once the trial has passed. */
  readonly deferred: (() => void)[] = [];
  /** Null until it has ended. */
  outcome: ChangeResult | null = null;
  resolve = (): void => {};
  readonly ended = new Promise<void>((resolve) => {
    this.resolve = resolve;
  });
}

export class Trials {
  /** Of the open trial, or of the last one. */
  run = new TrialRun();
  readonly logins: LoginSaver;
  private readonly current: Current;
  private readonly parts: ChangesParts;
  private readonly storage: KeptStorage;
  private readonly recorder: TrialsRecorder<Revision>;
  private looking: Timer | null = null;
  private retrying: Timer | null = null;
  private surviving: Timer | null = null;

  constructor(current: Current, parts: ChangesParts, storage: KeptStorage) {
    this.current = current;
    this.parts = parts;
    this.storage = storage;
    this.recorder = new TrialsRecorder(storage);
    this.logins = new LoginSaver(current, parts, this.recorder);
  }

  /** The open trial, unless it is only that of a start. */
  get asked(): ConfigTrial<Revision> | null {
    return this.open?.isUnasked === false ? this.open : null;
  }

  get leftMs(): number {
    return Math.max(0, Math.round((this.open?.endMs ?? 0) - this.parts.clock.mono()));
  }

  /** Whether something else runs in place of files that were not confirmed. */
  get hasStandIn(): boolean {
    return this.recorder.state.disk.record.files !== undefined && this.open?.hasReadFiles !== true && !this.isStart;
  }

  /** Whether those files are still as they were. */
  isUnconfirmed(): boolean {
    const files = this.hasStandIn ? this.filesWith(this.current.revision.pendingText) : null;
    return files !== null && digestOf(files) === this.recorder.state.disk.record.files?.digest;
  }

  /** Why the gateway does not run what it was given. */
  faults(): string[] {
    const { loss } = this.recorder.state.disk.record;
    const { revision, started } = this.current;
    // A reload does not bring back a key that requires a restart.
    const isLacking = started.leftOut && !same(this.asStarted(revision.effective), revision.effective.tree);
    const { leftOut } = isLacking ? started : revision.effective;
    return [
      ...(loss === undefined ? [] : [`it has started with its last good configuration: ${loss}`]),
      ...(leftOut === undefined ? [] : [leftOut.problem]),
      ...(this.hasStandIn ? [UNCONFIRMED] : []),
    ];
  }

  problem(): HealthProblem | null {
    const [trial, { watch }] = [this.open, this.run];
    if (trial?.phase === 'restarting') return { text: 'the gateway is restarting', isCertain: false };
    if (trial === null || watch === null) return null;
    if (watch === 'missing') return { text: 'the gateway does not run as a site', isCertain: false };
    // A new plugin may be meant to refuse clients.
    if (this.triesPlugins) return null;
    // Going offline for a set time is a use of confirm_within.
    return watch.uplinkProblem(!trial.request.needsConfirmation) ?? watch.workProblem();
  }

  status(): TrialStatus {
    const { asked } = this;
    const short = (text: string): string => brief(text, REASON_CHARACTERS);
    const { reverted: last } = this.recorder.state;
    if (asked === null)
      return { confirm_in_ms: null, trial: null, reverted: last && { ...last, reason: short(last.reason) } };
    const { id, by } = asked.request;
    const problem = this.problem();
    return { confirm_in_ms: this.leftMs, trial: { id, by: by?.name ?? '', problem: problem && short(problem.text) } };
  }

  /** Takes up what the last process has left on disk. */
  async start(startParts: () => Promise<unknown>): Promise<void> {
    const { current, recorder, storage } = this;
    const { fallback, log, clock } = this.parts;
    await recorder.open();
    const { record } = recorder.state.disk;
    const isAsked = fallback === undefined && record.kept?.trial !== undefined;
    if (!isAsked && !current.started.insteadOf && !current.started.leftOut) {
      const loaded = inForce(current.started, record, storage);
      current.started = loaded;
      current.revision = { ...current.revision, afterRestart: loaded, beforeEdits: loaded, effective: loaded };
    }
    current.revision = { ...current.revision, pendingText: fallback?.kept };
    await startParts();
    const { insteadOf, leftOut, config } = current.started;
    const standIn = insteadOf && this.standInFor(insteadOf, current.revision);
    const request =
      insteadOf || leftOut ? null : trialRequest({ trial: '' }, undefined, config.remoteChanges.confirmWithinMs);
    recorder.note({ kind: 'started', fallback, files: isAsked ? record.files : standIn, request, nowMs: clock.mono() });
    const { loss } = recorder.state.disk.record;
    for (const reason of [loss, insteadOf && 'the files were not confirmed', leftOut?.problem])
      if (reason) this.noteReverted(reason);
    if (fallback?.reason === null)
      log('warn', 'CFG-KEPT', { file: current.keptFile, what: 'the certificate for another key is left out' });
    const failed = fallback?.reason ? this.filesWith(fallback.failed) : null;
    if (failed !== null) this.parts.health()?.noteFailedStart(failed, fallback?.reason ?? '');
    if (this.open !== null) this.resume(this.open);
    else if (record.kept !== undefined) this.surviveAfter(config.remoteChanges.confirmWithinMs);
    await this.settle();
  }

  stop(): void {
    this.retrying?.cancel();
    this.surviving?.cancel();
    if (this.open === null) return;
    this.recorder.note({ kind: 'ended', reason: null, files: this.recorder.state.disk.record.files });
    this.close(unavailable('the gateway has stopped during the trial'));
  }

  /**
   * Applies a change, on trial if it needs one. Adds to `warnings` if a restart would not take it back. Never rejects.
   * @param isReload somebody has asked for the files as they are
   */
  async apply(proposal: Proposal, request: TrialRequest, isReload: boolean, warnings: string[]): Promise<ChangeResult> {
    const { current, recorder } = this;
    const { log, clock } = this.parts;
    const { next, reread, keeps } = proposal;
    const readsFiles = proposal.paths === undefined;
    const [before, isNew] = [current.revision, this.asked === null];
    const isAct = isReload || keeps !== undefined;
    await this.enter(request, false);
    await recorder.refresh();
    const { disk, trial } = recorder.state;
    // The disk is written before the commit, in case the change brings the process down.
    const result = await current.apply(next, { reread, isReload: readsFiles }, async () => {
      if (next === before) return;
      if (trial === null) await this.confirm(next, keeps !== undefined, readsFiles, isAct, false);
      else if (readsFiles) warnings.push(...(await this.guard(trial)));
    });
    if (!result.ok) {
      recorder.state = { ...recorder.state, disk, trial };
      if (trial !== null && isNew) this.withdraw();
      else if (trial === null && keeps !== undefined)
        current.revision = { ...current.revision, pendingText: disk.text };
    } else if (next !== before) {
      const logKept = () => keeps !== undefined && log('warn', 'CFG-KEPT', { file: current.keptFile, what: keeps });
      if (trial === null) logKept();
      else this.run.deferred.push(logKept);
      recorder.note({ kind: 'changed', request, isAct, nowMs: clock.mono() });
      if (this.open !== null) this.watch?.changed(this.open.request.allowLockout);
      if (request.needsConfirmation) log('warn', 'GW-UNCONFIRMED', { seconds: request.windowMs / 1000 });
    }
    await this.settle();
    return result;
  }

  /** Throws NotKept; the gateway then goes on as it is. */
  async restart(next: Revision, asked: TrialRequest): Promise<void> {
    const { recorder } = this;
    const { log, clock, host } = this.parts;
    const isNew = this.asked === null;
    await this.enter(asked, true);
    await recorder.refresh();
    recorder.note({ kind: 'changed', request: asked, isAct: false, nowMs: clock.mono() });
    const { request, previous } = this.open as ConfigTrial<Revision>;
    const { disk } = recorder.state;
    const differs = previous === null || !same(this.asConfirmed(previous.afterRestart), next.effective.tree);
    try {
      if (request.needsConfirmation || (request.by?.via === 'uplink' && differs)) {
        const terms = { baseline: this.watch?.baseline ?? null, allowLockout: request.allowLockout, trial: request };
        const files = previous === null ? disk.record.files : this.standInOf(previous, confirmedText(disk), true);
        await recorder.commit({ kind: 'restarting', text: next.pendingText, files, terms });
      }
    } catch (error) {
      if (isNew) this.withdraw();
      await this.settle();
      throw error instanceof NotKept ? error : new NotKept(error);
    }
    recorder.note({ kind: 'phase', phase: 'restarting' });
    log('warn', 'GW-RESTART', { user: asked.by?.name });
    clock.after(GRACE_MS, () => host?.restart());
  }

  /** Throws if a further change would hide from the open trial what its kept changes do to the desk. */
  checkAddition(next: Revision): void {
    const { asked, current } = this;
    if (asked?.request.by?.via !== 'uplink' || next.pendingText === undefined) return;
    const confirmed = asked.previous?.afterRestart ?? current.started;
    checkDeskWay(confirmed.tree, next.afterRestart.tree, next.effective.tree, asked.request.by);
  }

  /** While this is set, a healthy trial passes. */
  setConfirming(isConfirming: boolean): void {
    if (this.asked?.phase === (isConfirming ? 'open' : 'confirming'))
      this.recorder.note({ kind: 'phase', phase: isConfirming ? 'confirming' : 'open' });
  }

  /** Ends the trial if it has been decided. */
  async look(): Promise<void> {
    const { run } = this;
    if (this.judge() === null) return;
    await this.current.mutex.run(async () => {
      const verdict = this.run === run && this.parts.ready() ? this.judge() : null;
      if (verdict !== null) await (verdict === true ? this.pass() : this.fail(verdict));
    });
  }

  /** Takes the changes of the open trial back. */
  async fail(reason: string): Promise<ChangeResult> {
    const { current, recorder } = this;
    const { log, clock, host } = this.parts;
    const { previous, hasReadFiles } = this.open as ConfigTrial<Revision>;
    if (previous === null && host !== undefined) {
      recorder.note({ kind: 'phase', phase: 'restarting' });
      clock.after(GRACE_MS, () => host.fail(reason));
      return { ok: true };
    }
    let { files } = recorder.state.disk.record;
    try {
      if (previous !== null) await current.change(previous, { reread: false });
    } catch (cause) {
      const error = reasonOf(cause);
      log('error', 'GW-RELOAD-FAILED', { error });
      recorder.note({ kind: 'postponed', endMs: clock.mono() + RETRY_MS });
      return invalid(error);
    }
    try {
      if (previous !== null && hasReadFiles) files = this.standInOf(previous, previous.pendingText);
    } catch {
      // guard() has warned of it.
    }
    recorder.note({ kind: 'ended', reason: previous && reason, files });
    await this.settle();
    if (previous !== null) this.noteReverted(reason);
    this.close({ ok: false, why: 'reverted', message: reason });
    return { ok: true };
  }

  // ---- inside

  private get open(): ConfigTrial<Revision> | null {
    return this.recorder.state.trial;
  }

  private get isStart(): boolean {
    return this.open?.previous === null;
  }

  private get triesPlugins(): boolean {
    return this.open?.isUnasked === true && this.recorder.state.disk.record.kept?.hasNewPlugins === true;
  }

  private get watch(): HealthWatch | null {
    return this.run.watch === 'missing' ? null : this.run.watch;
  }

  /** Before a change: begins the trial that it needs, unless one is open. */
  private async enter(request: TrialRequest, isRestart: boolean): Promise<void> {
    const { current, parts, recorder } = this;
    const isRemote = request.by?.via === 'uplink';
    // The trial of a start cannot go back over a later change.
    if (this.open?.isUnasked && this.problem() === null && this.watch?.hasHeard() !== false) await this.pass();
    else if (this.open?.isUnasked) this.withdraw();
    if (this.open === null && (isRemote || isRestart || request.needsConfirmation)) {
      recorder.note({ kind: 'began', request, previous: current.revision, nowMs: parts.clock.mono() });
      this.beginRun();
    }
    if (this.open !== null && isRemote) this.run.watch ??= parts.health()?.watch() ?? null;
  }

  private beginRun(): void {
    this.run = new TrialRun();
    this.looking = this.parts.clock.every(LOOK_MS, () => void this.look());
  }

  /** The trial of a start. */
  private resume({ isUnasked, request }: ConfigTrial): void {
    const { current, recorder } = this;
    const { health } = this.parts;
    const { baseline = null, allowLockout = false } = recorder.state.disk.record.kept ?? {};
    this.beginRun();
    if (baseline !== null && (current.started.config.site !== null || !isUnasked)) {
      // Weeks later, the same clients and peers need not be there.
      const expected = isUnasked ? { ...baseline, clients: [], peers: {} } : baseline;
      this.run.watch = health()?.watch(expected) ?? 'missing';
    }
    this.watch?.changed(allowLockout);
    if (!isUnasked || this.run.watch === 'missing') return;
    // The uplink is confirmed, so neither a silent broker nor a later power cut is the fault of the changes.
    recorder.note({ kind: 'postponed', endMs: Number.POSITIVE_INFINITY });
    this.surviveAfter(request.windowMs);
  }

  private surviveAfter(ms: number): void {
    const { current, recorder } = this;
    this.surviving = this.parts.clock.after(ms, () => {
      void current.mutex.run(() => {
        recorder.note({ kind: 'survived' });
        return this.settle();
      });
    });
  }

  private judge(): ConfigTrial['verdict'] {
    const { open, watch, recorder } = this;
    if (open === null) return null;
    const isHeard = watch?.hasHeard(open.request.by) !== false;
    const look = { problem: this.problem(), hasWork: watch?.hasWork === true || this.triesPlugins, isHeard };
    recorder.note({ kind: 'looked', look, nowMs: this.parts.clock.mono() });
    return this.open?.verdict ?? null;
  }

  private async pass(): Promise<void> {
    const { revision } = this.current;
    const { previous, request, isUnasked, hasReadFiles, isAct } = this.open as ConfigTrial<Revision>;
    const keeps = revision.pendingText !== undefined && revision.pendingText !== previous?.pendingText;
    try {
      await this.confirm(revision, keeps && !isUnasked, hasReadFiles, isAct, request.allowLockout);
    } catch (error) {
      return void (await this.fail(reasonOf(error)));
    }
    await this.settle();
    if (request.needsConfirmation) this.parts.log('warn', 'GW-CONFIRMED');
    this.close({ ok: true });
    for (const step of this.run.deferred) step();
  }

  /** Throws NotKept. */
  private confirm(next: Revision, keeps: boolean, hasReadFiles: boolean, isAct: boolean, allowLockout: boolean) {
    const { cluster, health } = this.parts;
    // A standby has no uplink, and that is not its fault.
    const baseline = keeps && cluster === undefined ? (health()?.baseline() ?? null) : null;
    const terms: StartTerms = { baseline, allowLockout };
    return this.recorder.commit({
      kind: 'confirmed',
      text: keeps ? next.pendingText : undefined,
      terms,
      hasReadFiles,
      isAct,
    });
  }

  /** Makes a restart go back, should a person's files be part of the trial. Returns a warning if it cannot. */
  private async guard({ previous }: ConfigTrial<Revision>): Promise<string[]> {
    const { recorder } = this;
    let { files } = recorder.state.disk.record;
    let error: unknown = null;
    try {
      if (previous !== null) files = this.standInOf(previous, previous.pendingText);
    } catch (cause) {
      error = new NotKept(cause);
    }
    recorder.note({ kind: 'rereading', files });
    if (files !== undefined) error ??= await recorder.flush();
    return error === null ? [] : [`a restart would not return to the previous configuration: ${reasonOf(error)}`];
  }

  /** Ends the trial without a verdict. */
  private withdraw(): void {
    this.recorder.note({ kind: 'ended', reason: null, files: this.recorder.state.disk.record.files });
    this.close({ ok: true });
  }

  private close(outcome: ChangeResult): void {
    this.looking?.cancel();
    this.watch?.stop(outcome.ok);
    this.run.outcome = outcome;
    this.run.resolve();
  }

  private noteReverted(reason: string): void {
    this.current.ok.value = 0;
    this.parts.log('error', 'GW-REVERTED', { reason });
  }

  /**
   * What a start needs in order to run `previous`; undefined if the files with these kept changes say that anyway.
   * @param isRestart the keys that wait for a restart count too
   */
  private standInOf(previous: Revision, kept: string | undefined, isRestart = false): StandIn | undefined {
    const files = this.filesWith(kept);
    if (files === null) return this.recorder.state.disk.record.files;
    const wanted = isRestart ? this.asConfirmed(previous.afterRestart) : previous.afterRestart.tree;
    return same(files.tree, wanted) ? undefined : this.standInFor(files, previous);
  }

  private standInFor(files: Loaded, { afterRestart }: Revision): StandIn {
    return this.storage.standIn(files, this.asConfirmed(afterRestart));
  }

  /** The files as they are now; null if they are invalid. */
  private filesWith(kept: string | undefined): Loaded | null {
    return orNull(() => this.parts.load([], kept));
  }

  /** The tree with the values that are really in force for the keys that wait for a restart. */
  private asStarted({ tree }: Loaded): Tree {
    const started = this.current.started.tree;
    const waiting = changedKeys(started, tree).filter(({ restart }) => restart);
    return waiting.reduce((rest, { path }) => withValue(rest, path, valueAt(started, path)), tree);
  }

  /** The same, but plugins that were kept stay although they do not run yet. */
  private asConfirmed(afterRestart: Loaded): Tree {
    const waits = this.recorder.state.disk.record.kept?.hasNewPlugins ?? this.current.started.leftOut?.closing;
    return waits
      ? withValue(this.asStarted(afterRestart), ['plugins'], afterRestart.tree.plugins)
      : this.asStarted(afterRestart);
  }

  /** Brings the disk in line with what runs, and what runs with what was kept: now, or as soon as that is possible. */
  private async settle(isRetry = false): Promise<void> {
    const { current, recorder } = this;
    const lags = recorder.lags && (await recorder.flush()) !== null;
    const { beforeEdits, edits, effective } = current.revision;
    if (isRetry && this.open === null && canHeal(effective)) {
      const whole = { ...current.revision, effective: edits.reduce(edited, beforeEdits) };
      // The fault goes on saying why it fails.
      await current.change(whole, { reread: true }).then(
        () => Object.assign(current.ok, { value: 1 }),
        () => {},
      );
    }
    if (!lags && this.asked === null) current.revision = { ...current.revision, pendingText: undefined };
    this.retrying?.cancel();
    if (!lags && !canHeal(current.revision.effective)) return;
    this.retrying = this.parts.clock.after(RETRY_MS, () => {
      if (this.parts.ready()) void current.mutex.run(() => this.settle(true));
    });
  }
}

/** Whether what a start has left out can return without another start. */
function canHeal({ leftOut }: Loaded): boolean {
  return leftOut !== undefined && leftOut.whole !== null && leftOut.closing === undefined;
}
