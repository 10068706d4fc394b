// Verifies that only root and the process user can modify a plugin's code. Called by plugins.ts before any of it runs.
// Covers the file, its literal imports, and each node_modules it imports a package from.
import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync, type Stats } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { errorText, GatewayError } from '../../core/base/errors.ts';

/** Also matches in comments and strings, which checks more than necessary and never less. */
const IMPORT = /\b(?:from|import|require)[\s(]{0,80}(['"`])([^'"`\n]{1,1024})\1/g;

/** The modules that this code imports by a literal name, without those of Node.js. */
export function importsOf(code: string): string[] {
  return Array.from(code.matchAll(IMPORT), ([, , name]) => name).filter((name) => !isBuiltin(name));
}

/** In a sticky folder like /tmp, anyone can add files but not replace another user's. */
function othersMayWrite(found: Stats): boolean {
  const sticky = found.isDirectory() && (found.mode & 0o1000) !== 0;
  return !sticky && (found.mode & 0o022) !== 0;
}

/** Each method throws an error naming the path that others can modify. */
class Inspection {
  private readonly checked = new Set<string>();
  private readonly followed = new Set<string>();
  private readonly uid: number | undefined;

  constructor(uid: number | undefined) {
    this.uid = uid;
  }

  /** Checks a module and its imports. Returns its real path. */
  module(file: string): string {
    const real = this.check(realpathSync(file));
    if (!lstatSync(real).isFile()) throw new Error(`${real} is not a file`);
    if (this.followed.has(real)) return real;
    this.followed.add(real);
    for (const name of importsOf(readFileSync(real, 'utf8'))) this.imported(name, real);
    return real;
  }

  private imported(name: string, by: string): void {
    const { resolve } = createRequire(by);
    if (!/^(?:[./#]|file:)/.test(name)) {
      const holder = resolve.paths(name)?.find((folder) => existsSync(path.join(folder, name.split('/')[0])));
      if (holder !== undefined) this.tree(holder);
      return;
    }
    let file: string;
    try {
      file = resolve(name.startsWith('file:') ? fileURLToPath(name) : name);
    } catch {
      // Text that only looks like an import; a real one would fail when the plugin loads.
      return;
    }
    this.module(file);
  }

  private tree(at: string): void {
    // A dangling link.
    if (!existsSync(at)) return;
    const real = this.check(realpathSync.native(at));
    if (this.followed.has(real) || !lstatSync(real).isDirectory()) return;
    this.followed.add(real);
    for (const name of readdirSync(real)) this.tree(path.join(real, name));
  }

  /** Checks a real path and all its parent folders. */
  private check(real: string): string {
    for (let at = real; !this.checked.has(at); at = path.dirname(at)) {
      const found = lstatSync(at);
      if (found.uid !== 0 && found.uid !== this.uid) throw new Error(`${at} belongs to another user`);
      if (othersMayWrite(found)) throw new Error(`${at} can be changed by others (chmod go-w)`);
      this.checked.add(at);
    }
    return real;
  }
}

/**
 * Returns the plugin's real path if no other user can modify its code. Throws CFG-INVALID.
 * @param uid the user that is to run it
 */
export function trusted(file: string, uid = process.getuid?.()): string {
  try {
    return new Inspection(uid).module(file);
  } catch (error) {
    throw new GatewayError('CFG-INVALID', `plugins: ${file} is not loaded: ${errorText(error)}`, error);
  }
}
