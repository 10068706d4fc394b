// `tidegate ctl events`: a gateway's event history across restarts. Called by ctl.ts. Rows and kinds are those of GET
// /api/v4/happenings.
import type { Command } from 'commander';
import type { HappeningJson } from '../../admin/api/history.ts';
import { type Column, column, fieldsText } from './table.ts';
import { type Adder, query, rowsOf, show, type Work, wholeNumber } from './work.ts';

/** Rows per request; the gateway's maximum. */
const PAGE_ROWS = 1000;

interface EventOptions {
  readonly from: string;
  readonly to?: string;
  readonly kind?: string;
  readonly search?: string;
  readonly limit: number;
}

const COLUMNS: readonly Column<HappeningJson>[] = [
  column('TIME', 'at'),
  column('KIND', 'kind'),
  column('LEVEL', 'level'),
  column('WHAT', 'text'),
  { title: 'DETAILS', value: ({ fields: { id: _, ...fields } }) => fieldsText(fields) },
];

/** Newest first; each page continues from the previous page's last row. */
async function events(work: Work, { from, to, kind, search, limit }: EventOptions): Promise<void> {
  const rows: HappeningJson[] = [];
  let before: string | undefined;
  while (rows.length < limit) {
    const size = String(Math.min(PAGE_ROWS, limit - rows.length));
    const asked = query({ from, to, kinds: kind, search, limit: size, before });
    const { data, meta } = await work.client.call('GET', `/happenings${asked}`);
    rows.push(...rowsOf<HappeningJson>(data));
    if (typeof meta.next !== 'number') break;
    before = String(meta.next);
  }
  show(work, rows, COLUMNS);
}

/** Adds `events`. */
export function addEventsCommand(ctl: Command, add: Adder): void {
  add<EventOptions>(ctl, 'events', 'event history across restarts: changes, bridges, alarms; newest first', events)
    .option('--from <time>', 'earliest time: -2h, -7d, ISO 8601 or milliseconds', '-30d')
    .option('--to <time>', 'latest time, now by default')
    .option('--kind <kinds>', 'gateway, configuration, bridge, alarm, login, clients; with commas')
    .option('--search <text>', 'part of the text or of a detail')
    .option('--limit <rows>', 'maximum number of rows', wholeNumber, 100);
}
