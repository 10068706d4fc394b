// The way of every request that changes the configuration, after the model of A/B updates: the new configuration runs
// on trial, and the last good one is kept until the new one has proved itself.
//
//   1. The request becomes an intent (intents.ts), and that a revision (proposals.ts). It must be allowed (limits.ts)
//      and able to start (preflight.ts).
//   2. It is applied. That begins a trial (trials.ts) if it asks for one, and always if it came over a site's uplink.
//   3. The trial passes when the site is healthy (sites/part/health.ts) and the request is confirmed: by its author, or
//   else
//      by the author's answer over the uplink. Only then is a change written to 50-console.conf (machine.ts).
//   4. Otherwise the previous revision returns.
//
// A trial can span a restart, and the first start with a key that has waited for it is a trial too. From there, the way
// back is another start (fallback.ts). There is one trial at a time, and it takes no changes of other users.
//
// A revoked console login is never on trial, and is always saved (login-saver.ts).

import { setImmediate as nextTurn } from 'node:timers/promises';
import { within } from '../../core/base/clock.ts';
import { PHRASES } from '../../core/base/text/phrases.ts';
import { formatDuration } from '../../core/base/text/units.ts';
import type { TrialStatus } from '../../features/sites/report.ts';
import type { Caution, ChangeResult, JsonObject } from '../../tools/admin/admin.ts';
import type { Tree } from '../config/config.ts';
import { changedKeys, type KeyChange } from '../config/reload.ts';
import { parseDuration } from '../config/values.ts';
import type { Review } from '../dry-runs/part.ts';
import { type EditRequester, overridesOf, type Revision, withKeys } from '../edits/edits.ts';
import { checkWritable, invalid, NotKept, unavailable } from '../edits/kept.ts';
import { type Degradation, faultOf } from '../lifecycle.ts';
import { checkDeskWay } from './desk-way.ts';
import { editIntent, keysIntent, patchIntent, refuseIncomplete, type Values } from './intents.ts';
import { checkAdminStays, checkLimits } from './limits.ts';
import { isAmong, isLoginKey, revokedLogins, withLogins, withValuesOf } from './logins.ts';
import { checkStart } from './preflight.ts';
import { differencesOf, newWarningsOf } from './preview.ts';
import { type Intent, type Proposal, propose } from './proposals.ts';
import { KeptFiles } from './saved.ts';
import { belongsTo, type ConfigTrial, type TrialRequest, takes } from './trial.ts';
import { type ChangesParts, type Current, type TrialRun, Trials, trialRequest, UNCONFIRMED } from './trials.ts';
import { unloadedEdits } from './unloaded.ts';

const LONGEST_TRIAL_MS = 86_400_000;
/** How long a request waits for another's trial, and a confirmation for the site's health. `ctl` waits 15 s. */
const PATIENCE_MS = 10_000;
/** How long the answer to a request waits for the end of its own trial. A desk waits two minutes. */
const ANSWER_MS = 90_000;
const NO_TRIAL = 'no change is waiting for a confirmation';
const LOGIN_RETURNS =
  'the files as they were last loaded would admit a console login that is not in force; reload first';
const UNSUPERVISED =
  'nothing would start the gateway again; if a service manager would, set TIDEGATE_SUPERVISED=1 in its environment';

interface Request {
  readonly caution: Caution;
  /** Called once earlier changes are done; it may refuse. */
  readonly intent: () => Promise<Intent | ChangeResult> | Intent | ChangeResult;
  /** If the files cannot be loaded for it, that counts as a failed reload. */
  readonly isReload?: boolean;
  readonly isRestart?: boolean;
  /** Somebody asks for the files as they are, unlike a signal, which log rotation sends too. */
  readonly isAct?: boolean;
}

export class ConfigChanges {
  private readonly current: Current;
  private readonly parts: ChangesParts;
  private readonly trials: Trials;

  constructor(current: Current, parts: ChangesParts) {
    this.current = current;
    this.parts = parts;
    this.trials = new Trials(current, parts, new KeptFiles(current.keptFile));
  }

  /** Whether the running configuration is the one that a start would run. */
  get isConfirmed(): boolean {
    const { pendingText, effective } = this.current.revision;
    return (
      this.trials.asked === null &&
      !this.trials.hasStandIn &&
      pendingText === undefined &&
      effective.leftOut === undefined
    );
  }

  start(startParts: () => Promise<unknown>): Promise<void> {
    return this.trials.start(startParts);
  }

  stop(): void {
    this.trials.stop();
  }

