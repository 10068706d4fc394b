// The way of every request that changes the configuration, after the model of A/B updates: the new configuration runs
// on trial, and the last good one is kept until the new one has proved itself.
//
//   1. The request becomes a revision (proposals.ts). It must be allowed (limits.ts) and able to start (preflight.ts).
//   2. It is applied. That begins a trial (trials.ts) if it asks for one, and always if it came over a site's uplink.
//   3. The trial passes when the site is healthy (sites/health.ts) and the request is confirmed: by its author, or else
//      by an answer over the uplink. Only then is a change written to 50-console.conf (last-good.ts).
//   4. Otherwise the previous revision returns.
//
// A trial can span a restart, and the first start with kept changes is a trial too. From there, the way back is another
// start (fallback.ts). There is one trial at a time, and it takes no changes of other users.
import type { Caution, ChangeResult, JsonObject } from '../../admin/admin.ts';
import type { TrialStatus } from '../../admin/sites/report.ts';
import { within } from '../../base/clock.ts';
import { PHRASES } from '../../base/phrases.ts';
import type { Tree } from '../../config/config.ts';
import { formatDuration, parseDuration } from '../../config/values.ts';
import type { EditRequester, Revision } from '../edits.ts';
import { checkWritable, invalid, NotKept, unavailable } from '../kept.ts';
import { type Degradation, faultOf } from '../lifecycle.ts';
import { LastGood } from './last-good.ts';
import { checkLimits } from './limits.ts';
import { checkStart } from './preflight.ts';
import { differencesOf } from './preview.ts';
import { type Proposal, proposeEdit, proposeKeys, proposePatch, type Values } from './proposals.ts';
import { type ConfigTrial, type TrialRequest, trialRequest } from './trial.ts';
import { type ChangesParts, type Current, Trials } from './trials.ts';

const LONGEST_TRIAL_MS = 86_400_000;
/** How long a request waits for another's trial, and a confirmation for the site's health. `ctl` waits 15 s. */
const PATIENCE_MS = 10_000;
/** How long the answer to a request waits for the end of its own trial. A desk waits two minutes. */
const ANSWER_MS = 90_000;
const NO_TRIAL = 'no change is waiting for a confirmation';
const UNCONFIRMED =
  'the files were not confirmed, so the previous configuration runs; correct them, or reload to apply them';
const UNSUPERVISED =
  'nothing would start the gateway again; if a service manager would, set TIDEGATE_SUPERVISED=1 in its environment';

interface Request {
  readonly caution: Caution;
  readonly propose: () => Promise<Proposal | ChangeResult> | Proposal | ChangeResult;
  /** If the files cannot be loaded for it, that counts as a failed reload. */
  readonly isReload?: boolean;
  readonly isRestart?: boolean;
}

export class ConfigChanges {
  private readonly current: Current;
  private readonly parts: ChangesParts;
  private readonly lastGood: LastGood;
  private readonly trials: Trials;

  constructor(current: Current, parts: ChangesParts) {
    this.current = current;
    this.parts = parts;
    this.lastGood = new LastGood(current, parts.load);
    this.trials = new Trials(current, this.lastGood, parts);
  }

  /** Whether the running configuration is the one that a start would run. */
  get isConfirmed(): boolean {
    return this.trials.asked === null && this.lastGood.unconfirmed === null && this.current.revision.kept === undefined;
  }

  start(startParts: () => Promise<unknown>): Promise<void> {
    return this.trials.start(startParts);
  }

  stop(): void {
    this.trials.stop();
  }

  faults(): Degradation[] {
    const { trials, lastGood } = this;
    const problem = [trials.failedStart ?? [], lastGood.unconfirmed === null ? [] : UNCONFIRMED].flat().join('; ');
    return [...faultOf('configuration', problem || null), ...faultOf('trial', trials.asked?.problem()?.text ?? null)];
  }

  status(): TrialStatus {
    return this.trials.status();
  }

  /** @param isSignal files that were not confirmed are left alone */
  reload(caution: Caution, isSignal = false): Promise<ChangeResult> {
    const { current } = this;
    const read = (): Revision =>
      isSignal && this.isUnconfirmed() ? current.revision : current.read(current.revision.set, []);
    return this.submit({ caution, isReload: true, propose: () => ({ next: read(), reread: true }) });
  }

  set(values: Values, keep: boolean, caution: Caution): Promise<ChangeResult> {
    const propose = () => this.refusalOfFiles() ?? proposeKeys(this.current, this.parts.load, values, keep);
    return this.submit({ caution, isReload: !keep, propose });
  }

  edit(what: string, keep: boolean, caution: Caution, request: EditRequester): Promise<ChangeResult> {
    const propose = (): Proposal | ChangeResult => {
      const asked = request(this.current.revision.loaded);
      if ('ok' in asked) return asked;
      return (keep && this.refusalOfFiles()) || proposeEdit(this.current, this.parts.load, asked, keep ? what : null);
    };
    return this.submit({ caution, propose });
  }

