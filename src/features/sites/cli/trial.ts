// A change on one site: its dry run, and its trial. The site applies the change on trial. The desk confirms it once
// the site has answered, with nothing newly degraded, for the whole settling time. Whatever else happens, to the line
// or to this process, the site's own timer takes the change back.

import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '../../../core/base/errors.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { ReloadReportJson } from '../../../tools/admin/api/configuration.ts';
import type { CutJson, DifferenceJson } from '../../../tools/admin/api/keeping.ts';
import { type ApiCall, ApiError, type InputOf } from '../../../tools/admin/client.ts';
import { durationText } from '../../../tools/cli/ctl/table.ts';
import type { SiteReport, SiteRow } from '../report.ts';
import { randomId, SiteUnreachable } from './call.ts';
import type { SiteChange } from './change.ts';

const LOOK_MS = 1000;
/** How long after its deadline a site is waited for, to see that it is back. */
const RETURN_MS = 60_000;
const SILENT = 'it stopped answering';
const CUTS = 'the change would cut what works now; --allow-lockout accepts this list';

export interface TrialTerms {
  readonly change: SiteChange;
  readonly confirmMs: number;
  readonly settleMs: number;
  readonly allowLockout: boolean;
  /** A site is restarted if the change needs that. */
  readonly restart: boolean;
  /** False once the desk has lost its broker. */
  readonly goesOn: () => boolean;
}

/** pending: it has passed the dry run and has not been changed. */
export interface SiteOutcome {
  readonly result: 'changed' | 'up-to-date' | 'pending' | 'offline' | 'failed';
  readonly detail: string;
  /** These four are what the dry run has found. */
  readonly cuts?: readonly CutJson[];
  readonly differences?: readonly DifferenceJson[];
  readonly warnings?: readonly string[];
  /** What the change would remove, and the site does not have. */
  readonly missing?: readonly string[];
}

export class SiteTrial {
  readonly site: string;
  outcome: SiteOutcome = { result: 'offline', detail: '' };
  /** The ids of the cuts that --allow-lockout accepts. */
  accepted: string[] = [];
  private readonly row: SiteRow;
  private readonly call: ApiCall;
  private readonly id = randomId().slice(0, 12).replaceAll('-', '_');
  /** The parts that the change touches, as the dry run names them. */
  private changed: readonly string[] = [];
  private exact: true | undefined;
  private body: InputOf<'POST /config/patch'>['body'] = {};

  constructor(row: SiteRow, call: ApiCall) {
    this.site = row.name;
    this.row = row;
    this.call = call;
  }

  /** Changes nothing. Never rejects. */
  rehearse({ change, restart, allowLockout }: TrialTerms): Promise<void> {
    return this.decide(async () => {
      const { site } = this;
      const { bridge } = await this.reportAtRest();
      this.exact = change.isExact || undefined;
      this.body = { patch: change.patchFor(site, bridge), unset: [...change.unset] };
      const found = await this.dryRun();
      const { changed = [], need_restart = [], restarts = [], clients_dropped, missing } = found;
      this.changed = [...changed, ...restarts];
      const restartsSite = restart && need_restart.length > 0;
      if (found.up_to_date === true && !restartsSite) return { result: 'up-to-date', detail: '', missing };
      const untried = changed.filter((part) => need_restart.includes(part));
      if (!restartsSite && untried.length > 0)
        throw new Error(`the change of ${untried.join(' ')} needs a restart; add --restart`);
      const ofRestart = restartsSite ? (await this.call('POST /restart', { dry_run: true })).data : undefined;
      const allCuts = [...(found.cuts ?? []), ...(ofRestart?.cuts ?? [])];
      const cuts = [...new Map(allCuts.map((cut) => [cut.text, cut])).values()];
      // A restart also loads the edits that wait in the site's files.
      const allDifferences = [...(ofRestart?.differences ?? []), ...(found.differences ?? [])];
      const differences = [...new Map(allDifferences.map((one) => [one.key, one])).values()];
      this.accepted = cuts.map(({ id }) => id);
      const restarted = restartsSite ? 'the gateway' : restarts.join(' ');
      const changes = `would change ${changed.join(' ') || 'only its files'}`;
      const detail = restarted === '' ? changes : `${changes}; would restart ${restarted}`;
      const warnings = [
        ...(clients_dropped ? [`it would disconnect ${clients_dropped} of its clients`] : []),
        ...(found.warnings ?? []),
      ];
      const seen = { cuts, differences, warnings, missing };
      return cuts.length === 0 || allowLockout
        ? { result: 'pending', detail, ...seen }
        : { result: 'failed', detail: CUTS, ...seen };
    });
  }

  /** Never rejects. */
  apply(terms: TrialTerms): Promise<void> {
    return this.decide(async () => {
      const before = await this.reportAtRest();
      const startMs = performance.now();
      try {
        await this.call('POST /config/patch', { ...this.queryOf(terms), exact: this.exact, body: this.body });
      } catch (error) {
        // The answer to a change of the uplink may be lost although the change works.
        if (!(error instanceof SiteUnreachable)) throw error;
      }
      await this.watch(before, startMs, terms);
      return { result: 'changed', detail: '' };
    });
  }

