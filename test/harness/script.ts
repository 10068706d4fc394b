// A TypeScript program for a child process, bundled once for the run. Loading the whole gateway through tsx instead
// takes ten seconds at each start.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { withBundledThreads } from '../fast-sources.ts';
import { builtOnce } from './built-once.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');

/** Each file still sees its own place in `import.meta`. */
function placed(file: string): string {
  return withBundledThreads(readFileSync(file, 'utf8'), file)
    .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(file)))
    .replaceAll('import.meta.dirname', JSON.stringify(path.dirname(file)));
}

/** Returns the file to give to Node.js in place of `source`. */
export async function bundledScript(source: string): Promise<string> {
  const name = path.relative(ROOT, source).replaceAll(path.sep, '-');
  const { folder } = await builtOnce(name, ROOT, async (outdir) => {
    await build({
      entryPoints: { main: source },
      outdir,
      outExtension: { '.js': '.mjs' },
      bundle: true,
      splitting: true,
      packages: 'external',
      format: 'esm',
      platform: 'node',
      plugins: [
        {
          name: 'places',
          setup: (on) => on.onLoad({ filter: /\.ts$/ }, (file) => ({ contents: placed(file.path), loader: 'ts' })),
        },
      ],
    });
  });
  return path.join(folder, 'main.mjs');
}
