// Checks the borders between the core and the features: the core imports nothing outside itself, and a feature imports
// another only if it declares that. Both lists must match the code exactly, so neither can grow unnoticed, or keep an
// entry that is no longer needed. Called by layers.ts. Pure.
import { FEATURES } from '../../src/features/features.ts';
import type { Module } from './modules.ts';

/** The features whose own code is held to a row of LAYERS in layers.ts. Any other has the row `feature`. */
const FEATURE_LAYERS: Readonly<Record<string, string>> = {
  accounts: 'auth',
  aedes: 'broker',
  backup: 'cli',
  changes: 'gateway',
  'connection-test': 'gateway',
  'dry-runs': 'gateway',
  'http-auth': 'auth',
  jwt: 'auth',
  ldap: 'auth',
  'mosquitto-import': 'config',
  plugins: 'gateway',
  proxy: 'proxy',
  recording: 'recording',
  rules: 'rules',
  scram: 'auth',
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

/** What files of the core import from outside it. Without these imports, the core would need new hooks. */
export const CORE_EXCEPTIONS: Readonly<Record<string, readonly string[]>> = {
  'core/auth/acl/rules.ts': ['gateway/config/config.ts'],
  'core/auth/authorizer.ts': ['features/accounts'],
  'core/auth/chain.ts': ['features/accounts', 'features/ldap', 'features/scram'],
  'core/auth/limits.ts': ['gateway/config/config.ts'],
  'core/auth/options.ts': ['features/http-auth', 'features/jwt', 'features/ldap'],
  'core/auth/realm.ts': ['features/accounts', 'features/ldap'],
  'core/auth/realms.ts': ['features/accounts', 'features/http-auth', 'features/jwt', 'features/ldap', 'features/scram'],
  'core/auth/users.ts': ['features/scram'],
  'core/bridge/bridge.ts': ['features/uplinks', 'gateway/config/config.ts'],
  'core/broker/client-views.ts': ['features/aedes'],
  'core/broker/policy/json-schema.ts': ['gateway/config/pattern.ts'],
  'core/broker/policy/payload.ts': ['gateway/config/config.ts'],
  'core/broker/policy/quota.ts': ['gateway/config/config.ts'],
  'core/broker/policy/rewrite.ts': ['gateway/config/config.ts'],
  'core/broker/policy/topics.ts': ['gateway/config/config.ts'],
};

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
  return JOINTS[inner.replace(/\.ts$/, '')] ?? own ?? `features/${name}`;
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
    for (const { target, at } of imports) {
      const [own, other] = [featureOf(file), featureOf(target)];
      const place = { file, line: source.slice(0, at).split('\n').length };
      if (file.startsWith('core/') && /^(?:gateway|features|tools)\//.test(target)) {
        const to = other === undefined ? target : `features/${other}`;
        yield { ...place, from: file, to, text: `the core may not import ${target}` };
      } else if (own !== undefined && other !== undefined && own !== other)
        yield { ...place, from: own, to: other, text: `${own} does not declare that it uses ${other}` };
    }
}

function allowedFor(from: string): readonly string[] {
  return FEATURES.find(({ name }) => name === from)?.uses ?? CORE_EXCEPTIONS[from] ?? [];
}

export function checkFeatures(modules: readonly Module[]): BorderBreach[] {
  return [...crossings(modules)].filter(({ from, to }) => !allowedFor(from).includes(to));
}

/** The entries of the tables that no import needs. `modules` must be all of src/. */
export function unusedEntries(modules: readonly Module[]): string[] {
  const used = new Set(Array.from(crossings(modules), ({ from, to }) => `${from} -> ${to}`));
  const importers = [...FEATURES.map(({ name }) => name), ...Object.keys(CORE_EXCEPTIONS)];
  return importers.flatMap((from) => allowedFor(from).map((to) => `${from} -> ${to}`)).filter((one) => !used.has(one));
}
