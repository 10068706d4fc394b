// Server list files of the proxy: change detection, reading and parsing. Reads are size-limited; TOML uses the
// gateway's own bounded parser.

import { stat } from 'node:fs/promises';
import { loadRegularFile } from '../../../core/base/system/regular-file.ts';
import { parseJsonText } from '../../../core/base/text/json-error.ts';
import { decodeFile } from '../../../core/base/text/user-text.ts';
import type { Node } from '../../../gateway/config/text/node.ts';
import { parseToml } from '../../../gateway/config/text/toml.ts';
import type { WatchedFiles } from '../proxy.ts';

export const watchedFiles: WatchedFiles = {
  stamp: async (path) => {
    const { mtimeNs, ctimeNs, size, ino } = await stat(path, { bigint: true });
    return `${ino}:${size}:${mtimeNs}:${ctimeNs}`;
  },
  // The strings of JSON are strings of TOML too.
  read: async (path, maxBytes) => decodeFile((await loadRegularFile(path, maxBytes)).bytes, 'toml'),
  parse: (text, dialect) => (dialect === 'json' ? parseJsonText(text) : plain(parseToml(text, 'file'))),
};

/** Converts a parsed tree to null-prototype objects, arrays and scalars. */
function plain(node: Node): unknown {
  if (node.kind === 'list') return node.items.map(plain);
  if (node.kind === 'scalar') return node.value;
  const found: Record<string, unknown> = Object.create(null);
  for (const [name, member] of node.fields) found[name] = plain(member.value);
  return found;
}
