// Bundles src/ into dist/: main.js (the command), index.js (the library), one file for each worker, and chunks for lazy
// imports. Run by `make build`, and with --no-types by `make start`, which must fit into 512 MB. Writes next to the old
// files first, so that a running gateway never sees a partial build. Sources: esbuild's documentation of code
// splitting; package.json `bin` and `exports`.
import { chmodSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin, stop } from 'esbuild';
import { OPTIONAL_FEATURES } from '../src/core/base/system/packages.ts';
import { lazyBuiltins } from './build/builtins.ts';
import { CORE, coreApart, oneCore } from './build/core.ts';
import { writeDeclarations } from './build/declarations.ts';
import { bundledPackages, writeNotices } from './build/notices.ts';
import { LIST, listText } from './build/shipped.ts';
import { buildPages } from './build/web.ts';
import { writeEditorFiles } from './docs/editors.ts';
import { buildSite } from './site/site.ts';

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
const out = path.join(root, 'dist');
const fresh = path.join(root, `dist.${process.pid}`);
const { version } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as { version: string };

/** Native, optional or user-replaceable packages: loaded from node_modules on demand. */
const EXTERNAL = [
  ...Object.values(OPTIONAL_FEATURES).flatMap(({ packages }) => packages),
  'aedes-*',
  'mqemitter*',
  'pg-native',
  'bufferutil',
  'utf-8-validate',
];

/** CommonJS packages inside an ES module bundle call require() for Node's own modules. */
const BANNER =
  "import { createRequire as tidegateRequire } from 'node:module';\nconst require = tidegateRequire(import.meta.url);";

/** Users bundle `tidegate/nng` again, and their bundlers break createRequire(import.meta.url). */
const NNG_BANNER = `import { Module as TidegateModule } from 'node:module';
const require = TidegateModule.createRequire(process.execPath);`;

function sourcesOf(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => path.join(folder, name));
}

/**
 * Bundle names: src/core/store/sqlite/worker.ts becomes dist/worker.js, next to the chunk that starts it; other workers
 * become <folder>-worker.js.
 */
function entryPoints(): Record<string, string> {
  const entries: Record<string, string> = {
    main: path.join(root, 'src/main.ts'),
    index: path.join(root, 'src/tools/library/library.ts'),
    aedes: path.join(root, 'src/tools/library/aedes/aedes.ts'),
    nng: path.join(root, 'src/tools/library/nng/nng.ts'),
  };
  for (const file of sourcesOf(path.join(root, 'src'))) {
    if (path.basename(file) !== 'worker.ts') continue;
    const folder = path.basename(path.dirname(file));
    entries[folder === 'sqlite' ? 'worker' : `${folder}-worker`] = file;
  }
  return entries;
}

/** Returns the input files of the bundles. */
async function bundle(): Promise<string[]> {
  const { main, index, aedes, ...apart } = entryPoints();
  // The workers and `tidegate/nng` are bundled apart, so that they load no code that only the gateway needs.
  const inputs: string[] = [];
  for (const [name, file] of Object.entries(apart)) inputs.push(...(await bundled({ [name]: file }, [lazyBuiltins])));
  inputs.push(...(await bundled({ run: CORE }, [lazyBuiltins, oneCore])));
  inputs.push(...(await bundled({ main, index, aedes }, [lazyBuiltins, coreApart('./run.js')])));
  return [...new Set(inputs)];
}

async function bundled(entryPoints: Record<string, string>, plugins: Plugin[]): Promise<string[]> {
  const { metafile } = await build({
    entryPoints,
    outdir: fresh,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    mainFields: ['module', 'main'],
    chunkNames: '[name]-[hash]',
    external: EXTERNAL,
    plugins,
    banner: { js: 'nng' in entryPoints ? NNG_BANNER : BANNER },
    // Minify whitespace and syntax only, so that names stay readable in stack traces.
    minifyWhitespace: true,
    minifySyntax: true,
    // Node.js prints the line of an uncaught error before its message.
    lineLimit: 120,
    keepNames: false,
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
    absWorkingDir: root,
  });
  // Ending esbuild's process frees its memory for the next step.
  await stop();
  return Object.keys(metafile.inputs);
}

/** The console and the documentation have their own scripts, which write directly to their folders. */
const PAGES = ['web', 'docs'];

/** Moves the new files in, then removes stale ones. */
function swap(): void {
  mkdirSync(out, { recursive: true });
  const made = new Set<string>();
  for (const file of sourcesOf(fresh)) {
    const name = path.relative(fresh, file);
    made.add(name);
    const target = path.join(out, name);
    if (statSync(file).isDirectory()) mkdirSync(target, { recursive: true });
    else renameSync(file, target);
  }
  for (const file of sourcesOf(out).reverse()) {
    const name = path.relative(out, file);
    if (!PAGES.includes(name.split(path.sep)[0]) && !made.has(name)) rmSync(file, { recursive: true, force: true });
  }
}

function listFiles(): void {
  const files = sourcesOf(out).filter((file) => statSync(file).isFile());
  const names = files.map((file) => path.relative(out, file));
  writeFileSync(path.join(out, LIST), listText(names, 'build'));
}

const isWhole = !process.argv.includes('--no-types');
try {
  if (isWhole) writeDeclarations(root, path.join(fresh, 'types'));
  // esbuild is written in Go, whose heap otherwise grows to twice its content.
  process.env.GOGC ??= '50';
  const inputs = await bundle();
  chmodSync(path.join(fresh, 'main.js'), 0o755);
  inputs.push(...(await buildPages(path.join(out, 'web'))));
  inputs.push(...(await buildSite(path.join(out, 'docs'))));
  writeEditorFiles(fresh);
  writeNotices(fresh, version, bundledPackages(inputs, root));
  swap();
  if (isWhole) listFiles();
} finally {
  rmSync(fresh, { recursive: true, force: true });
}
