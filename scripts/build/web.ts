// Builds the pages of the console (src/console/web) with vite, and lists the output in pages.json with a compressed
// copy of each file. Run by scripts/build.ts and by `npx tsx scripts/build/web.ts`; writes dist/web. The pages load
// nothing from other hosts.
import { mkdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'vite';
import { writeList } from './page-list.ts';

const root = path.join(import.meta.dirname, '../..');

/**
 * Returns the input files, relative to the project root. Overrides NODE_ENV: under a test runner, vite would make a
 * development build with local paths in the pages.
 */
async function buildInto(folder: string): Promise<string[]> {
  const before = process.env.NODE_ENV;
  process.env.NODE_ENV = 'production';
  try {
    return await bundleInto(folder);
  } finally {
    if (before === undefined) delete process.env.NODE_ENV;
    else process.env.NODE_ENV = before;
  }
}

async function bundleInto(folder: string): Promise<string[]> {
  const result = await build({
    root: path.join(root, 'src/console/web'),
    configFile: false,
    mode: 'production',
    base: './',
    publicDir: false,
    logLevel: 'warn',
    oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
    build: {
      outDir: folder,
      emptyOutDir: false,
      target: ['chrome123', 'firefox121', 'safari17.5'],
      // Do not inline small images, so that the content security policy can stay strict.
      assetsInlineLimit: 0,
      modulePreload: false,
      sourcemap: false,
      // Otherwise a slow machine prints a table of the bundler's own times.
      rolldownOptions: { checks: { bundlerTimings: false } },
    },
  });
  writeList(folder, '/');
  if (!('output' in result)) throw new Error('scripts/build/web.ts: vite did not return a single build');
  const chunks = result.output.filter((part) => part.type === 'chunk');
  return chunks
    .flatMap((chunk) => chunk.moduleIds)
    .map((id) => path.relative(root, id.replace(/^\0/, '').split('?')[0]));
}

/** Builds next to `folder` and replaces it only when complete. Returns the input files. */
export async function buildPages(folder: string): Promise<string[]> {
  const fresh = `${folder}.${process.pid}`;
  try {
    mkdirSync(fresh, { recursive: true });
    const inputs = await buildInto(fresh);
    rmSync(folder, { recursive: true, force: true });
    renameSync(fresh, folder);
    return inputs;
  } finally {
    rmSync(fresh, { recursive: true, force: true });
  }
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  await buildPages(path.join(root, 'dist/web'));
