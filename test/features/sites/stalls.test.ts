// A roll-out during which a spool stalls, because the job that empties it is away.
import { expect, test } from 'vitest';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import { SiteTrial, type TrialTerms } from '../../../src/features/sites/cli/trial.ts';
import type { SiteRow } from '../../../src/features/sites/report.ts';
import type { ApiCall } from '../../../src/tools/admin/client.ts';
import { reportOf } from './fleet.ts';

const SPOOL = 'bridges.nng.push.job';

test.for([
  { changed: 'log', problem: PHRASES.stalled, result: 'changed' },
  { changed: 'bridges.nng.push.other', problem: PHRASES.stalled, result: 'changed' },
  { changed: 'log', problem: PHRASES.nothingTaken, result: 'changed' },
  { changed: SPOOL, problem: PHRASES.stalled, result: 'failed' },
  { changed: 'log', problem: 'address already in use', result: 'failed' },
])('a change of $changed has $result if $problem', async ({ changed, problem, result }) => {
  let report = reportOf({ trial: null });
  const site = async (route: string, { dry_run = false, trial = '' } = {}) => {
    if (dry_run) return { data: { changed: [changed] } };
    if (route === 'POST /reload/revert') report = reportOf({ trial: null });
    if (route === 'POST /config/patch')
      report = reportOf({
        confirm_in_ms: 1,
        trial: { id: trial, by: '', problem: null },
        degraded: [{ part: SPOOL, problem }],
      });
    return { data: report };
  };
  const change = { unset: [], isExact: false, patchFor: () => ({}) } as unknown as TrialTerms['change'];
  const terms: TrialTerms = {
    change,
    confirmMs: 0,
    settleMs: 0,
    allowLockout: false,
    restart: false,
    goesOn: () => true,
  };
  const trial = new SiteTrial({ name: 'a', warnings: [] } as unknown as SiteRow, site as ApiCall);
  await trial.rehearse(terms);
  await trial.apply(terms);
  expect(trial.outcome).toEqual({ result, detail: result === 'failed' ? expect.stringContaining(problem) : '' });
});
