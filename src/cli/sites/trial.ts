// A change on one site: its dry run, and its trial. The site applies the change on probation. The desk confirms it once
// the site has answered, with nothing newly degraded, for the whole settling time. Whatever else happens, to the line
// or to this process, the site's own timer takes the change back.
import { setTimeout as pause } from 'node:timers/promises';
import type { JsonObject } from '../../admin/admin.ts';
import type { ReloadReportJson } from '../../admin/api/configuration.ts';
import { type ApiCall, ApiError } from '../../admin/client.ts';
import type { SiteReport } from '../../admin/sites/report.ts';
import { errorText } from '../../base/errors.ts';
import { durationText } from '../ctl/table.ts';
import { SiteUnreachable } from './call.ts';
import type { SiteChange } from './change.ts';

const LOOK_MS = 1000;
/** How long after its deadline a site is waited for, to see that it is back. */
const RETURN_MS = 60_000;
const SILENT = 'it stopped answering';

export interface TrialTerms {
  readonly confirmMs: number;
  readonly settleMs: number;
  /** False once the desk has lost its broker. */
  readonly goesOn: () => boolean;
}

/** pending: it has passed the dry run and has not been changed. */
export interface SiteOutcome {
  readonly result: 'changed' | 'up-to-date' | 'pending' | 'offline' | 'failed';
  readonly detail: string;
}

export class SiteTrial {
  readonly site: string;
  outcome: SiteOutcome = { result: 'offline', detail: '' };
  private readonly call: ApiCall;
  private patch: JsonObject = {};

  constructor(site: string, call: ApiCall) {
    this.site = site;
    this.call = call;
  }

  /** Changes nothing. Never rejects. */
  rehearse(change: SiteChange): Promise<void> {
    return this.decide(async () => {
      this.patch = change.patchFor(this.site, (await this.reportAtRest()).bridge);
      const {
        up_to_date,
        changed = [],
        need_restart = [],
        restarts = [],
        warnings = [],
        clients_dropped,
      } = await this.dryRun();
      if (up_to_date === true) return { result: 'up-to-date', detail: '' };
      const untried = changed.filter((part) => need_restart.includes(part));
      if (untried.length > 0)
        throw new Error(`the change of ${untried.join(' ')} needs a restart, so it cannot be tried`);
      const effects = [
        `would change ${changed.join(' ') || 'only its files'}`,
        ...(restarts.length > 0 ? [`would restart ${restarts.join(' ')}`] : []),
        ...(clients_dropped ? [`would disconnect ${clients_dropped} of its clients`] : []),
        ...warnings.map((warning) => `warning: ${warning}`),
      ];
      return { result: 'pending', detail: effects.join('; ') };
    });
  }

  /** Never rejects. */
  apply(terms: TrialTerms): Promise<void> {
    return this.decide(async () => {
      const before = await this.reportAtRest();
      const startMs = performance.now();
      try {
        await this.call('POST /config/patch', { confirm_within: `${terms.confirmMs}ms`, body: { patch: this.patch } });
      } catch (error) {
        // The answer to a change of the uplink may be lost although the change works.
        if (!(error instanceof SiteUnreachable)) throw error;
      }
      await this.watch(before, startMs, terms);
      return { result: 'changed', detail: '' };
    });
  }

  /** Returns once the change is confirmed; throws otherwise. */
  private async watch(before: SiteReport, startMs: number, { confirmMs, settleMs, goesOn }: TrialTerms): Promise<void> {
    let problem = SILENT;
    let healthyMs: number | null = null;
    while (goesOn() && performance.now() - startMs < confirmMs + RETURN_MS) {
      try {
        const report = await this.report();
        const nowMs = performance.now();
        if (report.confirm_in_ms === null) {
          // The answer to the confirmation may have been lost.
          if ((await this.dryRun()).up_to_date === true) return;
          throw new TakenBack(`${problem}; it runs its previous configuration again`);
        }
        const fault = newFault(before, report);
        healthyMs = fault === null ? (healthyMs ?? nowMs) : null;
        problem = fault ?? SILENT;
        // A bridge that is still connecting is degraded too, so a fault gets half of the time to pass.
        if (healthyMs === null && nowMs - startMs >= confirmMs / 2) await this.call('POST /reload/revert');
        if (healthyMs !== null && nowMs - healthyMs >= settleMs) {
          await this.call('POST /reload/confirm');
          return;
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

  private async dryRun(): Promise<Partial<ReloadReportJson>> {
    return (await this.call('POST /config/patch', { dry_run: true, body: { patch: this.patch } })).data ?? {};
  }

  private async report(): Promise<SiteReport> {
    const { data } = await this.call('GET /site');
    if (data === null) throw new Error('it has no site block');
    return data;
  }

  /** Throws if another change is on probation, which a confirmation would keep too. */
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
      this.outcome =
        error instanceof SiteUnreachable
          ? { result: 'offline', detail: '' }
          : { result: 'failed', detail: reasonOf(error) };
    }
  }
}

class TakenBack extends Error {}

/** A site's refusal in its own words. */
function reasonOf(error: unknown): string {
  return errorText(error instanceof Error && error.cause instanceof ApiError ? error.cause : error);
}

function newFault(before: SiteReport, now: SiteReport): string | null {
  const fault = now.degraded.find(({ part }) => !before.degraded.some((old) => old.part === part));
  if (fault !== undefined) return `${fault.part} became degraded: ${fault.problem}`;
  // A queue that loses only one topic to the broker's rights is not degraded.
  return before.dead_letters === 0 && now.dead_letters > 0 ? 'its messages began to become dead letters' : null;
}
