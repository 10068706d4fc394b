// A TypeScript program for a child process, bundled once for the run. Loading the whole gateway through tsx instead
// takes ten seconds at each start.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type OnLoadResult, transform } from 'esbuild';
import { withBundledThreads } from '../fast-sources.ts';
import { builtOnce } from './built-once.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');

/** The code of a file that still sees its own place in `import.meta`. */
async function placed(file: string): Promise<OnLoadResult> {
  const source = withBundledThreads(readFileSync(file, 'utf8'), file);
  if (!source.includes('import.meta')) return { contents: source, loader: 'ts' };
  const define = {
    'import.meta.url': JSON.stringify(pathToFileURL(file)),
    'import.meta.dirname': JSON.stringify(path.dirname(file)),
  };
  const tsconfigRaw = readFileSync(path.join(ROOT, 'tsconfig.json'), 'utf8');
  return { contents: (await transform(source, { loader: 'ts', define, tsconfigRaw })).code };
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
          setup: (on) => on.onLoad({ filter: /\.ts$/ }, (file) => placed(file.path)),
        },
      ],
    });
  });
  return path.join(folder, 'main.mjs');
}
