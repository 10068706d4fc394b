// The files of a gateway, found from its configuration: what `backup` copies, and the only places that `restore` may
// write to. Pure.
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import type { Loaded } from '../../config/config.ts';
import { isRead, namedFiles } from '../../config/named-files.ts';
import { keptPath, savedPath } from '../../gateway/manage/kept.ts';
import { accountsPath, archivePath, filesBesideStore, loginsPath } from '../../gateway/options.ts';
import { liesIn } from '../service.ts';

export interface GatewayFile {
  /** The key that names it, for messages. */
  readonly key: string;
  /** A relative one begins in the gateway's working folder. */
  readonly path: string;
  /** input: the gateway only reads it, and it may be a folder of files. The gateway writes all others. */
  readonly kind: 'input' | 'state' | 'store' | 'database';
  /** Its absence is worth a warning. */
  readonly isExpected: boolean;
}

/** What SQLite keeps beside a database. They belong to that very file, and would damage another of its name. */
export const COMPANIONS = ['-wal', '-shm', '-journal'] as const;

/**
 * The main file comes first. The store comes before the tables: a row that is written between the two copies is then in
 * both, and its job id keeps it from being stored twice. In the other order it would be in neither.
 */
export function gatewayFiles(loaded: Loaded, workdir: string): GatewayFile[] {
  const { config, tree, files } = loaded;
  const { persistence } = config;
  // A configuration inside the working folder moves with it.
  const own = (file: string): string => (liesIn(files[0], [workdir]) ? relative(workdir, file) : file);
  const kept = own(keptPath(loaded) ?? '');
  const found = new Map<string, GatewayFile>();
  const add = (kind: GatewayFile['kind'], key: string, path: string, isExpected = true): void => {
    const id = resolve(workdir, path);
    if (path !== '' && found.get(id)?.isExpected !== true) found.set(id, { key, path, kind, isExpected });
  };
  for (const file of files) add('input', 'configuration', own(file));
  for (const file of namedFiles(tree)) {
    const { key, path, use, isUsed } = file;
    if (isRead(file)) add('input', key, path, isUsed);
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
  add('database', 'record.path', archivePath(config), config.record.topics.length > 0);
  return [...found.values()];
}
