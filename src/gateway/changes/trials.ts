// Runs the one trial of a gateway: begins it, looks at it until trial.ts has judged it, and then keeps its changes or
// takes them back. Also takes up what the last process has left on disk. Except for look(), the caller holds the mutex.
import type { ChangeResult } from '../../admin/admin.ts';
import type { TrialStatus } from '../../admin/sites/report.ts';
import { brief } from '../../base/brief.ts';
import type { Timer } from '../../base/clock.ts';
import type { Cell } from '../../base/metrics.ts';
import type { Mutex } from '../../base/mutex.ts';
import type { Loaded } from '../../config/config.ts';
import { same, valueAt } from '../../config/keep.ts';
import type { Revision } from '../edits.ts';
import { invalid, type LoadKept, reasonOf, unavailable } from '../kept.ts';
import type { ChangeOptions, Common, Decided } from '../lifecycle.ts';
import type { SiteHealth } from '../sites/health.ts';
import type { Fallback } from './fallback.ts';
import type { LastGood, StartedWith } from './last-good.ts';
import type { Proposal, Proposing } from './proposals.ts';
import { digestOf, type Unproven } from './saved.ts';
import { ConfigTrial, type TrialRequest, trialRequest } from './trial.ts';

const LOOK_MS = 250;
/** How often going back, or restoring 50-console.conf, is tried again. */
const RETRY_MS = 5000;
/** The answer to a request must leave before the gateway ends. */
const FAREWELL_MS = 500;
/** A reason is part of every report of a site. */
const REASON_CHARACTERS = 300;

/** The process that runs the gateway. */
export interface GatewayHost {
  /** Something starts the process again when it ends. */
  readonly isSupervised: boolean;
  restart(): void;
  /** Ends the gateway as if its start had failed, so that the last good configuration is started. */
  fail(reason: string): void;
}

export interface ChangesParts extends Pick<Common, 'clock' | 'log' | 'metrics' | 'cluster'> {
  readonly load: LoadKept;
  /** Whether the gateway has started and is not stopping. */
  readonly ready: () => boolean;
  /** Null unless the gateway is a site, or has been one. */
  readonly health: () => SiteHealth | null;
  /** Absent in an embedding program. */
  readonly host?: GatewayHost;
  /** Set if this start does not use 50-console.conf. */
  readonly fallback?: Fallback;
}

/** The running configuration: see running.ts. */
export interface Current extends Proposing, StartedWith {
  revision: Revision;
  started: Loaded;
  readonly mutex: Mutex;
  readonly ok: Cell;
  apply(next: Revision, options: ChangeOptions, decided?: Decided): Promise<ChangeResult>;
  change(next: Revision, options: ChangeOptions): Promise<unknown>;
  refuse(cause: unknown, isReload: boolean): ChangeResult;
}

export class Trials {
  /** Why this process runs the last good configuration; null once there has been a change. */
  failedStart: string | null = null;
  private readonly current: Current;
  private readonly lastGood: LastGood;
  private readonly parts: ChangesParts;
  private open: ConfigTrial | null = null;
  private reverted: TrialStatus['reverted'];
  private looking: Timer | null = null;
  private restoring: Timer | null = null;

  constructor(current: Current, lastGood: LastGood, parts: ChangesParts) {
    this.current = current;
    this.lastGood = lastGood;
    this.parts = parts;
  }

  /** The open trial, unless it is only that of a start. */
  get asked(): ConfigTrial | null {
    return this.open?.isUnasked === false ? this.open : null;
  }

  status(): TrialStatus {
    const { asked, reverted } = this;
    if (asked === null) return { confirm_in_ms: null, trial: null, reverted };
    const { id, by } = asked.request;
    const problem = asked.problem()?.text;
    const trial = { id, by: by?.name ?? '', problem: problem === undefined ? null : brief(problem, REASON_CHARACTERS) };
    return { confirm_in_ms: asked.leftMs, trial };
  }

  async start(startParts: () => Promise<unknown>): Promise<void> {
    const { current, lastGood } = this;
    const { fallback, log } = this.parts;
    current.revision = { ...current.revision, kept: fallback?.kept };
    const unproven = fallback === undefined ? await lastGood.unproven() : undefined;
    if (unproven?.trial === undefined) await this.avoidUnconfirmed();
    await startParts();
    if (unproven !== undefined) this.resume(unproven);
    if (fallback === undefined) return;
    if (fallback.reason !== null) {
      this.failedStart = `it has started with its last good configuration: ${fallback.reason}`;
      this.noteReverted(fallback.trial ?? '', fallback.reason);
    } else log('warn', 'CFG-KEPT', { file: current.keptFile, what: 'the certificate for another key is left out' });
    await this.restore();
  }

