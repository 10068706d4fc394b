// The one way of every change of the configuration or the accounts: a dry run, a question if that finds harm, and then
// the change itself. call() does not take these operations, so no page can leave a step out.
import type { ReloadReportJson } from '../../admin/api/configuration.ts';
import type { KeptJson } from '../../admin/api/keeping.ts';
import { ApiError, type InputOf } from '../../admin/client.ts';
import { type ChangeId, exchange } from './api.ts';
import { outdated } from './live.ts';
import { createStore } from './store.ts';
import { t } from './words.ts';

export type ChangeReport = Partial<ReloadReportJson & KeptJson>;

/** A change that waits for the user's answer. */
export interface Question {
  readonly report: ChangeReport;
  answer(isWanted: boolean): void;
}

export const question = createStore<Question | null>(null);

/** The user has read what a change would do, and has left it undone. It is no failure to show. */
export class Declined extends Error {}

/** Throws ApiError. */
export function dryRun<Id extends ChangeId>(id: Id, input: InputOf<Id>): Promise<ChangeReport> {
  return reportOf(id, { ...input, dry_run: true });
}

/** Throws ApiError or Declined. */
export async function change<Id extends ChangeId>(id: Id, input: InputOf<Id>): Promise<ChangeReport> {
  const report = await dryRun(id, input);
  const { new_warnings: warnings = [], cuts = [], clients_dropped: dropped = 0 } = report;
  if (warnings.length + cuts.length + dropped > 0 && !(await ask(report))) throw new Declined();
  return reportOf(id, input);
}

function ask(report: ChangeReport): Promise<boolean> {
  question.get()?.answer(false);
  return new Promise((resolve) => {
    const answer = (isWanted: boolean): void => {
      question.set(null);
      resolve(isWanted);
    };
    question.set({ report, answer });
  });
}

async function reportOf(id: ChangeId, input: object): Promise<ChangeReport> {
  try {
    return ((await exchange(id, input)) as { data?: ChangeReport }).data ?? {};
  } catch (error) {
    const refusal = error instanceof ApiError ? staleRefusal(error) : null;
    // The page must have the new state when the form is opened again.
    if (refusal !== null) outdated.set(outdated.get() + 1);
    throw refusal ?? error;
  }
}

/** Null unless somebody else has changed, added or removed the subject since the page has loaded it. */
function staleRefusal({ id, status }: ApiError): Error | null {
  if (id === 'exists') return new ApiError(status, { pointer: '/name', message: t('This name is taken.') });
  if (status === 404) return new Error(t('This was removed meanwhile, so nothing is saved.'));
  if (id !== 'stale') return null;
  return new Error(t('This was changed meanwhile, so nothing is saved. Open it again to see the change.'));
}