  async patch(patch: Tree, unset: readonly string[], caution: Caution): Promise<ChangeResult> {
    const { current, parts } = this;
    // Only one of the twins would get it, and a roll-out would take that for done.
    if (caution.by?.via === 'uplink' && parts.health()?.hasTwin) return unavailable(PHRASES.twin);
    const propose = () =>
      this.refusalOfFiles() ?? proposePatch(current, parts.load, patch, unset, caution.dryRun === true);
    return this.submit({ caution, propose });
  }

  restart(caution: Caution): Promise<ChangeResult> {
    const { current, parts } = this;
    const propose = (): Proposal | ChangeResult => {
      if (parts.cluster !== undefined)
        return unavailable('with a standby, hand the broker over and restart the service');
      if (parts.host?.isSupervised !== true) return unavailable(UNSUPERVISED);
      const { set, edits } = current.revision;
      const unkept = [...set.keys(), ...edits.map(({ path }) => path.join('.'))];
      const warnings = unkept.length === 0 ? [] : [`the changes that were not kept end: ${unkept.join(' ')}`];
      return this.refusalOfFiles() ?? { next: current.read(new Map(), []), reread: true, warnings };
    };
    return this.submit({ caution, isRestart: true, propose });
  }

  /** Waits a moment for devices that are still on their way back. */
  async confirm(caution: Caution): Promise<ChangeResult> {
    const { trials } = this;
    await this.current.mutex.idle();
    const trial = trials.asked;
    if (trial === null) return this.noTrial(caution);
    if (!trial.belongsTo(caution) || trial.state === 'restarting') return busy(trial);
    trial.state = 'confirming';
    await trials.look();
    await within(this.parts.clock, PATIENCE_MS, trial.ended);
    await this.current.mutex.idle();
    if (trial.state === 'confirming') trial.state = 'open';
    return (
      trial.outcome ?? unavailable(`it is not confirmed: ${trial.problem()?.text ?? 'the site is still settling'}`)
    );
  }

  /** Any admin may take any trial back. */
  revert(caution: Caution): Promise<ChangeResult> {
    return this.current.mutex.run(async () => {
      const trial = this.trials.asked;
      if (trial === null) return this.noTrial({});
      if ((caution.trial !== undefined && !trial.belongsTo(caution)) || trial.state === 'restarting')
        return busy(trial);
      return this.trials.fail(trial, trial.problem()?.text ?? PHRASES.takenBack);
    });
  }

  // ---- inside

  private async submit(request: Request): Promise<ChangeResult> {
    const { clock } = this.parts;
    const { mutex } = this.current;
    const { caution } = request;
    const confirmMs =
      caution.confirmWithin === undefined ? undefined : (parseDuration(caution.confirmWithin, 's') ?? 0);
    if (confirmMs !== undefined && (confirmMs <= 0 || confirmMs > LONGEST_TRIAL_MS))
      return invalid('confirm_within: a duration such as 2m expected, at most 24h');
    const endMs = clock.mono() + PATIENCE_MS;
    for (;;) {
      const [result, trial] = await mutex.run(async () => {
        const isFree = caution.dryRun === true || this.trials.asked?.takes(caution) !== false;
        return [isFree ? await this.perform(request, confirmMs) : null, this.trials.asked] as const;
      });
      if (result !== null)
        return caution.dryRun === true || trial === null ? result : this.answer(result, trial, caution);
      if (trial === null) continue;
      if (trial.request.needsConfirmation || clock.mono() >= endMs) return busy(trial);
      await within(clock, endMs - clock.mono(), trial.ended);
    }
  }

  /** A trial that confirms itself is waited for, so that the answer says what has become of the change. */
  private async answer(result: ChangeResult, trial: ConfigTrial, { by }: Caution): Promise<ChangeResult> {
    if (!result.ok) return result;
    if (!trial.request.needsConfirmation && trial.state !== 'restarting' && by !== undefined)
      await within(this.parts.clock, ANSWER_MS, trial.ended);
    if (trial.outcome !== null) return trial.outcome.ok ? result : trial.outcome;
    return { ok: true, report: { warnings: [], ...result.report, confirmInMs: trial.leftMs, trial: trial.request.id } };
  }

  private async perform(request: Request, confirmMs: number | undefined): Promise<ChangeResult> {
    const { current } = this;
    const { caution, isReload = false, isRestart = false } = request;
    let proposal: Proposal | ChangeResult;
    try {
      proposal = await request.propose();
    } catch (error) {
      return current.refuse(error, isReload && caution.dryRun !== true);
    }
    if ('ok' in proposal) return proposal;
    try {
      await this.check(proposal, request);
    } catch (error) {
      return current.refuse(error, false);
    }
    const asked = trialRequest(caution, confirmMs, current.revision.loaded.config.remoteChanges.confirmWithinMs);
    if (caution.dryRun !== true && !isRestart) return this.apply(proposal, asked);
    const result = await this.dryRun(proposal, caution);
    if (caution.dryRun === true || !result.ok) return result;
    return this.trials.restart(proposal.next, asked).then(
      () => ({ ok: true, report: { ...result.report, dryRun: false } }),
      (error: unknown) => current.refuse(error, false),
    );
  }

