// The files of a gateway, found from its configuration: what `backup` copies, and where `restore` may write. Also names
// what the gateway needs besides them. Opens no file of its own accord.
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { maskUrl } from '../../core/base/net/url.ts';
import { pendingFile } from '../../features/recording/pending.ts';
import type { GatewayFile, GatewayInventory } from '../../tools/admin/admin.ts';
import type { Loaded, LoadOptions } from '../config/config.ts';
import { isRead, namedFiles } from '../config/named-files.ts';
import { variableFor } from '../config/schema/substitution.ts';
import { formatPath } from '../config/text/node.ts';
import { keptPath, savedPath } from '../edits/kept.ts';
import { accountsPath, archivePath, filesBesideStore, loginsPath } from '../options.ts';
import type { RunningConfig } from '../running.ts';

const ORDER: readonly GatewayFile['kind'][] = ['input', 'folder', 'state', 'store', 'database'];

/** @param configurations the first decides where they differ */
export function inventoryOf(
  configurations: readonly Loaded[],
  workdir: string,
  { env = {}, set = [] }: Pick<LoadOptions, 'env' | 'set'> = {},
): GatewayInventory {
  const found = new Map<string, GatewayFile>();
  for (const file of configurations.flatMap((loaded) => filesOf(loaded, workdir))) {
    const id = resolve(workdir, file.path);
    if (found.get(id)?.expected !== true) found.set(id, file);
  }
  const places = [...found.values()].sort((a, b) => ORDER.indexOf(a.kind) - ORDER.indexOf(b.kind));
  const tables = configurations.toReversed().flatMap(({ config }) => config.tables.filter(({ path }) => path !== ''));
  // Without their values, which are often secrets.
  const outside = [
    ...(configurations[0].variables ?? []),
    ...Object.keys(env).filter((name) => name.startsWith(variableFor([]))),
    ...set.map((one) => `--set ${one.split('=')[0]}`),
  ];
  const omitted = [
    ...serversOf(configurations[0]),
    ...(outside.length === 0 ? [] : [`${outside.join(', ')}; start the restored gateway with the same`]),
  ];
  return {
    workdir,
    places,
    tables: Object.fromEntries(tables.map(({ name, path }) => [name, path])),
    omitted,
    texts: {},
  };
}

/** What runs, and what the files name for the next start. If those are invalid, the text in force takes their place. */
export function runningInventory(current: RunningConfig): GatewayInventory {
  const { pendingText, set, beforeEdits, edits, effective } = current.revision;
  const onDisk = current.onDisk();
  const { started } = current;
  // Of the configuration at the start, only the keys that require a restart are still in force.
  const atStart = { ...effective, config: { ...effective.config, persistence: started.config.persistence } };
  const inventory = inventoryOf([onDisk ?? effective, effective, atStart], process.cwd(), { env: process.env });
  const unkept = [...set.keys(), ...edits.map(({ path }) => formatPath(path))];
  const omitted = [
    ...inventory.omitted,
    ...unkept.map((key) => `the change of ${key}, which was not kept`),
    ...(pendingText === undefined ? [] : ['the change that is on trial']),
  ];
  const { snapshot, files: names } = beforeEdits.insteadOf ?? beforeEdits;
  const inForce = onDisk === null ? names.filter((name) => name !== current.keptFile) : [];
  const texts = inForce.flatMap((name) => {
    const bytes = snapshot?.once<Buffer | null>(name, () => null);
    return bytes ? [[name, bytes.toString('base64')]] : [];
  });
  return { ...inventory, omitted, texts: Object.fromEntries(texts) };
}

function serversOf({ config: { persistence, broker, tables } }: Loaded): string[] {
  const servers = [
    ['persistence.url', persistence.url],
    ['broker.redis', broker.redis ?? ''],
    ...tables.map(({ name, url }) => [`tables.${name}.url`, url]),
  ];
  return servers.flatMap(([key, url]) => (url === '' ? [] : `${maskUrl(url)} (${key}); use the tools of that server`));
}

/**
 * The main file comes first. The store comes before the tables: a row that is written between the two copies is then in
 * both, and its job id keeps it from being stored twice. In the other order it would be in neither.
 */
function filesOf(loaded: Loaded, workdir: string): GatewayFile[] {
  const { config, tree, files } = loaded;
  const { persistence } = config;
  // A configuration inside the working folder moves with it.
  const own = (file: string): string => (files[0].startsWith(workdir + sep) ? relative(workdir, file) : file);
  const kept = own(keptPath(loaded) ?? '');
  const found: GatewayFile[] = [];
  const add = (kind: GatewayFile['kind'], key: string, path: string, expected = true): void => {
    if (path !== '') found.push({ key, path, kind, expected });
  };
  for (const file of files) add('input', 'configuration', own(file));
  add('input', 'configuration', kept, false);
  for (const file of namedFiles(tree)) {
    const { key, path, use, isUsed } = file;
    if (isRead(file)) add('input', key, path, isUsed);
    if ((use === 'socket' || use === 'log') && isUsed) add('folder', key, dirname(path), false);
    if (use === 'code') add('input', key, isAbsolute(path) ? path : join(dirname(own(files[0])), path));
  }
  add('state', 'configuration', savedPath(kept), false);
  // Without the logins, users of the console log in again.
  const apart = [persistence.path, archivePath(config), loginsPath(config)];
  for (const [key, file] of filesBesideStore(config)) if (!apart.includes(file)) add('state', key, file, false);
  if (config.auth.dynamicSecurity !== null)
    add('state', 'auth.dynamic_security.file', accountsPath(config, dirname(kept)), false);
  if (persistence.enable && persistence.url === '') add('store', 'persistence.path', persistence.path);
  for (const { name, path } of config.tables) add('database', `tables.${name}.path`, path);
  if (archivePath(config) !== '') add('state', 'record.path', pendingFile(archivePath(config)), false);
  add('database', 'record.path', archivePath(config), config.record.topics.length > 0);
  return found;
}
