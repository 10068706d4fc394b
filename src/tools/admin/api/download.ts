// Streams large results as JSON Lines or CSV downloads, page by page with back-pressure. Buffers one page; stops when
// the reader disconnects.
import type { ServerResponse } from 'node:http';
import * as v from 'valibot';
import { errorText } from '../../../core/base/errors.ts';
import { csvLine } from '../../../core/base/text/csv.ts';
import type { JsonObject } from '../admin.ts';
import type { Answer } from '../http/answer.ts';
import type { TypeOf } from '../http/schema.ts';

interface RowPage {
  readonly data: readonly JsonObject[];
  /** `next` is null on the last page. */
  readonly meta: { readonly next: unknown };
}

export const FORMAT = v.picklist(['jsonl', 'csv']);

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
  format: TypeOf<typeof FORMAT>,
  columns: readonly string[],
  next: () => Promise<RowPage>,
): Answer {
  const line =
    format === 'jsonl'
      ? (row: JsonObject): string => `${JSON.stringify(row)}\n`
      : (row: JsonObject): string => csvLine(columns.map((column) => row[column]));
  const write = async (response: ServerResponse): Promise<void> => {
    if (format === 'csv') await taken(response, csvLine(columns));
    for (let more = true; more && !response.destroyed; ) {
      const page = await next();
      await taken(response, page.data.map(line).join(''));
      more = page.meta.next !== null;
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
