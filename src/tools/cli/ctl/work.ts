// Helpers shared by the `tidegate ctl` subcommands: paging, documents, changes and output.
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { type Command, InvalidArgumentError, type OptionValues } from 'commander';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { escapeControls } from '../../../core/base/text/json.ts';
import { parseJsonText } from '../../../core/base/text/json-error.ts';
import { formatDuration } from '../../../core/base/text/units.ts';
import { decodeFile } from '../../../core/base/text/user-text.ts';
import type { JsonObject } from '../../admin/admin.ts';
import type { CutJson, DifferenceJson, KeptJson } from '../../admin/api/keeping.ts';
import type { PageJson } from '../../admin/api/paging.ts';
import type { ApiCall, InputOf } from '../../admin/client.ts';
import type { Io } from '../command.ts';
import type { CtlClient } from './client.ts';
import { type Column, printable, printableLines, table } from './table.ts';

/** Rows per request; longer lists are paged. */
const PAGE_ROWS = 1000;
const SHORT_LINE = 110;

/** The context of a subcommand. */
export interface Work {
  readonly client: CtlClient;
  readonly call: ApiCall;
  readonly io: Io;
  readonly json: boolean;
}

export function say({ io, json, client }: Work, data: unknown, text: string): void {
  if (!client.isTrusted) io.stdout.write(json ? `${escapeControls(JSON.stringify(data))}\n` : printableLines(text));
  else io.stdout.write(json ? `${JSON.stringify(data)}\n` : text);
}

export function show<Row>(work: Work, rows: readonly NoInfer<Row>[], columns: readonly Column<Row>[]): void {
  say(work, rows, table(columns, rows));
}

/** Prints a list that is not paged. */
export async function showList<Row>(
  work: Work,
  reply: Promise<{ readonly data: readonly Row[] }>,
  columns: readonly Column<NoInfer<Row>>[],
): Promise<void> {
  show(work, (await reply).data, columns);
}

/** Prints all pages of a list, up to `limit` rows. */
export async function showPages<Row>(
  work: Work,
  load: (page: { page: number; limit: number }) => Promise<PageJson<Row>>,
  columns: readonly Column<Row>[],
  limit = Number.POSITIVE_INFINITY,
): Promise<void> {
  const rows: Row[] = [];
  for (let page = 1; rows.length < limit; page++) {
    const { data, meta } = await load({ page, limit: PAGE_ROWS });
    rows.push(...data);
    if (!meta.hasnext) break;
  }
  show(work, rows.slice(0, limit), columns);
}

/** Prints up to `limit` rows of a list whose pages each name the next. */
export async function showCursor<Row, Cursor>(
  work: Work,
  load: (limit: number, cursor?: Cursor) => Promise<PageJson<Row, { next: Cursor | null }>>,
  columns: readonly Column<NoInfer<Row>>[],
  limit: number,
): Promise<void> {
  const rows: Row[] = [];
  for (let cursor: Cursor | undefined; rows.length < limit; ) {
    const { data, meta } = await load(Math.min(PAGE_ROWS, limit - rows.length), cursor);
    rows.push(...data);
    if (meta.next === null) break;
    cursor = meta.next;
  }
  show(work, rows, columns);
}

/** Streams an export to standard output, with no size limit. Only a site's export to a terminal is escaped. */
export async function printExport({ io, client }: Work, response: IncomingMessage): Promise<void> {
  const isEscaped = !client.isTrusted && Reflect.get(io.stdout, 'isTTY') === true;
  try {
    await pipeline(isEscaped ? response.setEncoding('utf8').map(printableLines) : response, io.stdout, { end: false });
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `the export ended early: ${errorText(error)}`, error);
  }
}

/** Reads a JSON document from a file, or from standard input for "-". The gateway checks that it is a `Document`. */
export async function documentOf<Document = JsonObject>(file: string, io: Io): Promise<NoInfer<Document>> {
  let bytes: Buffer;
  try {
    bytes = file === '-' ? await buffer(io.stdin) : await readFile(file);
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${file}: ${systemErrorText(error)}`, error);
  }
  try {
    return parseJsonText(decodeFile(bytes, 'json')) as Document;
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${file} is not JSON: ${errorText(error)}`, error);
  }
}

