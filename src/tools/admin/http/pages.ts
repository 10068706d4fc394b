// The built console (dist/web) and documentation (dist/docs) as a PageSource. The build lists the files in pages.json.
// Files are read on demand; the console's are cached in memory. Only listed files are served; no path is derived from a
// request.
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import type { PageFile, PageSource } from '../admin.ts';

/** A row of pages.json. */
interface Listed {
  /** "/assets/app-3f2a.js". */
  readonly path: string;
  readonly file: string;
  readonly contentType: string;
  readonly etag: string;
  readonly immutable: boolean;
  /** The gzipped file; null if it would not be smaller. */
  readonly gzip: string | null;
}

/** Next to the bundle or, when running from source, in the build output folder. */
const PLACES = ['./', '../../../../dist/'];

interface Found {
  readonly base: URL;
  readonly list: readonly Listed[];
}

async function readList(folder: 'web/' | 'docs/'): Promise<Found | null> {
  for (const place of PLACES) {
    const base = new URL(place + folder, import.meta.url);
    try {
      return { base, list: JSON.parse(await readFile(new URL('pages.json', base), 'utf8')) as Found['list'] };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return null;
}

async function readPage(base: URL, listed: Listed): Promise<PageFile> {
  const read = (name: string): Promise<Buffer> => readFile(fileURLToPath(new URL(name, base)));
  const { file, contentType, etag, immutable, gzip } = listed;
  const body = await read(file);
  return { body, contentType, etag, immutable, ...(gzip === null ? {} : { gzip: await read(gzip) }) };
}

/** All pages, or null if the console is not built. page() rejects if a listed file cannot be read. */
export async function loadPages(): Promise<PageSource | null> {
  const [web, docs] = await Promise.all([readList('web/'), readList('docs/')]);
  if (web === null) return null;
  const known = new Map<string, { readonly base: URL; readonly listed: Listed }>();
  for (const { base, list } of docs === null ? [web] : [web, docs])
    for (const listed of list) known.set(listed.path, { base, listed });
  const kept = new Map<string, Promise<PageFile>>();
  return {
    page: (path) => {
      const found = known.get(path);
      if (found === undefined) return undefined;
      const { base, listed } = found;
      if (base !== web.base) return readPage(base, listed);
      const page = kept.get(path) ?? readPage(base, listed);
      kept.set(path, page);
      page.catch(() => kept.delete(path));
      return page;
    },
  };
}