  /** Returns once the change is confirmed; throws otherwise. */
  private async watch(before: SiteReport, changedMs: number, terms: TrialTerms): Promise<void> {
    const { confirmMs, settleMs, goesOn } = terms;
    const { trial } = this.queryOf(terms);
    let [problem, startMs] = [SILENT, changedMs];
    let healthyMs: number | null = null;
    while (goesOn() && performance.now() - startMs < confirmMs + RETURN_MS) {
      try {
        const report = await this.report();
        const nowMs = performance.now();
        if (report.confirm_in_ms === null || report.trial?.id !== trial) return await this.explainEnd(report, problem);
        const fault = newFault(before, report, this.changed);
        healthyMs = fault === null ? (healthyMs ?? nowMs) : null;
        problem = fault ?? SILENT;
        // A bridge that is still connecting is degraded too, so a fault gets half of the time to pass.
        if (healthyMs === null && nowMs - startMs >= confirmMs / 2) await this.call('POST /reload/revert', { trial });
        if (healthyMs !== null && nowMs - healthyMs >= settleMs) {
          if (!terms.restart || !(await this.dryRun()).need_restart?.length)
            return void (await this.call('POST /reload/confirm', { trial }));
          [healthyMs, startMs] = [null, nowMs];
          await this.call('POST /restart', this.queryOf(terms));
        }
      } catch (error) {
        if (error instanceof TakenBack) throw error;
        if (!(error instanceof SiteUnreachable)) problem = reasonOf(error);
        healthyMs = null;
      }
      await pause(LOOK_MS);
    }
    throw new Error(`${problem}, and has not been heard since; it takes an unconfirmed change back by itself`);
  }

  /** Returns if the trial has ended with a confirmation whose answer was lost. */
  private async explainEnd({ reverted }: SiteReport, seen: string): Promise<void> {
    const reason = reverted?.id === this.id ? reverted.reason : null;
    if (reason === null && (await this.dryRun()).up_to_date === true) return;
    // The site does not know why the desk has given up or stayed away.
    const isVague = reason === null || reason === PHRASES.notConfirmed || reason === PHRASES.takenBack;
    throw new TakenBack(`${isVague ? seen : reason}; it runs its previous configuration again`);
  }

  private queryOf({ confirmMs, allowLockout }: TrialTerms): Omit<InputOf<'POST /restart'>, 'dry_run'> {
    // A query drops an empty value, and no list would accept every cut.
    const accept = allowLockout ? this.accepted.join(',') || 'none' : undefined;
    return { confirm_within: `${confirmMs}ms`, trial: this.id, allow_lockout: allowLockout, accept };
  }

  private async dryRun(): Promise<Partial<ReloadReportJson>> {
    return (await this.call('POST /config/patch', { dry_run: true, exact: this.exact, body: this.body })).data ?? {};
  }

  private async report(): Promise<SiteReport> {
    const { data } = await this.call('GET /site');
    if (data === null) throw new Error('it has no site block');
    return data;
  }

  /** Throws if another change is on trial. */
  private async reportAtRest(): Promise<SiteReport> {
    const report = await this.report();
    if (report.confirm_in_ms === null) return report;
    const left = durationText(Math.ceil(report.confirm_in_ms / 1000));
    throw new Error(`an earlier change is unconfirmed: wait ${left}, or run "tidegate ctl --site ${this.site} revert"`);
  }

  private async decide(step: () => Promise<SiteOutcome>): Promise<void> {
    try {
      this.outcome = await step();
    } catch (error) {
      // Twins take each other's connection, and refuse each other's tickets.
      const unreached = this.row.warnings.includes('duplicate') ? PHRASES.twin : '';
      const detail = error instanceof SiteUnreachable ? unreached : reasonOf(error);
      this.outcome = { result: detail === '' ? 'offline' : 'failed', detail };
    }
  }
}

class TakenBack extends Error {}

/** A site's refusal in its own words. */
function reasonOf(error: unknown): string {
  const refusal = error instanceof Error && error.cause instanceof ApiError ? error.cause : null;
  return refusal?.detail ?? errorText(refusal ?? error);
}

function newFault(before: SiteReport, now: SiteReport, changed: readonly string[]): string | null {
  if (now.trial?.problem) return now.trial.problem;
  if (now.duplicate === true) return PHRASES.twin;
  // A stall shows long after its cause, and comes and goes with a receiver such as a periodic job.
  const stalls: readonly string[] = [PHRASES.stalled, PHRASES.nothingTaken, PHRASES.peerBehind];
  const suspects = now.degraded.filter(({ part, problem }) => !stalls.includes(problem) || changed.includes(part));
  const fault = suspects.find(({ part }) => !before.degraded.some((old) => old.part === part));
  if (fault !== undefined) return `${fault.part} became degraded: ${fault.problem}`;
  // A queue that loses only one topic to the broker's rights is not degraded.
  return before.dead_letters === 0 && now.dead_letters > 0 ? 'its messages began to become dead letters' : null;
}
