// Streams large results as JSON Lines or CSV downloads, page by page with back-pressure. Called by the route
// files. Buffers one page; stops when the reader disconnects.
import type { ServerResponse } from 'node:http';
import { errorText } from '../../base/errors.ts';
import type { JsonObject } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';

export interface RowPage {
  readonly rows: readonly JsonObject[];
  /** Whether another page follows. */
  readonly more: boolean;
}

const FORMULA = /^[\t\r]|^\s*[=+\-@]/;
/** Payloads are text, so a reading of -18.5 arrives here as a string. */
const NUMBER = /^ *[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?\s*$/;

/** An RFC 4180 field; text that a spreadsheet would treat as a formula gets a leading apostrophe. */
export function csvField(value: unknown): string {
  if (value === null || value === undefined) return '';
  const text = typeof value === 'object' ? JSON.stringify(value) : String(value);
  const safe = typeof value === 'string' && FORMULA.test(text) && !NUMBER.test(text) ? `'${text}` : text;
  return /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

/** Writes, and waits until the reader has room or has left. */
export async function taken(response: ServerResponse, text: string | Uint8Array): Promise<void> {
  if (response.write(text) || response.destroyed) return;
  await new Promise<void>((resolve) => {
    const done = (): void => {
      response.removeListener('drain', done);
      response.removeListener('close', done);
      resolve();
    };
    response.on('drain', done);
    response.on('close', done);
  });
}

/**
 * @param columns the CSV columns, in order
 * @param next returns the next page; if it rejects, the download is aborted so that it cannot look complete
 */
export function download(
  name: string,
  format: string,
  columns: readonly string[],
  next: () => Promise<RowPage>,
): Answer {
  if (format !== 'jsonl' && format !== 'csv') return fail('query', 'format must be jsonl or csv');
  const line =
    format === 'jsonl'
      ? (row: JsonObject): string => `${JSON.stringify(row)}\n`
      : (row: JsonObject): string => `${columns.map((column) => csvField(row[column])).join(',')}\r\n`;
  const write = async (response: ServerResponse): Promise<void> => {
    if (format === 'csv') await taken(response, `${columns.join(',')}\r\n`);
    for (let more = true; more && !response.destroyed; ) {
      const page = await next();
      await taken(response, page.rows.map(line).join(''));
      more = page.more;
    }
    response.end();
  };
  return {
    status: 200,
    contentType: format === 'csv' ? 'text/csv; charset=utf-8' : 'application/x-ndjson; charset=utf-8',
    headers: { 'content-disposition': `attachment; filename="${name}.${format}"` },
    body: '',
    stream: (response) => {
      response.on('error', () => {});
      write(response).catch((error: unknown) =>
        response.destroy(error instanceof Error ? error : new Error(errorText(error))),
      );
    },
  };
}
