// Builds that the files of one test run share. fast-sources.ts makes the folder; outside a run, each builds its own.
import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';

export interface Built {
  readonly folder: string;
  remove(): void;
}

/** Fills a new folder in `root`'s node_modules, from which packages are found. */
export async function built(root: string, fill: (folder: string) => Promise<void>): Promise<Built> {
  const folder = mkdtempSync(path.join(root, 'node_modules/.built-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  await fill(folder).catch((error: unknown) => {
    remove();
    throw error;
  });
  return { folder, remove };
}

/** Like built(), but all who ask for `name` in one run get the same folder, which they must not change. */
export async function builtOnce(name: string, root: string, fill: (folder: string) => Promise<void>): Promise<Built> {
  if (process.env.RUN_BUILDS === undefined) return built(root, fill);
  const folder = path.join(process.env.RUN_BUILDS, name);
  if (!existsSync(folder)) {
    const own = await built(root, fill);
    try {
      renameSync(own.folder, folder);
    } catch (error) {
      own.remove();
      // Another process may have been faster.
      if (!existsSync(folder)) throw error;
    }
  }
  return { folder, remove: () => {} };
}
