// Access log formats: text, json, a template, or a JSON object with selected keys. Compiled once per reload by
// entrance.ts and datagrams.ts. A missing value is "-" in a template and null in JSON. Values are escaped, so a client
// cannot inject log lines or terminal controls. Source: NGINX, ngx_stream_log_module.
import { type AccessEntry, escapeText, jsonFields, jsonLine, jsonText, textLine } from './access-log.ts';
import { variable } from './connect/facts.ts';
import type { AccessLogOptions } from './proxy.ts';

export type LineOf = (entry: AccessEntry) => string;

const VARIABLE = /\$\{([^}]*)\}/;
/** Variables written as numbers in JSON. */
const COUNTS: ReadonlySet<string> = new Set(['version', 'keep_alive']);

export function compileLine(format: AccessLogOptions['format']): LineOf {
  if (format === 'text') return textLine;
  if (format === 'json') return jsonLine;
  if (typeof format !== 'string') {
    const keys = [...format];
    return (entry) => {
      const known = jsonFields(entry);
      return jsonText(Object.fromEntries(keys.map((key) => [key, fieldOf(known, entry, key)])));
    };
  }
  // split() with a group gives text, name, text, name ... text.
  const words = format.split(VARIABLE);
  return (entry) => {
    const known = jsonFields(entry);
    return `${words.map((word, i) => (i % 2 === 0 ? word : inText(known, entry, word))).join('')}\n`;
  };
}

type Fields = ReturnType<typeof jsonFields>;

function inText(known: Fields, entry: AccessEntry, name: string): string {
  if (name === 'session_time') return (entry.sessionMs / 1000).toFixed(3);
  const value = fieldOf(known, entry, name);
  return value === null ? '-' : escapeText(String(value));
}

function fieldOf(known: Fields, entry: AccessEntry, name: string): string | number | null {
  if (Object.hasOwn(known, name)) return known[name];
  const value = variable(entry.facts, name);
  if (value === '') return null;
  return COUNTS.has(name) ? Number(value) : value;
}
