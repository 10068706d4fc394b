// Checks the borders around the features. The core imports no feature, a feature imports another only if it declares
// that, and the gateway and the tools import only what feature-imports.ts lists. The declarations and that list must
// match the code exactly, so neither can grow unnoticed or keep an unneeded entry. Called by layers.ts. Pure.
import { FEATURES } from '../../src/features/features.ts';
import { FEATURE_IMPORTS } from './feature-imports.ts';
import type { Module } from './modules.ts';

/** The features whose own code is held to a row of LAYERS in layers.ts. Any other has the row `feature`. */
const FEATURE_LAYERS: Readonly<Record<string, string>> = {
  accounts: 'auth',
  aedes: 'broker',
  backup: 'cli',
  'connection-test': 'gateway',
  logins: 'auth',
  plugins: 'gateway',
  proxy: 'proxy',
  recording: 'recording',
  rules: 'rules',
  sites: 'admin',
  sparkplug: 'sparkplug',
  standby: 'store',
  tables: 'tables',
  tracing: 'tracing',
  uplinks: 'bridge',
  webhook: 'webhook',
};

/** The files or folders through which a feature joins the gateway, each with the layer whose rules it follows. */
const JOINTS: Readonly<Record<string, string>> = {
  feature: 'declaration',
  keys: 'config',
  part: 'gateway',
  routes: 'admin',
  cli: 'cli',
  doctor: 'cli',
};

/** The one file outside itself from which the core may import, and only types. */
const CONFIG_TYPES = 'gateway/config/config.ts';

export interface BorderBreach {
  readonly file: string;
  readonly line: number;
  readonly text: string;
}

function featureOf(file: string): string | undefined {
  return /^features\/([^/]+)\//.exec(file)?.[1];
}

/** The layer of a file below src/features. */
export function featureLayerOf(file: string): string {
  const [, name, inner] = file.split('/');
  if (inner === undefined) return 'declaration';
  const own = FEATURES.some((feature) => feature.name === name) ? (FEATURE_LAYERS[name] ?? 'feature') : undefined;
  return (
    JOINTS[file.endsWith('/keys.ts') && name === 'logins' ? 'keys' : inner.replace(/\.ts$/, '')] ??
    own ??
    `features/${name}`
  );
}

/**
 * Imports that need no row of the layers, since they load nothing with the importer: types and lazy imports within a
 * feature or of its declaration, and the types of another feature's keys.
 */
export function isFreeImport(file: string, { target, typeOnly, lazy }: Module['imports'][number]): boolean {
  if (!file.startsWith('features/') || !(typeOnly || lazy)) return false;
  if (featureLayerOf(file) === 'declaration' || featureOf(file) === featureOf(target)) return true;
  return typeOnly && featureOf(target) !== undefined && featureLayerOf(target) === 'config';
}

/** The imports that cross a border: who imports, and what, as the tables name both. */
function* crossings(
  modules: readonly Module[],
): Iterable<BorderBreach & { readonly from: string; readonly to: string }> {
  for (const { file, source, imports } of modules)
    for (const { target, at, typeOnly } of imports) {
      const [own, other] = [featureOf(file), featureOf(target)];
      const place = { file, line: source.slice(0, at).split('\n').length };
      if (file.startsWith('core/') && /^(?:gateway|features|tools)\//.test(target)) {
        if (target !== CONFIG_TYPES || !typeOnly)
          yield { ...place, from: file, to: target, text: `the core may not import ${target}` };
      } else if (other !== undefined && /^(?:gateway|tools)\//.test(file)) {
        const text = `scripts/check/feature-imports.ts does not allow it to import ${target}`;
        yield { ...place, from: file, to: target.slice('features/'.length), text };
      } else if (own !== undefined && other !== undefined && own !== other)
        yield { ...place, from: own, to: other, text: `${own} does not declare that it uses ${other}` };
    }
}

function allowedFor(from: string): readonly string[] {
  return FEATURES.find(({ name }) => name === from)?.uses ?? FEATURE_IMPORTS[from] ?? [];
}

export function checkFeatures(modules: readonly Module[]): BorderBreach[] {
  return [...crossings(modules)].filter(({ from, to }) => !allowedFor(from).includes(to));
}

/** The entries of the tables that no import needs. `modules` must be all of src/. */
export function unusedEntries(modules: readonly Module[]): string[] {
  const used = new Set(Array.from(crossings(modules), ({ from, to }) => `${from} -> ${to}`));
  const importers = [...FEATURES.map(({ name }) => name), ...Object.keys(FEATURE_IMPORTS)];
  return importers.flatMap((from) => allowedFor(from).map((to) => `${from} -> ${to}`)).filter((one) => !used.has(one));
}