  stop(): void {
    this.restoring?.cancel();
    if (this.open !== null) this.close(this.open, unavailable('the gateway has stopped during the trial'));
  }

  /** Before a change. Returns the trial that it is part of; null if it needs none. */
  async enter(request: TrialRequest, isRestart = false): Promise<ConfigTrial | null> {
    const { current, parts, open } = this;
    const isRemote = request.by?.via === 'uplink';
    // The trial of a start cannot go back over a later change.
    if (open?.isUnasked && open.problem() === null && open.watch?.hasHeard() !== false) await this.pass(open);
    else if (open?.isUnasked) this.close(open, { ok: true });
    if (this.open === null && (isRemote || isRestart || request.needsConfirmation))
      this.begin(new ConfigTrial(request, current.revision, parts.clock));
    if (this.open !== null && isRemote) this.open.watch ??= parts.health()?.watch() ?? null;
    return this.open;
  }

  /** Makes a restart go back, should a person's files be part of the trial. Returns a warning if it cannot. */
  async readsFiles(trial: ConfigTrial): Promise<string[]> {
    trial.hasReadFiles = true;
    try {
      if (trial.previous !== null) await this.lastGood.guard(trial.previous);
      return [];
    } catch (error) {
      return [`a restart would not return to the previous configuration: ${reasonOf(error)}`];
    }
  }

  /** The change that began the trial was refused. */
  async withdraw(trial: ConfigTrial): Promise<void> {
    this.close(trial, { ok: true });
    await this.lastGood.saveInstead(this.current.revision).catch(() => {});
  }

  /** After a change. */
  async applied({ reread, keeps, finish }: Proposal, request: TrialRequest): Promise<void> {
    const { current, lastGood, open } = this;
    const { log } = this.parts;
    const steps = [
      () => keeps !== undefined && log('warn', 'CFG-KEPT', { file: current.keptFile, what: keeps }),
      finish,
    ];
    this.failedStart = null;
    if (reread) lastGood.unconfirmed = null;
    if (open === null) {
      if (keeps !== undefined) current.revision = { ...current.revision, kept: undefined };
      if (reread) await lastGood.saveInstead(current.revision).catch(() => {});
      for (const step of steps) step?.();
      return;
    }
    open.deferred.push(...steps.filter((step) => step !== undefined));
    open.changed(request);
    if (request.needsConfirmation) log('warn', 'GW-UNCONFIRMED', { seconds: request.windowMs / 1000 });
  }

  /** Writes the kept changes of a revision. Returns a function that puts the old ones back. Throws NotKept. */
  async keep(revision: Revision, allowLockout: boolean): Promise<() => Promise<void>> {
    const { current, lastGood, parts } = this;
    const kept = await lastGood.textOf(current.revision);
    // A standby has no uplink, and that is not its fault.
    const baseline = parts.cluster === undefined ? (parts.health()?.baseline() ?? null) : null;
    await lastGood.keep(revision, { baseline, allowLockout });
    return () => {
      current.revision = { ...current.revision, kept };
      return this.restore();
    };
  }

  /** Throws NotKept; the gateway then goes on as it is. */
  async restart(next: Revision, request: TrialRequest): Promise<void> {
    const { lastGood } = this;
    const { log, clock, host } = this.parts;
    const isNew = this.asked === null;
    const trial = (await this.enter(request, true)) as ConfigTrial;
    trial.extend(request);
    const { previous, watch } = trial;
    const { needsConfirmation, by, allowLockout } = trial.request;
    const isTried = needsConfirmation || (by?.via === 'uplink' && lastGood.differsFromStart(previous ?? next, next));
    try {
      const baseline = watch?.baseline ?? null;
      if (isTried) await lastGood.keepForRestart(next, previous, { baseline, allowLockout, trial: trial.request });
    } catch (error) {
      if (isNew) await this.withdraw(trial);
      throw error;
    }
    trial.state = 'restarting';
    log('warn', 'GW-RESTART', { user: request.by?.name });
    clock.after(FAREWELL_MS, () => host?.restart());
  }

  /** Ends the trial if it has been decided. */
  async look(): Promise<void> {
    const trial = this.open;
    if (trial === null || trial.judge() === null) return;
    await this.current.mutex.run(async () => {
      const verdict = this.open === trial && this.parts.ready() ? trial.judge() : null;
      if (verdict !== null) await (verdict === true ? this.pass(trial) : this.fail(trial, verdict));
    });
  }

