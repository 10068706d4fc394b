// The places of a backup, and which of them `restore` must leave to others. Certificates and authorities are often
// maintained by another program, such as certbot or the package manager, and are then newer than their copies.
import { accessSync, closeSync, constants, existsSync, lstatSync, readSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { textOrEmpty } from '../../core/base/system/optional-files.ts';
import { realOf } from '../../gateway/changes/file-access.ts';
import type { LoadOptions } from '../../gateway/config/config.ts';
import { loadConfig, uncheckedTree } from '../../gateway/config/load.ts';
import { GivenFiles } from '../../gateway/config/snapshot.ts';
import { blockAt, MAX_FILE_BYTES, textAt } from '../../gateway/config/text/node.ts';
import { inventoryOf } from '../../gateway/installation/inventory.ts';
import type { GatewayFile, GatewayInventory } from '../../tools/admin/admin.ts';
import { liesIn } from '../../tools/cli/service.ts';
import { openPlain, readPlain } from './copying.ts';
import type { Manifest, SavedFile } from './manifest.ts';

export type Layout = Pick<GatewayInventory, 'places' | 'tables'>;

/** A gateway may have files directly in these, but the rest is not its own. */
const SHARED = /^(?:\/|\/(?:etc|home|opt|run|srv|tmp|usr|var)|\/usr\/local(?:\/etc)?|\/var\/lib)$/;
/** As `openssl rehash` names the files in a folder of authorities. */
const HASHED = /^[0-9a-f]{8}\.r?\d+$/;

const SQLITE_START = 'SQLite format 3';

/** A backup of 1.4.0 lists only its files. Its configuration tells the rest, unless that no longer loads. */
export function layoutOf(manifest: Manifest, folder: string, workdir: string, set: readonly string[] = []): Layout {
  const { files, layout, nanomq_defaults: nanomqDefaults } = manifest;
  if (layout !== undefined) return layout;
  const copies = files.map(({ path, name }) => [resolve(workdir, path), () => readPlain(join(folder, name))] as const);
  const snapshot = new GivenFiles(new Map(copies));
  const options = { file: copies[0][0], set, nanomqDefaults, env: process.env, snapshot };
  let known: Layout;
  try {
    known = inventoryOf([loadConfig(options)], workdir);
  } catch {
    const texts = files.filter(({ bytes }) => bytes <= MAX_FILE_BYTES).map(({ name }) => join(folder, name));
    known = writtenLayout(options, texts);
  }
  const isKnown = (path: string): boolean =>
    known.places.some((place) => resolve(workdir, place.path) === resolve(workdir, path));
  const others = files
    .filter(({ path }) => !isKnown(path) && !isKnown(dirname(path)))
    .map((one) => guessedPlace(one, join(folder, one.name)));
  const tables = others.flatMap(({ kind, path }) => (kind === 'database' ? [[basename(path), path]] : []));
  return { places: [...known.places, ...others], tables: { ...Object.fromEntries(tables), ...known.tables } };
}

/**
 * The tables that a refused configuration names. A variable that it requires gets any value.
 * @param copies the files in which to look for those variables
 */
function writtenLayout(options: LoadOptions, copies: readonly string[]): Layout {
  try {
    const texts = copies.filter((copy) => !isDatabase(copy)).map((copy) => readPlain(copy).toString());
    const required = texts.flatMap((text) =>
      [...text.matchAll(/\$\{\s*(\w+)\s*\}/g)].map(([, name]) => [name, 'unset']),
    );
    const tree = uncheckedTree({ ...options, env: { ...Object.fromEntries(required), ...options.env } });
    const tables = [...(blockAt(tree, 'tables')?.fields ?? [])]
      .map(([name, { value }]) => [name, textAt(value, 'path') ?? ''])
      .filter(([, path]) => path !== '');
    const places = tables.map(
      ([name, path]): GatewayFile => ({ key: `tables.${name}.path`, path, kind: 'database', expected: true }),
    );
    return { places, tables: Object.fromEntries(tables) };
  } catch {
    // The copies themselves say enough.
    return { places: [], tables: {} };
  }
}

function guessedPlace({ path }: SavedFile, copy: string): GatewayFile {
  const place = { key: '', path, expected: true };
  if (HASHED.test(basename(path))) return { ...place, kind: 'input', path: dirname(path) };
  return { ...place, kind: isDatabase(copy) ? 'database' : 'input' };
}

function isDatabase(copy: string): boolean {
  const [start, fd] = [Buffer.alloc(SQLITE_START.length), openPlain(copy)];
  try {
    readSync(fd, start);
  } finally {
    closeSync(fd);
  }
  return start.toString() === SQLITE_START;
}

export class Custody {
  private readonly folders: readonly string[];
  /** Source: proc_pid_mountinfo(5), whose fifth field has octal escapes. */
  private readonly mounts = new Set(
    textOrEmpty('/proc/self/mountinfo')
      .split('\n')
      .map((line) => line.split(' ')[4]?.replace(/\\(\d{3})/g, (_, code) => String.fromCharCode(Number(`0o${code}`)))),
  );

  /** @param written the absolute paths of the main file, and of the files that the gateway writes */
  constructor(workdir: string, written: readonly string[]) {
    this.folders = [workdir, ...written.map(dirname)].map(realOf).filter((folder) => !SHARED.test(folder));
  }

  /**
   * Why a file that the gateway only reads stays as it is; null if it is restored.
   * @param place the file itself, or the folder of files that a key names
   */
  whyLeft(path: string, saved: SavedFile, place: string, isConfiguration: boolean): string | null {
    if (!existsSync(place)) return null;
    const real = realOf(path);
    if (!isConfiguration && !liesIn(realOf(place), this.folders)) return "it lies outside the gateway's folders";
    if (!existsSync(path)) return null;
    if (!isConfiguration && lstatSync(path).isSymbolicLink() && real !== saved.real) return `it now leads to ${real}`;
    if (this.mounts.has(real)) return 'it is mounted';
    return isWritable(dirname(real)) ? null : 'its folder cannot be written';
  }
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** As with fs.protected_symlinks: the service's user must not have root write where that user could not. */
export function isTrustedLink(link: string): boolean {
  return [0, process.getuid?.(), statSync(link).uid].includes(lstatSync(link).uid);
}