  private async check(
    { next, reread, paths, keeps }: Proposal,
    { caution: { by }, isRestart }: Request,
  ): Promise<void> {
    const { current } = this;
    const { revision, started, keptFile } = current;
    const { load } = this.parts;
    if (isRestart) return checkStart(started, started, next.loaded);
    if (paths === undefined) return;
    // What a person has changed in the files meanwhile is not the request's doing.
    const sides = [[reread ? this.reread().loaded : revision.loaded, next.loaded]];
    if (keeps !== undefined) sides.push([this.reread(true).loaded, load([], next.kept)]);
    if (by !== undefined && by.via !== 'socket')
      for (const [before, after] of sides) checkLimits(before, after, paths, load);
    if (keeps === undefined || keptFile === null) return;
    await checkWritable(keptFile).catch((error: unknown) => Promise.reject(new NotKept(error)));
    await checkStart(started, sides[1][0], sides[1][1]);
  }

  /** The running revision over the files as they are now, if they are valid. */
  private reread(asAfterRestart = false): Revision {
    const { current } = this;
    const { set, edits } = asAfterRestart ? { set: new Map(), edits: [] } : current.revision;
    try {
      return current.read(set, edits);
    } catch {
      return current.revision;
    }
  }

  private async dryRun({ next, reread, report, warnings: own = [] }: Proposal, { by }: Caution): Promise<ChangeResult> {
    const before = this.current.revision.loaded;
    const result = await this.current.apply(next, { reread, dryRun: true });
    if (!result.ok) return result;
    const lockouts = by?.via === 'uplink' ? (this.parts.health()?.warnings(next.loaded.config) ?? []) : [];
    const warnings = [...warningsOf(result.report), ...own, ...lockouts];
    return {
      ok: true,
      report: { ...result.report, ...report, warnings, differences: differencesOf(before, next.loaded) },
    };
  }

  private async apply(proposal: Proposal, asked: TrialRequest): Promise<ChangeResult> {
    const { current, trials } = this;
    const { next, reread, keeps } = proposal;
    const before = current.revision;
    const isNew = trials.asked === null;
    const trial = await trials.enter(asked);
    const warnings: string[] = [];
    let undo: (() => Promise<void>) | undefined;
    const result = await current.apply(next, { reread }, async () => {
      // Before the commit, in case the change brings the process down.
      if (trial !== null && reread) warnings.push(...(await trials.readsFiles(trial)));
      if (trial === null && keeps !== undefined) undo = await trials.keep(next, false);
    });
    if (!result.ok) {
      await undo?.();
      if (trial !== null && isNew) await trials.withdraw(trial);
      return result;
    }
    if (next !== before) await trials.applied(proposal, asked);
    // An edit reports only what it has to.
    const own = reread || trial?.request.needsConfirmation ? result.report : {};
    const report: JsonObject = {
      ...own,
      ...(own?.warnings ? { warnings: [...warnings, ...warningsOf(own)] } : {}),
      ...(keeps === undefined ? {} : { kept: current.keptFile }),
      ...proposal.report,
    };
    return Object.keys(report).length === 0 ? { ok: true } : { ok: true, report };
  }

  private noTrial({ trial }: Caution): ChangeResult {
    const { reverted } = this.trials.status();
    if (reverted !== undefined && reverted.id === trial)
      return { ok: false, why: 'reverted', message: reverted.reason };
    return invalid(reverted === undefined ? NO_TRIAL : `${NO_TRIAL}; the last one was taken back: ${reverted.reason}`);
  }

  /** A change on top of files that were taken back would apply them, or make them pass for corrected. */
  private refusalOfFiles(): ChangeResult | null {
    return this.isUnconfirmed() ? invalid(UNCONFIRMED) : null;
  }

  private isUnconfirmed(): boolean {
    const { lastGood } = this;
    return lastGood.unconfirmed !== null && lastGood.unconfirmed === lastGood.digest(this.current.revision);
  }
}

function warningsOf(report: JsonObject | undefined): readonly string[] {
  return (report?.warnings as string[] | undefined) ?? [];
}

function busy({ request: { id, by }, leftMs, state }: ConfigTrial): ChangeResult {
  if (state === 'restarting') return unavailable('the gateway is restarting');
  const left = formatDuration(Math.ceil(leftMs / 1000) * 1000);
  return unavailable(
    `the change of another request${by?.name ? ` by ${by.name}` : ''} is on trial for up to ${left}; ` +
      `wait for it, or end it with "ctl revert" or "ctl confirm --trial ${id}"`,
  );
}