export interface CautionOptions {
  readonly dryRun?: boolean;
  readonly confirmWithin?: string;
  readonly trial?: string;
  readonly allowLockout?: boolean;
}

export function cautionOptions(command: Command): Command {
  return command
    .option('--dry-run', 'only say what would change, what would restart and what would be cut')
    .option('--confirm-within <duration>', 'return to the previous configuration unless `ctl confirm` follows in time')
    .option('--trial <id>', 'name the trial, so that only commands with this id can add to it or confirm it')
    .option(...LOCKOUT_OPTION);
}

/** What to do about changes that wait for a confirmation; nothing if there are none. */
export function confirmFacts(leftMs: number | null | undefined, trial?: string): [string, string][] {
  if (leftMs === null || leftMs === undefined) return [];
  const left = formatDuration(Math.ceil(leftMs / 1000) * 1000);
  const command = `tidegate ctl confirm${trial === undefined ? '' : ` --trial ${trial}`}`;
  return [['unconfirmed', `the previous configuration returns in ${left}, unless you run \`${command}\``]];
}

/** Each key with its old and its new value; long values get lines of their own. */
export function differenceLines(differences: readonly DifferenceJson[]): string[] {
  return differences.flatMap(({ key, before, after }) => {
    const line = `${key}: ${before ?? '(none)'} -> ${after ?? '(none)'}`;
    return line.length <= SHORT_LINE ? line : [`${key}:`, `  - ${before ?? '(none)'}`, `  + ${after ?? '(none)'}`];
  });
}

export function cutLines(cuts: readonly CutJson[] = []): string[] {
  return cuts.map(({ text }) => `cut: ${text}`);
}

export interface KeepOptions extends CautionOptions {
  readonly keep?: boolean;
}

/** The query of a change: the options that were given. */
export function changeQuery({
  keep,
  dryRun,
  confirmWithin,
  trial,
  allowLockout,
}: KeepOptions): Omit<InputOf<'POST /reload'>, 'body'> {
  return { keep, dry_run: dryRun, confirm_within: confirmWithin, trial, allow_lockout: allowLockout };
}

/** A result such as "created", plus where the change was saved and whether it must be confirmed. */
export function outcome(word: string, data: KeptJson = {}): string {
  const { kept, note, differences = [], dry_run: isDry, restarts = [], confirm_in_ms: leftMs } = data;
  const warned = (data.warnings ?? []).map((warning) => `warning: ${warning}`);
  const lines = isDry
    ? [
        `not ${word}, this was a dry run`,
        `would restart: ${restarts.join(' ') || '-'}`,
        ...differenceLines(differences),
        ...cutLines(data.cuts),
        ...warned,
      ]
    : [
        kept === undefined ? word : `${word}, kept in ${kept}${leftMs === undefined ? '' : ' once it is confirmed'}`,
        ...(note === undefined ? [] : [note]),
        ...cutLines(data.cuts),
        ...(leftMs === undefined ? (data.new_warnings ?? []) : []).map((warning) => `warning: ${warning}`),
        ...confirmFacts(leftMs, data.trial).flatMap(([, text]) => [...warned, text]),
      ];
  return `${lines.join('\n')}\n`;
}

/** Reports a change: as JSON `fields` and the response's `data`, else the outcome(). */
export function sayChanged(work: Work, fields: object, word: string, reply: { readonly data?: KeptJson }): void {
  say(work, { ...fields, ...(reply.data ?? reply) }, outcome(word, reply.data));
  failIfUnsaved(reply.data);
}

export function failIfUnsaved(data: Pick<KeptJson, 'unsaved'> | undefined): void {
  if (data?.unsaved !== undefined) throw new GatewayError('CLI-FAILED', printable(data.unsaved));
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
export const LOCKOUT_OPTION = [
  '--allow-lockout',
  'on a site: accept the traffic that the dry run says would stop',
] as const;
export const LIMIT_OPTION = ['--limit <rows>', 'maximum number of rows', wholeNumber] as const;
export const SEARCH_OPTION = ['--search <text>', 'part of the name'] as const;

/** The options of a list. */
export interface ListOptions {
  readonly search?: string;
  readonly limit: number;
}
