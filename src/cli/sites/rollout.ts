// `tidegate sites rollout`: a dry run on all sites, a trial on one, then waves; the first failure stops it. It keeps no
// state: a site that has the change says so in the dry run, so the same command finishes an earlier one.
import { SITE_STATES, type SiteRow } from '../../admin/sites/report.ts';
import { printable } from '../ctl/table.ts';
import type { SiteChange } from './change.ts';
import type { SiteOutcome, SiteTrial, TrialTerms } from './trial.ts';

const DRY_RUNS_AT_ONCE = 50;
/** Sites with the same harmless outcome share a line, which names this many. */
const NAMED_SITES = 10;
/** EX_TEMPFAIL of sysexits(3): nothing has failed, but some sites are offline. */
const UNFINISHED = 75;

export interface RolloutPlan extends TrialTerms {
  readonly change: SiteChange;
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
  const rehearse = async (): Promise<void> => {
    for (const trial of waiting) if (goesOn()) await trial.rehearse(plan.change);
  };
  await Promise.all(Array.from({ length: DRY_RUNS_AT_ONCE }, rehearse));
  printOutcomes(trials, print);
  for (let number = 1; !plan.dryRun && goesOn() && having('failed').length === 0; number++) {
    const wave = having('pending').slice(0, having('changed').length === 0 ? 1 : plan.waveSize);
    if (wave.length === 0) break;
    print(`wave ${number}: ${wave.map(({ site }) => site).join(' ')}`);
    await Promise.all(wave.map((trial) => trial.apply(plan)));
    printOutcomes(wave, print);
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

function printOutcomes(trials: readonly SiteTrial[], print: RolloutPlan['print']): void {
  const groups = new Map<string, SiteTrial[]>();
  for (const trial of trials) {
    const { result, detail } = trial.outcome;
    const text = result === 'pending' ? detail : detail === '' ? result : `${result}: ${detail}`;
    groups.set(text, [...(groups.get(text) ?? []), trial]);
  }
  for (const [text, group] of groups) {
    const named = ['failed', 'offline'].includes(group[0].outcome.result) ? group : group.slice(0, NAMED_SITES);
    const more = named.length < group.length ? ` and ${group.length - named.length} more` : '';
    print(printable(`  ${named.map(({ site }) => site).join(' ')}${more}: ${text.replaceAll('\n', '; ')}`));
  }
}
