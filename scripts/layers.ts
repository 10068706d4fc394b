// Checks how the folders of src/ depend on each other, in `make check`: values only from lower layers, types of other
// stages only from their seam file, no cycles, no barrels, no state and no effects at import time, no two exported
// types of one name. Prints file:line for each violation and exits 1. The table is the architecture in one place; a new
// folder of the core needs a row here. Also runs the checks of width.ts, on src/, test/ and scripts/, of drawings.ts,
// of features.ts, of keys.ts and of prose-keys.ts.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ROOT } from '../src/gateway/config/schema/schema.ts';
import { checkDrawing } from './check/drawings.ts';
import { checkEffects } from './check/effects.ts';
import { checkFeatures, featureLayerOf, isFreeImport, unusedEntries } from './check/features.ts';
import { checkHeads } from './check/heads.ts';
import { undeclaredFiles, undeclaredKeys } from './check/keys.ts';
import { importOf, isNode, type Module, read, text } from './check/modules.ts';
import { checkProseKeys } from './check/prose-keys.ts';
import { checkLines, checkProse } from './check/width.ts';

interface Layer {
  /** The folder below src/ that contains this one, if any. */
  readonly within?: string;
  /** Folders whose code may be used. */
  readonly values: readonly string[];
  /** Folders whose seam file (folder/folder.ts) may be used for its types. */
  readonly seams: readonly string[];
}

const STAGES = ['transport', 'store', 'queue', 'auth', 'policy', 'delivery', 'router', 'admission', 'sp', 'broker'];
const BELOW = [
  'base',
  'credentials',
  'outbound',
  'mqtt',
  'codec',
  'config',
  ...STAGES,
  'session',
  'bridge',
  'proxy',
  'rules',
  'recording',
  'sparkplug',
];

export const LAYERS: Readonly<Record<string, Layer>> = {
  base: { within: 'core', values: [], seams: [] },
  mqtt: { within: 'core', values: ['base'], seams: [] },
  codec: { within: 'core/mqtt', values: ['base', 'mqtt'], seams: [] },
  credentials: { within: 'core', values: ['base'], seams: [] },
  config: { within: 'gateway', values: ['base', 'credentials', 'mqtt'], seams: [] },
  outbound: { within: 'core', values: ['base'], seams: [] },
  store: { within: 'core', values: ['base', 'outbound', 'mqtt', 'codec'], seams: [] },
  transport: { within: 'core', values: ['base', 'credentials', 'outbound', 'mqtt'], seams: [] },
  queue: { within: 'core', values: ['base', 'mqtt'], seams: ['store'] },
  auth: { within: 'core', values: ['base', 'credentials', 'outbound', 'mqtt'], seams: ['transport', 'config'] },
  policy: { within: 'core/broker', values: ['base', 'mqtt', 'config'], seams: ['auth'] },
  delivery: { within: 'core/broker', values: ['base', 'mqtt', 'codec', 'queue'], seams: ['transport', 'store'] },
  sp: { within: 'core', values: ['base', 'outbound', 'mqtt'], seams: ['transport', 'store'] },
  router: { within: 'core/broker', values: ['base', 'mqtt'], seams: ['delivery', 'store'] },
  session: { within: 'core/broker', values: ['base', 'mqtt', 'codec'], seams: STAGES },
  admission: { within: 'core/broker', values: ['base', 'mqtt', 'codec'], seams: [...STAGES, 'session'] },
  bridge: { within: 'core', values: ['base', 'mqtt', 'codec', 'queue'], seams: [...STAGES, 'config'] },
  proxy: { within: 'features', values: ['base', 'credentials', 'mqtt', 'codec'], seams: [...STAGES, 'config'] },
  rules: { within: 'features', values: ['base', 'credentials', 'mqtt', 'codec', 'config'], seams: STAGES },
  broker: {
    within: 'core',
    values: ['base', 'mqtt', 'codec', 'queue', 'session', 'admission', 'router', 'delivery'],
    seams: BELOW,
  },
  recording: { within: 'features', values: ['base', 'mqtt', 'store'], seams: STAGES },
  sparkplug: { within: 'features', values: ['base', 'mqtt'], seams: [...STAGES, 'config'] },
  sink: { within: 'core', values: ['base', 'mqtt', 'queue'], seams: [] },
  webhook: { within: 'features', values: ['base', 'outbound', 'mqtt', 'queue', 'sink'], seams: BELOW },
  tables: {
    within: 'features',
    values: ['base', 'credentials', 'outbound', 'mqtt', 'queue', 'store', 'bridge', 'sink'],
    seams: BELOW,
  },
  tracing: { within: 'features', values: ['base', 'outbound', 'mqtt'], seams: BELOW },
  /** The code of a feature that has no row of its own. */
  feature: { within: 'features', values: ['base', 'outbound', 'mqtt', 'queue', 'sink'], seams: BELOW },
  /** Each feature.ts, and their list. */
  declaration: { within: 'features', values: ['base', 'config'], seams: [] },
  admin: { within: 'tools', values: ['base', 'credentials', 'mqtt', 'recording'], seams: BELOW },
  gateway: { values: [...BELOW, 'webhook', 'tables', 'tracing', 'feature', 'admin'], seams: [] },
  cli: { within: 'tools', values: [...BELOW, 'tables', 'feature', 'admin', 'gateway'], seams: [] },
  library: { within: 'tools', values: [...BELOW, 'gateway'], seams: [] },
  /** src/main.ts. */
  '': { values: ['base', 'cli'], seams: [] },
};