  faults(): Degradation[] {
    const { trials } = this;
    const problem = trials.asked && trials.problem();
    return [
      ...faultOf('configuration', trials.faults().join('; ') || null),
      ...faultOf('trial', problem?.text ?? null),
    ];
  }

  status(): TrialStatus {
    return this.trials.status();
  }

  /** The keys that the open trial would take back. */
  onTrial(): KeyChange[] {
    const previous = this.trials.asked?.previous as Revision | null | undefined;
    return previous ? changedKeys(previous.effective.tree, this.current.revision.effective.tree) : [];
  }

  /** @param isSignal files that were not confirmed are left alone */
  reload(caution: Caution, isSignal = false): Promise<ChangeResult> {
    const { current, trials } = this;
    const intent = (): Intent => {
      const { set, edits } = current.revision;
      return isSignal && trials.isUnconfirmed() ? { set, edits, isUnchanged: true } : { set, edits: [] };
    };
    return this.submit({ caution, isReload: true, isAct: !isSignal, intent });
  }

  async set(values: Values, keep: boolean, caution: Caution): Promise<ChangeResult> {
    const revoked = await this.current.mutex.run(() => this.revoke(values, keep, caution));
    if (revoked !== null) return revoked;
    const intent = () => this.refusalOfKeys() ?? keysIntent(this.current, values, keep);
    return this.submit({ caution, isReload: !keep, intent });
  }

  edit(what: string, keep: boolean, caution: Caution, request: EditRequester): Promise<ChangeResult> {
    const intent = (): Intent | ChangeResult => {
      const asked = request(this.current.revision.effective);
      if ('ok' in asked) return asked;
      // A stand-in would not get the edit.
      if (keep && this.trials.hasStandIn) return invalid(UNCONFIRMED);
      return editIntent(this.current, asked, keep ? what : null);
    };
    return this.submit({ caution, intent });
  }

  async patch(patch: Tree, unset: readonly string[], caution: Caution): Promise<ChangeResult> {
    const { current, parts } = this;
    // Only one of the twins would get it, and a roll-out would take that for done.
    if (caution.by?.via === 'uplink' && parts.health()?.hasTwin) return unavailable(PHRASES.twin);
    const intent = () => this.refusalOfKeys() ?? patchIntent(current, patch, unset, caution);
    return this.submit({ caution, intent });
  }

  restart(caution: Caution): Promise<ChangeResult> {
    const { current, parts } = this;
    const intent = (): Intent | ChangeResult => {
      if (parts.cluster !== undefined)
        return unavailable('with a standby, hand the broker over and restart the service');
      if (parts.host?.isSupervised !== true) return unavailable(UNSUPERVISED);
      const { set, edits } = current.revision;
      const unkept = [...set.keys(), ...edits.map(({ path }) => path.join('.'))];
      const warnings = unkept.length === 0 ? [] : [`the changes that were not kept end: ${unkept.join(' ')}`];
      // A restart would apply the files that were taken back.
      return this.trials.isUnconfirmed() ? invalid(UNCONFIRMED) : { set: new Map(), edits: [], warnings };
    };
    return this.submit({ caution, isRestart: true, intent });
  }

  /** Waits a moment for devices that are still on their way back. */
  async confirm(caution: Caution): Promise<ChangeResult> {
    const { trials } = this;
    await this.current.mutex.idle();
    const trial = trials.asked;
    if (trial === null) return this.noTrial(caution);
    if (!belongsTo(trial, caution) || trial.phase === 'restarting') return this.busy(trial);
    const { run } = trials;
    trials.setConfirming(true);
    await trials.look();
    await within(this.parts.clock, PATIENCE_MS, run.ended);
    await this.current.mutex.idle();
    if (run.outcome !== null) return run.outcome;
    trials.setConfirming(false);
    return unavailable(`it is not confirmed: ${trials.problem()?.text ?? 'the site is still settling'}`);
  }

  /** Any admin may take any trial back. */
  revert(caution: Caution): Promise<ChangeResult> {
    return this.current.mutex.run(async () => {
      const trial = this.trials.asked;
      if (trial === null) return this.noTrial({});
      if ((caution.trial !== undefined && !belongsTo(trial, caution)) || trial.phase === 'restarting')
        return this.busy(trial);
      return this.trials.fail(this.trials.problem()?.text ?? PHRASES.takenBack);
    });
  }

  // ---- inside

