// Builds the pages of the console (src/tools/console) with esbuild, and lists the output in pages.json with a
// compressed copy of each file. Run by scripts/build.ts and by `npx tsx scripts/build/web.ts`; writes dist/web. The
// pages load nothing from other hosts.
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { FEATURES } from '../../src/features/features.ts';
import { writeList } from './page-list.ts';

const root = path.join(import.meta.dirname, '../..');
const web = path.join(root, 'src/tools/console');

/** The module `feature-consoles`: what the features add to the console, without their other code. */
const featureConsoles: Plugin = {
  name: 'feature-consoles',
  setup(bundler) {
    bundler.onResolve({ filter: /^feature-consoles$/ }, () => ({ path: path.join(root, 'src/features/features.ts') }));
    bundler.onLoad({ filter: /features\.ts$/ }, () => {
      const files = FEATURES.flatMap(({ name, console: file }) => (file === undefined ? [] : `./${name}/${file}`));
      const imports = files.map((file, i) => `import { CONSOLE as c${i} } from '${file}';`);
      return { contents: `${imports.join('')}export const CONSOLES = [${files.map((_, i) => `c${i}`)}];` };
    });
  },
};

/** Returns the input files, relative to the project root. */
async function buildInto(folder: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: { index: path.join(web, 'main.tsx'), icon: path.join(web, 'icon.svg') },
    outdir: path.join(folder, 'assets'),
    entryNames: '[name]-[hash]',
    chunkNames: '[name]-[hash]',
    loader: { '.svg': 'copy' },
    plugins: [featureConsoles],
    tsconfig: path.join(web, 'tsconfig.json'),
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    charset: 'utf8',
    target: ['chrome123', 'firefox121', 'safari17.5'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
    absWorkingDir: root,
  });
  const names = Object.keys(metafile.outputs).map((file) => path.basename(file));
  const built = (form: RegExp): string => {
    const found = names.filter((name) => form.test(name));
    if (found.length !== 1) throw new Error(`scripts/build/web.ts: ${found.length} files match ${form}`);
    return `./assets/${found[0]}`;
  };
  const html = readFileSync(path.join(web, 'index.html'), 'utf8')
    .replace('./icon.svg', built(/^icon-.*\.svg$/))
    .replace('./main.tsx', built(/^index-.*\.js$/))
    .replace('</head>', `  <link rel="stylesheet" href="${built(/\.css$/)}">\n  </head>`);
  writeFileSync(path.join(folder, 'index.html'), html);
  writeList(folder, '/');
  return Object.keys(metafile.inputs);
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