/** The list of features. Any layer outside the core may read it, so it is the one file that imports what imports it. */
const FEATURE_LIST = 'features/features.ts';

/** Translation tables, whose keys are whole English paragraphs and cannot be wrapped. */
const UNWRAPPED = /^tools\/console\/chinese\/keys\//;
/** Files in test/ and scripts/ whose comments are checked. */
const COMMENTED = /\.(?:tsx?|[cm]?js|c|py|sh)$/;
/** Files that may depend on each other through types. */
const TYPE_CYCLE_FILES = 3;

/** May keep state that all gateways of a process share: the helper for name lookups, libc, and a read of /proc. */
const PROCESS_WIDE: readonly string[] = [
  'core/outbound/lookup.ts',
  'core/base/system/libc.ts',
  'core/transport/peer/tcp-table.ts',
];

/** Files that run at import time by design: the command, and worker threads. */
function isEntry(file: string): boolean {
  return file === 'main.ts' || path.posix.basename(file) === 'worker.ts';
}

/** The console's pages are a separate program: only the rules for names, width and cycles apply. */
function isPage(file: string): boolean {
  return /^(?:tools|features\/[^/]+)\/console\//.test(file);
}

/** Code that the pages share with the gateway. It imports only types. */
const FOR_PAGES = [
  'core/base/bridge-state.ts',
  'core/base/expiry.ts',
  'core/base/placed.ts',
  'tools/admin/client.ts',
  'tools/admin/queue-limit.ts',
  'core/base/backoff.ts',
  'core/base/text/csv.ts',
  'core/base/text/cut.ts',
  'core/base/text/json-layout.ts',
  'core/base/text/frame-tag.ts',
  'core/base/text/phrases.ts',
  'core/base/text/units.ts',
  'core/mqtt/competing.ts',
];

const TYPE_DECLARATIONS = ['ClassDeclaration', 'TSInterfaceDeclaration', 'TSTypeAliasDeclaration'];

export interface Violation {
  readonly file: string;
  readonly line: number;
  readonly text: string;
}

/** The row of LAYERS that a file below src/ belongs to. */
export function layerOf(file: string): string {
  const folders = file.split('/').slice(0, -1);
  if (folders[0] === 'features') return featureLayerOf(file);
  const isLayer = (name: string, i: number): boolean =>
    name in LAYERS && (LAYERS[name].within ?? '') === folders.slice(0, i).join('/');
  return folders.findLast(isLayer) ?? folders.join('/');
}

/** The path below src/ of a layer's seam file. */
export function seamOf(layer: string): string {
  return path.posix.join(LAYERS[layer]?.within ?? '', layer, `${layer}.ts`);
}

class Check {
  readonly found: Violation[] = [];
  private readonly modules: readonly Module[];

  constructor(modules: readonly Module[]) {
    this.modules = modules;
  }