  /** Applies keys that do nothing but take console logins away. They wait for no trial. Null for any other keys. */
  private async revoke(values: Values, keep: boolean, caution: Caution): Promise<ChangeResult | null> {
    const { current } = this;
    const { revision } = current;
    const keys = [...values.keys()].map((key) => key.split('.'));
    if (caution.dryRun === true || !keys.every(isLoginKey)) return null;
    const unmet = caution.precondition?.();
    if (unmet) return unmet;
    const set = withKeys(revision.set, new Map([...values].map(([key, value]) => [key, String(value)])));
    // The usual way explains what is wrong with the keys.
    const asked = await this.trials.logins.applied(overridesOf(set)).catch(() => null);
    if (asked === null) return null;
    const paths = revokedLogins(revision.effective.tree, withValuesOf(revision.effective.tree, asked.tree, keys));
    if (!keys.every((key) => isAmong(key, paths))) return null;
    const [beforeEdits, effective] = [revision.beforeEdits, revision.effective].map((one) =>
      withLogins(one, asked, paths),
    );
    const next = { ...revision, set, beforeEdits, effective };
    try {
      if (caution.by !== undefined && caution.by.via !== 'socket')
        checkLimits(revision.effective, effective, keys, current.loadApplied);
      if (caution.by?.via === 'http') checkAdminStays(revision.effective, asked);
    } catch (error) {
      return current.refuse(error, false);
    }
    return this.withRevocations(revision, await current.apply(next, { reread: true }), keep);
  }