  /** Takes the changes of the trial back. */
  async fail(trial: ConfigTrial, reason: string): Promise<ChangeResult> {
    const { current, lastGood } = this;
    const { log, clock, host } = this.parts;
    const { previous } = trial;
    if (previous === null && host !== undefined) {
      trial.state = 'restarting';
      clock.after(FAREWELL_MS, () => host.fail(reason));
      return { ok: true };
    }
    try {
      if (previous !== null) await current.change(previous, { reread: false });
    } catch (cause) {
      const error = reasonOf(cause);
      log('error', 'GW-RELOAD-FAILED', { error });
      trial.retryIn(RETRY_MS);
      return invalid(error);
    }
    // readsFiles() has reported a folder that cannot be written.
    if (previous !== null && trial.hasReadFiles) lastGood.unconfirmed = lastGood.editedSince(previous);
    await lastGood.saveInstead(current.revision).catch(() => {});
    if (previous !== null) this.noteReverted(trial.request.id, reason);
    this.close(trial, { ok: false, why: 'reverted', message: reason });
    return { ok: true };
  }

  // ---- inside

  private begin(trial: ConfigTrial): void {
    this.open = trial;
    if (!trial.isUnasked) this.reverted = undefined;
    this.looking = this.parts.clock.every(LOOK_MS, () => void this.look());
  }

  private async pass(trial: ConfigTrial): Promise<void> {
    const { current, lastGood } = this;
    const { previous, request, isUnasked } = trial;
    try {
      if (previous === null) await lastGood.proven();
      await lastGood.saveInstead(current.revision);
      if (current.revision.kept !== previous?.kept) {
        await this.keep(current.revision, request.allowLockout);
        current.revision = { ...current.revision, kept: undefined };
      }
    } catch (error) {
      if (!isUnasked) return void (await this.fail(trial, reasonOf(error)));
    }
    if (request.needsConfirmation) this.parts.log('warn', 'GW-CONFIRMED');
    this.close(trial, { ok: true });
    for (const step of trial.deferred) step();
  }

  private close(trial: ConfigTrial, outcome: ChangeResult): void {
    this.open = null;
    this.looking?.cancel();
    trial.end(outcome);
  }

  private noteReverted(id: string, reason: string): void {
    this.reverted = { id, reason: brief(reason, REASON_CHARACTERS) };
    this.current.ok.value = 0;
    this.parts.log('error', 'GW-REVERTED', { reason });
  }

  /** The trial of the first start with kept changes. */
  private resume({ trial: request, baseline, allowLockout, inForce }: Unproven): void {
    const { clock, health } = this.parts;
    const { loaded } = this.current.revision;
    const unasked = trialRequest({}, undefined, loaded.config.remoteChanges.confirmWithinMs);
    const trial = new ConfigTrial(request ?? unasked, null, clock, request === undefined);
    const good = request === undefined ? this.lastGood.loadedWith(inForce) : null;
    const isSame = (path: readonly string[]): boolean =>
      !!good && same(valueAt(good.tree, path), valueAt(loaded.tree, path));
    const { site } = loaded.config;
    if (baseline !== null && (site !== null || request !== undefined)) {
      // Weeks later, the same clients and peers need not be there.
      const expected = request === undefined ? { ...baseline, clients: [], peers: {}, forwardedShare: 0 } : baseline;
      trial.watch = health()?.watch(expected) ?? null;
      trial.lacksSite = trial.watch === null;
    }
    trial.watch?.changed(allowLockout || isSame([]));
    // With the uplink that was last in force, a broker that does not answer is not the fault of the changes.
    const isSameUplink = !trial.lacksSite && isSame(['site']) && isSame(['bridges', 'mqtt', site?.bridge ?? '']);
    if (isSameUplink || isSame([])) trial.endMs = Number.POSITIVE_INFINITY;
    this.begin(trial);
  }

  private async avoidUnconfirmed(): Promise<void> {
    const { current, lastGood } = this;
    const { log } = this.parts;
    try {
      const files = current.started.insteadOf ?? current.started;
      const loaded = await lastGood.saved.insteadOf(files);
      if (loaded !== null) {
        lastGood.unconfirmed = digestOf(files);
        current.revision = { ...current.revision, files: loaded, loaded };
        current.started = loaded;
        current.ok.value = 0;
        log('error', 'GW-REVERTED', { reason: 'the files were not confirmed' });
      }
      await lastGood.saveInstead(current.revision).catch(() => {});
    } catch (error) {
      log('error', 'GW-INTERNAL', { part: 'previous configuration', error: reasonOf(error) });
    }
  }

  /** Brings 50-console.conf in line with what runs, now or when the disk has room. */
  private async restore(): Promise<void> {
    const { current, lastGood } = this;
    const { kept } = current.revision;
    if (kept === undefined) return;
    try {
      if (this.open !== null) throw new Error('a trial is open');
      await lastGood.restore(kept);
      current.revision = { ...current.revision, kept: undefined };
    } catch {
      this.restoring = this.parts.clock.after(RETRY_MS, () => void current.mutex.run(() => this.restore()));
    }
  }
}
