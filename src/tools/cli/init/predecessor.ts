// `tidegate init` in place of another configuration. The draft goes on with that one's store, because a new path would
// leave sessions and acknowledged messages behind without a word. Other data that the draft does not use is named.
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { GatewayError } from '../../../core/base/errors.ts';
import { loadWithSource, treeOf } from '../../../gateway/config/load.ts';
import { namedFiles } from '../../../gateway/config/named-files.ts';
import { textAt } from '../../../gateway/config/text/node.ts';

interface StoredData {
  /** The store's file; "" if it has none. */
  readonly path: string;
  /** persistence.max_size as it is written; "" if it is not. */
  readonly maxSize: string;
  /** The other places of data: files, and the names of keys that hold a URL. */
  readonly others: readonly string[];
}

export interface InheritingDraft {
  readonly hocon: string;
  readonly notes: readonly string[];
}

const STORE_PATH = /^(persistence \{\s+path = )"[^"]*"/m;
const STORE_SIZE = /^(persistence \{[^}]*max_size = )\w+/m;

/** The file that `output` replaces; null if there is none. tidegate.conf and tidegate.toml stand for each other. */
export function predecessorOf(output: string, cwd: string): string | null {
  const twin = output.replace(/(?<=(?:^|\/)tidegate\.)(?:conf|toml)$/, (end) => (end === 'conf' ? 'toml' : 'conf'));
  return [output, twin].find((file) => existsSync(resolve(cwd, file))) ?? null;
}

export function inheritStore(hocon: string, file: string, cwd: string): InheritingDraft {
  const data = storedData(file, cwd);
  if (data === null)
    return { hocon, notes: [`${file} could not be read; if it had a store, set persistence.path to it`] };
  const { path, maxSize, others } = data;
  const inherits = path !== '' && STORE_PATH.test(hocon);
  let text = inherits ? hocon.replace(STORE_PATH, (_, key) => key + JSON.stringify(path)) : hocon;
  // Under a lower limit, the store could be full at once.
  if (inherits && maxSize !== '') text = text.replace(STORE_SIZE, (_, key) => key + JSON.stringify(maxSize));
  const unused = [path, ...others].filter((one) => one !== '' && !text.includes(JSON.stringify(one)));
  const notes = [...new Set(unused)].map((one) => `the new file does not use ${one}, whose data stays where it is`);
  return { hocon: text, notes: inherits ? [`the new file goes on with the store ${path}`, ...notes] : notes };
}

/** A file is often replaced because it is not valid, so its syntax is enough. Returns null without even that. */
function storedData(file: string, cwd: string): StoredData | null {
  const whole = unlessFaulty(() => loadWithSource({ file, cwd, env: process.env }));
  const source = whole?.source ?? unlessFaulty(() => treeOf(file, cwd, (name) => process.env[name] ?? '', [], []));
  if (source === null) return null;
  const maxSize = textAt(source, 'persistence', 'max_size');
  if (whole === null) return { path: textAt(source, 'persistence', 'path'), maxSize, others: [] };
  const { persistence } = whole.loaded.config;
  const isShared = persistence.enable && persistence.url !== '';
  const files = namedFiles(whole.loaded.tree).filter(({ use, isUsed }) => isUsed && use === 'store');
  const others = [...files.map(({ path }) => path), ...(isShared ? ['the database of persistence.url'] : [])];
  return { path: persistence.enable && !isShared ? persistence.path : '', maxSize, others };
}

function unlessFaulty<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof GatewayError) return null;
    throw error;
  }
}
