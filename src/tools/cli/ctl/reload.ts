// `tidegate ctl reload`, `restart`, `confirm` and `revert`, and the report that `ctl set` shares with them. Each uses
// the REST API, which enforces permissions.
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import type { ReloadReportJson } from '../../admin/api/configuration.ts';
import { facts, printable } from './table.ts';
import {
  type Adder,
  type CautionOptions,
  cautionOptions,
  changeQuery,
  confirmFacts,
  cutLines,
  differenceLines,
  say,
  type Work,
} from './work.ts';

/** How long `restart` waits for a site beyond the time of its trial, and how often it asks. */
const RETURN_MS = 120_000;
const LOOK_MS = 1000;
const TRIAL_OPTION = ['--trial <id>', 'the id of the trial, as `ctl status` shows it'] as const;

export function reloadText(report: Partial<ReloadReportJson> = {}): string {
  const list = (names: readonly string[] = []): string => (names.length > 0 ? names.join(' ') : '-');
  const { dry_run: isDry = false, restarts = [], disconnects = [], cuts = [], warnings = [] } = report;
  const whole = [report.failed, report.need_restart].every((names) => list(names) === '-');
  const { users_added: added = 0, users_removed: gone = 0, users_changed: changed = 0 } = report;
  return (
    facts([
      ['reloaded', isDry ? 'no, this was a dry run' : whole ? 'yes' : 'in part'],
      [isDry ? 'would change' : 'changed', list(report.changed)],
      ...(isDry || restarts.length > 0 ? [[isDry ? 'would restart' : 'restarted', list(restarts)] as const] : []),
      ['users', `${added} new, ${gone} gone, ${changed} changed`],
      [isDry ? 'would disconnect' : 'disconnected', report.clients_dropped ?? 0],
      ...(isDry ? disconnects : []).map(({ client_id, reason }) => ['client', `${client_id}: ${reason}`] as const),
      ...cuts.map(({ text }) => ['cut', text] as const),
      ['need a restart', list(report.need_restart)],
      ...warnings.map((text) => ['warning', text] as const),
      ...(isDry ? [] : [['failed', list(report.failed)] as const]),
      ...confirmFacts(report.confirm_in_ms, report.trial),
    ]) +
    differenceLines(report.differences ?? [])
      .map((line) => `${printable(line)}\n`)
      .join('')
  );
}

/** A site is followed until its trial has ended, or waits for its confirmation. */
async function restart(work: Work, options: CautionOptions): Promise<void> {
  const { data = {} as Partial<ReloadReportJson> } = await work.call('POST /restart', changeQuery(options));
  const waiting = (leftMs?: number | null): string =>
    confirmFacts(options.confirmWithin === undefined ? null : leftMs, data.trial)
      .map(([, text]) => `${text}\n`)
      .join('');
  if (options.dryRun === true) return say(work, data, reloadText(data));
  const notes = [...cutLines(data.cuts), ...(data.warnings ?? []).map((text) => `warning: ${text}`)];
  if (!work.json) for (const note of notes) say(work, null, `${note}\n`);
  if (work.client.isTrusted) return say(work, data, `restarting\n${waiting(data.confirm_in_ms)}`);
  for (const endMs = performance.now() + (data.confirm_in_ms ?? 0) + RETURN_MS; performance.now() < endMs; ) {
    await pause(LOOK_MS);
    const node = (await work.call('GET /nodes').catch(() => null))?.data[0];
    if (node === undefined) continue;
    if (node.reverted !== undefined && node.reverted.id === data.trial)
      throw new GatewayError(
        'CLI-FAILED',
        printable(`it runs its last good configuration again: ${node.reverted.reason}`),
      );
    const isOver =
      node.trial?.id !== data.trial || (options.confirmWithin !== undefined && node.trial?.problem === null);
    if (isOver) return say(work, data, `restarted\n${waiting(node.confirm_in_ms)}`);
  }
  throw new GatewayError('CLI-FAILED', `${work.client.address} has not been heard since its restart`);
}

export function addReloadCommands(ctl: Command, add: Adder, exit: (code: number) => void): void {
  const text = 'reload the configuration, all or nothing; exit 1 if it is not fully applied';
  cautionOptions(
    add<CautionOptions>(ctl, 'reload', text, async (work, options) => {
      const reply = await work.call('POST /reload', changeQuery(options));
      say(work, reply.data ?? reply, reloadText(reply.data));
      if (reply.code !== 0) exit(1);
    }),
  );
  cautionOptions(
    add(ctl, 'restart', 'restart the gateway; if that fails, it starts with its last good configuration', restart),
  );
  add<CautionOptions>(
    ctl,
    'confirm',
    'keep the changes that you have made with --confirm-within',
    async (work, { trial }) => {
      await work.call('POST /reload/confirm', { trial });
      say(work, { confirmed: true }, 'confirmed\n');
    },
  ).option(...TRIAL_OPTION);
  add<CautionOptions>(ctl, 'revert', 'take back at once the changes that are on trial', async (work, { trial }) => {
    await work.call('POST /reload/revert', { trial });
    say(work, { reverted: true }, 'reverted\n');
  }).option(...TRIAL_OPTION);
}