  run(): void {
    for (const module of this.modules) {
      if (!UNWRAPPED.test(module.file)) this.found.push(...checkLines(module.file, module.source));
      if (isPage(module.file)) {
        this.pageImports(module);
        continue;
      }
      this.layers(module);
      this.barrels(module);
      if (!isEntry(module.file) && !PROCESS_WIDE.includes(module.file))
        checkEffects(module, (at, message) => this.add(module, at, message));
    }
    this.cycles();
    this.typeCycles();
    this.homonyms();
  }

  /** Reports each group of files that all reach one another, type imports included, at its first file. */
  private typeCycles(): void {
    const counts = ({ lazy, target }: Module['imports'][number]): boolean => !lazy && target !== FEATURE_LIST;
    const imports = new Map(this.modules.map((module) => [module.file, module.imports.filter(counts)]));
    const reach = new Map<string, Set<string>>();
    for (const { file } of this.modules) {
      const reached = new Set([file]);
      for (const from of reached) for (const { target } of imports.get(from) ?? []) reached.add(target);
      reach.set(file, reached);
    }
    for (const module of this.modules) {
      const group = [...(reach.get(module.file) ?? [])].filter((file) => reach.get(file)?.has(module.file)).sort();
      if (group.length > TYPE_CYCLE_FILES && group[0] === module.file)
        this.add(module, 0, `cycle of types over ${group.length} files: ${group.join(', ')}`);
    }
  }

  /** The name of an exported class or type means one thing in the whole tree. */
  private homonyms(): void {
    const homes = new Map<string, string>();
    for (const module of this.modules) {
      for (const { type, declaration, start } of module.body) {
        if (type !== 'ExportNamedDeclaration' || !isNode(declaration)) continue;
        if (!TYPE_DECLARATIONS.includes(declaration.type)) continue;
        const name = text(declaration.id);
        const home = homes.get(name) ?? module.file;
        homes.set(name, home);
        if (home !== module.file)
          this.add(module, start, `${name} is also exported by ${home}; import it or rename one`);
      }
    }
  }

  private add(module: Module, at: number, message: string): void {
    const line = module.source.slice(0, at).split('\n').length;
    this.found.push({ file: module.file, line, text: message });
  }

  /** Keeps the gateway's code out of the page bundle. */
  private pageImports(module: Module): void {
    for (const { target, at, typeOnly } of module.imports)
      if (!typeOnly && !isPage(target) && !FOR_PAGES.includes(target))
        this.add(module, at, `uses code of ${target}; pages may use its types only`);
  }

  private layers(module: Module): void {
    const from = layerOf(module.file);
    const layer = LAYERS[from];
    if (layer === undefined) {
      this.add(module, 0, `folder ${from}/ has no row in the layer table`);
      return;
    }
    for (const one of module.imports) {
      const { target, at, typeOnly } = one;
      if (target.startsWith('..')) {
        if (target !== '../package.json') this.add(module, at, `imports ${target}, outside src/`);
        continue;
      }
      const to = layerOf(target);
      if (to === from || layer.values.includes(to) || target === FEATURE_LIST || isFreeImport(module.file, one))
        continue;
      const seam = seamOf(to);
      if (typeOnly && layer.seams.includes(to)) {
        if (target !== seam)
          this.add(module, at, `takes types from ${target}; only the seam ${seam} is open to ${from}/`);
      } else if (layer.seams.includes(to))
        this.add(module, at, `uses code of ${target}; ${from}/ may use types of ${seam} only`);
      else this.add(module, at, `${from || 'src'}/ may not depend on ${to}/ (${target})`);
    }
  }

  private barrels(module: Module): void {
    if (['tools/library/library.ts', 'tools/library/nng/nng.ts'].includes(module.file)) return;
    const folder = layerOf(module.file);
    for (const node of module.body) {
      if (node.type === 'ExportDefaultDeclaration') this.add(module, node.start, 'has a default export');
      const from = importOf(module.file, node);
      if (from === null || node.type === 'ImportDeclaration') continue;
      // A seam may re-export from its own folder; no other re-exports are allowed.
      const seam = module.file === seamOf(folder) && layerOf(from.target) === folder;
      if (node.type === 'ExportAllDeclaration' || !seam) {
        this.add(module, node.start, 're-exports another file; import from the defining file');
      }
    }
  }

