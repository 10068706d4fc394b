// Helpers shared by the `tidegate ctl` subcommands: queries, paging, rows and output. Used by ctl.ts and its
// subcommands; client.ts sends the requests.
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { type Command, InvalidArgumentError, type OptionValues } from 'commander';
import type { KeptJson } from '../../admin/api/keeping.ts';
import { errorText, GatewayError } from '../../base/errors.ts';
import { systemErrorText } from '../../base/system-error.ts';
import { decodeText, parseJsonText } from '../../base/user-text.ts';
import { formatDuration } from '../../config/values.ts';
import type { Io } from '../command.ts';
import type { CtlClient } from './client.ts';
import { type Column, type TableRow, table } from './table.ts';

/** Rows per request; longer lists are paged. */
const PAGE_ROWS = 1000;

/** The context of a subcommand. */
export interface Work {
  readonly client: CtlClient;
  readonly io: Io;
  readonly json: boolean;
}

/** The objects in a list. `Row` is the type that the route declares; it is not verified. */
export function rowsOf<Row = TableRow>(data: unknown): Row[] {
  return Array.isArray(data) ? data.filter((row) => typeof row === 'object' && row !== null) : [];
}

export function rowOf<Row = TableRow>(data: unknown): Partial<NoInfer<Row>> {
  return typeof data === 'object' && data !== null && !Array.isArray(data) ? { ...data } : {};
}

export function say({ io, json }: Work, data: unknown, text: string): void {
  io.stdout.write(json ? `${JSON.stringify(data)}\n` : text);
}

export function show<Row>(work: Work, rows: readonly NoInfer<Row>[], columns: readonly Column<Row>[]): void {
  say(work, rows, table(columns, rows));
}

/** The rows of a list that is not paged. */
export async function fetchRows<Row>(work: Work, path: string): Promise<Row[]> {
  return rowsOf((await work.client.call('GET', path)).data);
}

/** Prints a list that is not paged. */
export async function showList<Row>(work: Work, path: string, columns: readonly Column<Row>[]): Promise<void> {
  show(work, await fetchRows<Row>(work, path), columns);
}

export function query(values: Readonly<Record<string, string | undefined>>): string {
  const found = new URLSearchParams();
  for (const [name, value] of Object.entries(values)) if (value !== undefined) found.set(name, value);
  const text = found.toString();
  return text === '' ? '' : `?${text}`;
}

/** Prints all pages of a list, up to `limit` rows. */
export async function showPages<Row>(
  work: Work,
  path: string,
  values: Record<string, string | undefined>,
  columns: readonly Column<Row>[],
  limit = Number.POSITIVE_INFINITY,
): Promise<void> {
  const rows: Row[] = [];
  for (let page = 1; rows.length < limit; page++) {
    const asked = query({ ...values, page: String(page), limit: String(PAGE_ROWS) });
    const reply = await work.client.call('GET', path + asked);
    rows.push(...rowsOf<Row>(reply.data));
    if (reply.meta.hasnext !== true) break;
  }
  show(work, rows.slice(0, limit), columns);
}

/** Streams an export to standard output unchanged, with no size limit. */
export async function printExport({ client, io }: Work, path: string): Promise<void> {
  const response = await client.download('GET', path);
  try {
    await pipeline(response, io.stdout, { end: false });
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `the export ended early: ${errorText(error)}`, error);
  }
}

/** Reads a JSON document from a file, or from standard input for "-". */
export async function documentOf(file: string, io: Io): Promise<unknown> {
  let text: string;
  try {
    text = decodeText(file === '-' ? await buffer(io.stdin) : await readFile(file));
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${file}: ${systemErrorText(error)}`, error);
  }
  try {
    return parseJsonText(text);
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${file} is not JSON: ${errorText(error)}`, error);
  }
}

export interface CautionOptions {
  readonly dryRun?: boolean;
  readonly confirmWithin?: string;
}

export function cautionOptions(command: Command): Command {
  return command
    .option('--dry-run', 'only say what would restart and who would be disconnected')
    .option('--confirm-within <duration>', 'return to the previous configuration unless `ctl confirm` follows in time');
}

/** What to do about changes that wait for a confirmation; nothing if there are none. */
export function confirmFacts(leftMs: number | null | undefined): [string, string][] {
  if (leftMs === null || leftMs === undefined) return [];
  const left = formatDuration(Math.ceil(leftMs / 1000) * 1000);
  return [['unconfirmed', `the previous configuration returns in ${left}, unless you run \`tidegate ctl confirm\``]];
}

export interface KeepOptions extends CautionOptions {
  readonly keep?: boolean;
}

/** The query of a change: `values`, and the options that were given. */
export function keepQuery(options: KeepOptions, values: Parameters<typeof query>[0] = {}): string {
  const [keep, dryRun] = [options.keep, options.dryRun].map((flag) => (flag === true ? 'true' : undefined));
  return query({ ...values, dry_run: dryRun, confirm_within: options.confirmWithin, keep });
}

/** A result such as "created", plus where the change was saved and whether it must be confirmed. */
export function outcome(word: string, data: unknown): string {
  const { kept, note, dry_run: isDry, restarts = [], warnings = [], confirm_in_ms: leftMs } = rowOf<KeptJson>(data);
  const warned = warnings.map((warning) => `warning: ${warning}`);
  const lines = isDry
    ? [`not ${word}, this was a dry run`, `would restart: ${restarts.join(' ') || '-'}`, ...warned]
    : [
        kept === undefined ? word : `${word}, kept in ${kept}`,
        ...(note === undefined ? [] : [note]),
        ...confirmFacts(leftMs).flatMap(([, text]) => [...warned, text]),
      ];
  return `${lines.join('\n')}\n`;
}

/** Reports a change: as JSON `fields` and the response's `data`, else the outcome(). */
export function sayChanged(work: Work, fields: TableRow, word: string, data: unknown): void {
  say(work, { ...fields, ...rowOf(data) }, outcome(word, data));
}

/** Parses a non-negative integer, for --limit and --count. */
export function wholeNumber(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError('It must be a whole number.');
  return Number(text);
}

/** Collects the values of an option that may be repeated. */
export function collect(value: string, list: readonly string[] = []): string[] {
  return [...list, value];
}

/** Adds a subcommand whose action receives a configured client. */
export type Adder = <Options extends OptionValues>(
  parent: Command,
  words: string,
  text: string,
  run: (work: Work, options: Options, args: readonly string[]) => Promise<void>,
  isDefault?: boolean,
) => Command;

export const KEEP_OPTION = ['--keep', 'write it to tidegate.d, so that it survives a restart'] as const;
