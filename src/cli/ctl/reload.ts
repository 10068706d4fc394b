// `tidegate ctl reload`, `confirm` and `revert`, and the report that `ctl set` shares with them. Each uses the REST
// API, which enforces permissions.
import type { Command } from 'commander';
import type { ReloadReportJson } from '../../admin/api/configuration.ts';
import { facts } from './table.ts';
import { type Adder, type CautionOptions, cautionOptions, changeQuery, confirmFacts, say } from './work.ts';

export function reloadText(report: Partial<ReloadReportJson> = {}): string {
  const list = (names: readonly string[] = []): string => (names.length > 0 ? names.join(' ') : '-');
  const { dry_run: isDry = false, restarts = [], disconnects = [], warnings = [] } = report;
  const whole = list(report.failed) === '-' && list(report.need_restart) === '-';
  const { users_added: added = 0, users_removed: gone = 0, users_changed: changed = 0 } = report;
  return facts([
    ['reloaded', isDry ? 'no, this was a dry run' : whole ? 'yes' : 'in part'],
    [isDry ? 'would change' : 'changed', list(report.changed)],
    ...(isDry || restarts.length > 0 ? [[isDry ? 'would restart' : 'restarted', list(restarts)] as const] : []),
    ['users', `${added} new, ${gone} gone, ${changed} changed`],
    [isDry ? 'would disconnect' : 'disconnected', report.clients_dropped ?? 0],
    ...(isDry ? disconnects : []).map(({ client_id, reason }) => ['client', `${client_id}: ${reason}`] as const),
    ['need a restart', list(report.need_restart)],
    ...warnings.map((text) => ['warning', text] as const),
    ...(isDry ? [] : [['failed', list(report.failed)] as const]),
    ...confirmFacts(report.confirm_in_ms),
  ]);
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
  add(ctl, 'confirm', 'keep the changes that were made with --confirm-within', async (work) => {
    await work.call('POST /reload/confirm');
    say(work, { confirmed: true }, 'confirmed\n');
  });
  add(ctl, 'revert', 'take back at once the changes that were made with --confirm-within', async (work) => {
    await work.call('POST /reload/revert');
    say(work, { reverted: true }, 'reverted\n');
  });
}
