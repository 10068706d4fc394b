// Converts the JSON file of mosquitto_dynamic_security.so to that of auth.dynamic_security. Applies when that plugin
// guards all listeners. Refuses a file that this gateway would not start with. Sources: the plugin's documentation;
// observed behaviour of mosquitto 2.0.11 with the plugin.

import { BookError, bookText, parseBook, type ReadBook } from '../../../core/credentials/accounts-file.ts';
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { put } from '../text/grow.ts';
import type { BlockNode } from '../text/node.ts';
import type { PluginDraft } from './draft.ts';

export interface DynsecParts {
  /** Throws ConfigError or CFG-READ. */
  read(file: string): string;
  /** Output file for the users; null when writing only to standard output. */
  readonly file: string | null;
}

const PLUGIN = /(?:^|\/)mosquitto_dynamic_security(?:\.so|\.dll)?$/;

export function isDynsec({ path }: PluginDraft): boolean {
  return PLUGIN.test(path);
}

/** Fills `root` and returns the file's text; null after reporting a problem. */
export function importDynsec(plugin: PluginDraft, root: BlockNode, report: Report, parts: DynsecParts): string | null {
  const { at, key } = plugin;
  const from = plugin.options.get('config_file');
  if (from === undefined) {
    report.invalid(at, key, 'the plugin needs plugin_opt_config_file');
    return null;
  }
  if (parts.file === null) {
    report.never(
      at,
      key,
      'its users need a file of their own: with -o FILE they are written to FILE.dynamic-security.json',
    );
    return null;
  }
  const place: Position = { file: from.value, line: 1, column: 1 };
  let found: ReadBook;
  try {
    found = parseBook(parts.read(from.value));
  } catch (error) {
    if (!(error instanceof BookError)) throw error;
    const { syntax } = error;
    if (syntax === null) report.invalid(place, error.pointer, error.message);
    else report.invalid({ ...place, line: syntax.line, column: syntax.column }, 'syntax', syntax.reason);
    return null;
  }
  for (const warning of found.warnings) report.change(place, 'dynamic-security.json', warning);
  put(root, 'auth.dynamic_security.file', parts.file, at);
  return bookText(found.book, new WeakMap());
}
