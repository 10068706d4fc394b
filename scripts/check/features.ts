// Checks the borders between the core and the features: the core imports nothing outside itself, and a feature imports
// another only if its row says so. Both tables must match the code exactly, so neither can grow unnoticed, or keep an
// entry that is no longer needed. Called by layers.ts. Pure.
import type { Module } from './modules.ts';

interface Feature {
  /** The row of LAYERS in layers.ts for its own code. */
  readonly layer: string;
  /** The other features that it imports. */
  readonly uses: readonly string[];
}

/** Every folder of src/features. */
export const FEATURES: Readonly<Record<string, Feature>> = {
  accounts: { layer: 'auth', uses: [] },
  aedes: { layer: 'broker', uses: [] },
  backup: { layer: 'cli', uses: ['changes', 'plugins'] },
  changes: { layer: 'gateway', uses: ['dry-runs', 'plugins', 'sites'] },
  'connection-test': { layer: 'gateway', uses: ['uplinks'] },
  'dry-runs': { layer: 'gateway', uses: ['accounts', 'rules', 'sites', 'uplinks'] },
  'http-auth': { layer: 'auth', uses: [] },
  jwt: { layer: 'auth', uses: [] },
  ldap: { layer: 'auth', uses: [] },
  'mosquitto-import': { layer: 'config', uses: ['uplinks'] },
  plugins: { layer: 'gateway', uses: [] },
  proxy: { layer: 'proxy', uses: [] },
  recording: { layer: 'recording', uses: [] },
  rules: { layer: 'rules', uses: ['recording', 'tables'] },
  scram: { layer: 'auth', uses: [] },
  sites: { layer: 'admin', uses: ['dry-runs', 'proxy', 'standby'] },
  sparkplug: { layer: 'sparkplug', uses: [] },
  standby: { layer: 'store', uses: ['accounts', 'changes', 'plugins'] },
  tables: { layer: 'tables', uses: ['recording', 'rules', 'standby'] },
  tracing: { layer: 'tracing', uses: [] },
  uplinks: { layer: 'bridge', uses: ['connection-test'] },
  webhook: { layer: 'webhook', uses: ['rules'] },
};

/** The files or folders through which a feature joins the gateway, each with the layer whose rules it follows. */
const JOINTS: Readonly<Record<string, string>> = {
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
  const [, name, inner = ''] = file.split('/');
  return JOINTS[inner.replace(/\.ts$/, '')] ?? FEATURES[name]?.layer ?? `features/${name}`;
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
  return FEATURES[from]?.uses ?? CORE_EXCEPTIONS[from] ?? [];
}

export function checkFeatures(modules: readonly Module[]): BorderBreach[] {
  return [...crossings(modules)].filter(({ from, to }) => !allowedFor(from).includes(to));
}

/** The entries of the tables that no import needs. `modules` must be all of src/. */
export function unusedEntries(modules: readonly Module[]): string[] {
  const used = new Set(Array.from(crossings(modules), ({ from, to }) => `${from} -> ${to}`));
  const importers = [...Object.keys(FEATURES), ...Object.keys(CORE_EXCEPTIONS)];
  return importers.flatMap((from) => allowedFor(from).map((to) => `${from} -> ${to}`)).filter((one) => !used.has(one));
}