  /** After a change: saves what it has taken away from console users, and adds that to its report. */
  private async withRevocations(before: Revision, result: ChangeResult, keep: boolean): Promise<ChangeResult> {
    const paths = revokedLogins(before.effective.tree, this.current.revision.effective.tree);
    if (!result.ok || paths.length === 0) return result;
    return { ok: true, report: { ...result.report, ...(await this.trials.logins.save(paths, keep)) } };
  }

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
      const [result, trial, run] = await mutex.run(async () => {
        const { asked } = this.trials;
        const isFree = caution.dryRun === true || asked === null || takes(asked, caution);
        return [isFree ? await this.perform(request, confirmMs) : null, this.trials.asked, this.trials.run] as const;
      });
      if (result !== null)
        return caution.dryRun === true || trial === null ? result : this.answer(result, trial, run, caution);
      if (trial === null) continue;
      if (trial.request.needsConfirmation || clock.mono() >= endMs) return this.busy(trial);
      await within(clock, endMs - clock.mono(), run.ended);
    }
  }

  /** A trial that confirms itself is waited for, so that the answer says what has become of the change. */
  private async answer(
    result: ChangeResult,
    trial: ConfigTrial,
    run: TrialRun,
    { by }: Caution,
  ): Promise<ChangeResult> {
    if (!result.ok) return result;
    if (!trial.request.needsConfirmation && trial.phase !== 'restarting' && by !== undefined)
      await within(this.parts.clock, ANSWER_MS, run.ended);
    if (run.outcome !== null) return run.outcome.ok ? result : run.outcome;
    const confirmInMs = this.trials.leftMs;
    return { ok: true, report: { warnings: [], ...result.report, confirmInMs, trial: trial.request.id } };
  }

  private async perform(request: Request, confirmMs: number | undefined): Promise<ChangeResult> {
    const { current } = this;
    const { caution, isReload = false, isRestart = false } = request;
    let proposal: Proposal;
    try {
      const intent = caution.precondition?.() ?? (await request.intent());
      if ('ok' in intent) return intent;
      proposal = propose(current, intent);
    } catch (error) {
      return current.refuse(error, isReload && caution.dryRun !== true);
    }
    let review: Review;
    let unloaded: string[];
    try {
      // Each step loads the configuration again, which takes long with many rules. Traffic goes on in between.
      await nextTurn();
      await this.check(proposal, request);
      await nextTurn();
      unloaded = unloadedEdits(current, this.parts.load, proposal);
      const { effective, afterRestart } = proposal.next;
      const starts =
        proposal.keeps === undefined ? undefined : ([current.revision.afterRestart, afterRestart] as const);
      review = await this.parts.review(effective, caution, isRestart, starts);
    } catch (error) {
      return current.refuse(error, false);
    }
    const doubts = [...(proposal.warnings ?? []), ...review.doubts];
    const warnings = [...doubts, ...review.warnings, ...unloaded];
    proposal = { ...proposal, warnings, report: { ...proposal.report, ...review.report } };
    const asked = trialRequest(caution, confirmMs, current.revision.effective.config.remoteChanges.confirmWithinMs);
    if (caution.dryRun !== true && !isRestart)
      return this.apply(proposal, asked, request.isAct === true, [...doubts, ...unloaded]);
    const result = await this.dryRun(proposal, doubts);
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
    const { revision, started, keptFile, loadApplied: load } = current;
    if (isRestart) return checkStart(started, started, next.effective);
    this.trials.checkAddition(next);
    if (paths === undefined) return;
    // What has changed in 50-console.conf meanwhile is not the request's doing.
    const present = reread || keeps !== undefined ? this.reread() : revision;
    // A rollback returns to older files, but not to a login that the newer files have revoked.
    if (revokedLogins(present.beforeEdits.tree, revision.beforeEdits.tree).length > 0) throw new Error(LOGIN_RETURNS);
    const sides = [[(reread ? present : revision).effective, next.effective]];
    refuseIncomplete(sides[0][0], next.effective);
    if (keeps !== undefined) sides.push([this.reread(true).effective, load([], next.pendingText)]);
    if (by !== undefined && by.via !== 'socket')
      for (const [before, after] of sides) checkLimits(before, after, paths, load);
    if (by?.via === 'http') checkAdminStays(sides[0][0], next.effective);
    if (keeps === undefined || keptFile === null) return;
    if (by?.via === 'uplink') checkDeskWay(sides[1][0].tree, sides[1][1].tree, next.effective.tree, by);
    await checkWritable(keptFile).catch((error: unknown) => Promise.reject(new NotKept(error)));
    await checkStart(started, sides[1][0], sides[1][1]);
  }

  /** The running revision over 50-console.conf as it is now, if that is valid. */
  private reread(asAfterRestart = false): Revision {
    const { current } = this;
    const { set, edits } = asAfterRestart ? { set: new Map(), edits: [] } : current.revision;
    try {
      return current.read(set, edits, undefined, current.loadApplied);
    } catch {
      return current.revision;
    }
  }

  private async dryRun(
    { next, reread, paths, report, warnings: own = [] }: Proposal,
    doubts: readonly string[],
  ): Promise<ChangeResult> {
    const before = this.current.revision.effective;
    const result = await this.current.apply(next, { reread, dryRun: true, isReload: paths === undefined });
    if (!result.ok) return result;
    const warnings = [...new Set([...warningsOf(result.report), ...own])];
    const newWarnings = newWarningsOf(before, next.effective, warningsOf(result.report), doubts);
    const differences = differencesOf(before, next.effective);
    return { ok: true, report: { ...result.report, ...report, warnings, newWarnings, differences } };
  }

  private async apply(
    proposal: Proposal,
    asked: TrialRequest,
    isAct: boolean,
    doubts: readonly string[],
  ): Promise<ChangeResult> {
    const { current, trials } = this;
    const { reread, keeps } = proposal;
    const warnings = [...doubts];
    const before = current.revision;
    const result = await trials.apply(proposal, asked, isAct, warnings);
    if (!result.ok) return result;
    // An edit reports only what it has to.
    const own = reread || trials.asked?.request.needsConfirmation ? result.report : {};
    const newWarnings = newWarningsOf(before.effective, proposal.next.effective, warningsOf(own), doubts);
    const report: JsonObject = {
      ...own,
      ...(newWarnings.length > 0 ? { newWarnings } : {}),
      ...(own?.warnings || warnings.length > 0 ? { warnings: [...new Set([...warnings, ...warningsOf(own)])] } : {}),
      ...(keeps === undefined ? {} : { kept: current.keptFile }),
      ...proposal.report,
    };
    return this.withRevocations(before, Object.keys(report).length === 0 ? { ok: true } : { ok: true, report }, false);
  }

  private noTrial({ trial }: Caution): ChangeResult {
    const { reverted } = this.trials.status();
    if (reverted !== undefined && reverted.id === trial)
      return { ok: false, why: 'reverted', message: reverted.reason };
    return invalid(reverted === undefined ? NO_TRIAL : `${NO_TRIAL}; the last one was taken back: ${reverted.reason}`);
  }

  /** While something stands in for the files, there are no loaded files to lay keys over. */
  private refusalOfKeys(): ChangeResult | null {
    return this.trials.hasStandIn ? invalid(UNCONFIRMED) : null;
  }

  private busy({ request: { id, by }, phase }: ConfigTrial): ChangeResult {
    if (phase === 'restarting') return unavailable('the gateway is restarting');
    const left = formatDuration(Math.ceil(this.trials.leftMs / 1000) * 1000);
    return unavailable(
      `the change of another request${by?.name ? ` by ${by.name}` : ''} is on trial for up to ${left}; ` +
        `wait for it, or end it with "ctl revert" or "ctl confirm --trial ${id}"`,
    );
  }
}

function warningsOf(report: JsonObject | undefined): readonly string[] {
  return (report?.warnings as string[] | undefined) ?? [];
}
