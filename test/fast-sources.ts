// Takes two costs out of running src/ under vitest that the built gateway does not have: a TypeScript loader in every
// thread, and a getter behind every imported name. A plugin of vitest.config.ts, and the global setup that it needs.
import { mkdtempSync, rmSync } from 'node:fs';
import path from 'node:path';
import { build } from 'esbuild';
import type { Plugin } from 'vitest/config';
import type { TestProject } from 'vitest/node';

const SOURCES = path.join(import.meta.dirname, '../src/');
/** The folders below src/ whose worker.ts runs as a thread. */
const THREADS = ['core/store/sqlite', 'features/recording'];

/**
 * Exports never change in src/ (scripts/layers.ts), so they can become plain values. V8 gives an object its fast layout
 * when it serves as a prototype.
 */
const PLAIN_EXPORTS = `
for (const [name, value] of globalThis.Object.entries(__vite_ssr_exports__))
  globalThis.Object.defineProperty(__vite_ssr_exports__, name, { value, writable: true });
for (const _ in { __proto__: __vite_ssr_exports__ }) break;`;

/** The code of `file`, changed to start the bundle of its folder's thread. */
export function withBundledThreads(code: string, file: string): string {
  const folder = path.relative(SOURCES, path.dirname(file));
  const bundle = `'file://' + process.env.RUN_BUILDS + '/${folder}.mjs'`;
  return THREADS.includes(folder) ? code.replace(/(['"])\.\/worker\.ts\1/, bundle) : code;
}

export function fastSources(): Plugin {
  return {
    name: 'fast-sources',
    transform(code, file) {
      if (!file.startsWith(SOURCES) || !file.endsWith('.ts')) return null;
      return { code: withBundledThreads(code, file) + PLAIN_EXPORTS, map: null };
    },
  };
}

/** Makes the folder for the builds of this run (harness/built-once.ts), with the threads in it. */
export async function setup(project: TestProject): Promise<(() => void) | undefined> {
  // Every project inherits this setup.
  if (!project.isRootProject()) return;
  const outdir = mkdtempSync(path.join(project.config.root, 'node_modules/.run-'));
  process.env.RUN_BUILDS = outdir;
  const remove = (): void => rmSync(outdir, { recursive: true, force: true });
  const renew = async (): Promise<void> => {
    remove();
    await build({
      entryPoints: Object.fromEntries(THREADS.map((folder) => [folder, path.join(SOURCES, folder, 'worker.ts')])),
      outdir,
      outExtension: { '.js': '.mjs' },
      bundle: true,
      packages: 'external',
      format: 'esm',
      platform: 'node',
    });
  };
  await renew();
  project.onTestsRerun(renew);
  return remove;
}
