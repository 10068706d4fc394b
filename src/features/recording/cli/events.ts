// `tidegate ctl events`: a gateway's event history across restarts. Rows and kinds are those of GET /api/v4/happenings.
import type { Command } from 'commander';
import { type Column, column, fieldsText } from '../../../tools/cli/ctl/table.ts';
import { type Adder, LIMIT_OPTION, type ListOptions, showCursor, type Work } from '../../../tools/cli/ctl/work.ts';
import type { HappeningJson } from '../routes/history.ts';

type EventOptions = ListOptions & { readonly from: string; readonly to?: string; readonly kind?: string };

const COLUMNS: readonly Column<HappeningJson>[] = [
  column('TIME', 'at'),
  column('KIND', 'kind'),
  column('LEVEL', 'level'),
  column('WHAT', 'text'),
  { title: 'DETAILS', value: ({ fields: { id: _, ...fields } }) => fieldsText(fields) },
];

function events(work: Work, { from, to, kind: kinds, search, limit: most }: EventOptions): Promise<void> {
  const load = (limit: number, before?: number) =>
    work.call('GET /happenings', { from, to, kinds, search, limit, before });
  return showCursor(work, load, COLUMNS, most);
}

/** Adds `events`. */
export function addEventsCommand(ctl: Command, add: Adder): void {
  add<EventOptions>(ctl, 'events', 'event history across restarts: changes, bridges, alarms; newest first', events)
    .option('--from <time>', 'earliest time: -2h, -7d, ISO 8601 or milliseconds', '-30d')
    .option('--to <time>', 'latest time, now by default')
    .option('--kind <kinds>', 'gateway, configuration, bridge, alarm, login, clients; with commas')
    .option('--search <text>', 'part of the text or of a detail')
    .option(...LIMIT_OPTION, 100);
}
