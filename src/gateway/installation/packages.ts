// Finds the optional npm packages that a configuration needs and this installation lacks. Called by `tidegate check`
// and `tidegate doctor`. Each package is loaded, because an addon may be installed without having been compiled.
import { createRequire } from 'node:module';
import { type FeatureName, missingText, OPTIONAL_FEATURES } from '../../core/base/system/packages.ts';
import type { Config } from '../config/config.ts';
import { nngBridges } from '../config/nng-bridges.ts';
import type { Position, Problem } from '../config/problem.ts';

interface Need {
  readonly at: Position;
  readonly key: string;
  readonly feature: FeatureName;
}

/** Returns a warning for each missing package. Only a warning: the gateway may run on another machine. */
export function missingPackages(config: Config): Problem[] {
  const load = createRequire(import.meta.url);
  const problems: Problem[] = [];
  for (const { at, key, feature } of needs(config))
    for (const name of OPTIONAL_FEATURES[feature].packages) {
      try {
        load(name);
      } catch (error) {
        problems.push({ at, key, message: missingText(feature, name, error) });
      }
    }
  return problems;
}

function* needs({ broker, bridges, persistence, tables }: Config): Generator<Need> {
  if (broker.engine === 'aedes') {
    yield { at: broker.source, key: 'broker.engine', feature: 'aedes' };
    if (broker.redis !== null) yield { at: broker.source, key: 'broker.redis', feature: 'redis' };
  }
  for (const { enable, type, name, driver, urls, source: at } of nngBridges(bridges.nng)) {
    if (!enable) continue;
    const key = `bridges.nng.${type}.${name}`;
    if (driver === 'nanomsg') yield { at, key: `${key}.driver`, feature: 'nanomsg' };
    else if (urls.some((url) => url.startsWith('abstract://'))) yield { at, key, feature: 'abstractSocket' };
  }
  if (persistence.enable && persistence.url === '' && !hasBuiltinSqlite())
    yield { at: persistence.source, key: 'persistence', feature: 'sqlite' };
  for (const { name, server, source: at } of tables)
    if (server === null && !hasBuiltinSqlite()) yield { at, key: `tables.${name}`, feature: 'sqlite' };
}

/** By version, because loading node:sqlite prints an ExperimentalWarning. */
function hasBuiltinSqlite(): boolean {
  const [major, minor] = process.versions.node.split('.').map(Number);
  return major > 23 || (major === 23 && minor >= 4) || (major === 22 && minor >= 13);
}