  /** Cycles of value imports between files; lazy and type imports do not count. */
  private cycles(): void {
    const byFile = new Map(this.modules.map((m) => [m.file, m]));
    const state = new Map<string, 'open' | 'done'>();
    const trail: string[] = [];
    const visit = (module: Module): void => {
      state.set(module.file, 'open');
      trail.push(module.file);
      for (const { target, at, typeOnly, lazy } of module.imports) {
        const next = byFile.get(target);
        if (typeOnly || lazy || next === undefined) continue;
        if (state.get(target) === 'open') {
          this.add(module, at, `cycle: ${[...trail.slice(trail.indexOf(target)), target].join(' -> ')}`);
        } else if (state.get(target) === undefined) visit(next);
      }
      trail.pop();
      state.set(module.file, 'done');
    };
    for (const module of this.modules) if (!state.has(module.file)) visit(module);
  }
}

/** All violations in `files`: path below src/ to source text. `others` are files outside src/ that heads may name. */
export function checkLayers(files: ReadonlyMap<string, string>, others: ReadonlySet<string> = new Set()): Violation[] {
  return checkModules(modulesOf(files), others);
}

function modulesOf(files: ReadonlyMap<string, string>): Module[] {
  return [...files].map(([file, source]) => read(file, source));
}

function checkModules(modules: readonly Module[], others: ReadonlySet<string>): Violation[] {
  const check = new Check(modules);
  check.run();
  const headed = modules.filter(({ file }) => !isPage(file));
  return [...check.found, ...checkFeatures(modules), ...checkHeads(headed, others)];
}

function sourceFiles(folder: string): Map<string, string> {
  const files = new Map<string, string>();
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()) {
    const file = name.split(path.sep).join('/');
    if (/\.tsx?$/.test(file) && !file.endsWith('.d.ts')) {
      files.set(file, readFileSync(path.join(folder, name), 'utf8'));
    }
  }
  return files;
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
  const others = new Set(
    ['test', 'scripts'].flatMap((folder) =>
      readdirSync(path.join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        path.posix.join(folder, name.split(path.sep).join('/')),
      ),
    ),
  );
  const sources = sourceFiles(path.join(root, 'src'));
  const modules = modulesOf(sources);
  const found = checkModules(modules, others).map((v) => ({ ...v, file: `src/${v.file}` }));
  for (const entry of unusedEntries(modules))
    found.push({ file: 'scripts/check/features.ts', line: 1, text: `no import needs ${entry}; remove it` });
  for (const file of others)
    if (COMMENTED.test(file)) found.push(...checkProse(file, readFileSync(path.join(root, file), 'utf8')));
  for (const name of readdirSync(path.join(root, 'docs/drawings')).filter((name) => name.endsWith('.dot'))) {
    const file = `docs/drawings/${name}`;
    found.push(...checkDrawing(file, readFileSync(path.join(root, file), 'utf8'), [...sources.keys()]));
  }
  const words = new Set([...sources.values()].flatMap((source) => source.match(/\b[a-z]+_\w+/g) ?? []));
  const pages = readdirSync(path.join(root, 'docs'), { recursive: true, encoding: 'utf8' }).map(
    (name) => `docs/${name}`,
  );
  // The reference of keys is written from the schema.
  for (const file of ['README.md', 'SECURITY.md', ...pages])
    if (file.endsWith('.md') && file !== 'docs/reference/config.md')
      found.push(...checkProseKeys(ROOT, words, file, readFileSync(path.join(root, file), 'utf8')));
  for (const key of undeclaredKeys(ROOT))
    found.push({
      file: 'src/gateway/config/schema/when.ts',
      line: 1,
      text: `${key} needs a \`when\`: ALWAYS, or its conditions`,
    });
  for (const key of undeclaredFiles(ROOT))
    found.push({
      file: 'src/gateway/config/schema/key.ts',
      line: 1,
      text: `${key} needs a \`file\`: its use, or false`,
    });
  for (const { file, line, text: message } of found) console.error(`${file}:${line}: ${message}`);
  if (found.length > 0) process.exitCode = 1;
}
