// `tidegate sites rollout`: a dry run on all sites, a trial on one, then waves; the first failure stops it. It keeps no
// state: a site that has the change says so in the dry run, so the same command finishes an earlier one.
import { setTimeout as pause } from 'node:timers/promises';
import { printable } from '../../../tools/cli/ctl/table.ts';
import { SITE_STATES, type SiteRow } from '../report.ts';
import { outcomeLines } from './outcomes.ts';
import type { SiteOutcome, SiteTrial, TrialTerms } from './trial.ts';

/** A site that has not finished its dry run after this time makes room for the next, and goes on beside it. */
const DRY_RUNS = { atOnce: 50, ms: 500 };
/** EX_TEMPFAIL of sysexits(3): nothing has failed, but some sites are offline. */
const UNFINISHED = 75;

export interface RolloutPlan extends TrialTerms {
  readonly waveSize: number;
  readonly dryRun: boolean;
  readonly print: (line: string) => void;
}

/** A healthy site comes first: on one that is degraded already, the same fault would not count as new. */
export function inRolloutOrder(rows: readonly SiteRow[]): SiteRow[] {
  return rows.toSorted((a, b) => SITE_STATES.indexOf(b.state) - SITE_STATES.indexOf(a.state));
}

/** Returns the exit code; each trial has its outcome. */
export async function rollOut(trials: readonly SiteTrial[], plan: RolloutPlan): Promise<number> {
  const { print, goesOn } = plan;
  const having = (result: SiteOutcome['result']): SiteTrial[] => trials.filter((one) => one.outcome.result === result);
  print(`dry run on ${sitesText(trials.length)}`);
  const waiting = trials.values();
  const begun: Promise<void>[] = [];
  const rehearse = async (): Promise<void> => {
    for (const trial of waiting) {
      if (!goesOn()) return;
      begun.push(trial.rehearse(plan));
      await Promise.race([begun.at(-1), pause(DRY_RUNS.ms)]);
    }
  };
  await Promise.all(Array.from({ length: DRY_RUNS.atOnce }, rehearse));
  await Promise.all(begun);
  printOutcomes(trials, plan);
  // Otherwise each site would have to fail its own trial before it could accept the same loss.
  const tried = trials.flatMap(({ outcome }) => outcome.cuts?.filter(({ kind }) => kind === 'trial') ?? []);
  for (const { accepted } of trials) accepted.push(...new Set(tried.map(({ id }) => id)));
  for (let number = 1; !plan.dryRun && goesOn() && having('failed').length === 0; number++) {
    const wave = having('pending').slice(0, having('changed').length === 0 ? 1 : plan.waveSize);
    if (wave.length === 0) break;
    print(`wave ${number}: ${wave.map(({ site }) => site).join(' ')}`);
    await Promise.all(wave.map((trial) => trial.apply(plan)));
    printOutcomes(wave, plan);
  }
  const results = ['changed', 'up-to-date', 'failed', 'pending', 'offline'] as const;
  const counts = results.flatMap((result) => (having(result).length > 0 ? `${having(result).length} ${result}` : []));
  const offline = having('offline').map(({ site }) => site);
  const code = having('failed').length > 0 ? 1 : offline.length > 0 ? UNFINISHED : 0;
  const end = plan.dryRun ? 'nothing was changed' : code === 1 ? 'stopped' : code === 0 ? 'done' : 'unfinished';
  print(`${end}: ${counts.join(', ')}`);
  if (code === UNFINISHED && !plan.dryRun)
    print(`run the same command again when these are back: ${offline.join(' ')}`);
  return code;
}

export function sitesText(count: number): string {
  return count === 1 ? '1 site' : `${count} sites`;
}

function printOutcomes(trials: readonly SiteTrial[], { change, print }: RolloutPlan): void {
  for (const line of outcomeLines(trials, change.unset)) print(printable(`  ${line}`));
}
