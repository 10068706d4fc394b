// The line format of a proxy's access log: text, json, a template, or a list of JSON keys. Data for schema.ts in this
// folder. Lines are produced in proxy/, which supplies every field of LOG_FIELDS. Source: docs/features/proxy.md.

import { cutText } from '../../../core/base/text/cut.ts';
import type { Key } from '../../../gateway/config/schema/key.ts';
import { OWN_LANGUAGE } from '../../../gateway/config/schema/notation.ts';
import { CLIENT_VARIABLES, VARIABLE } from '../../../gateway/config/schema/template.ts';
import { ALWAYS } from '../../../gateway/config/schema/when.ts';
import { isNull, type Node } from '../../../gateway/config/text/node.ts';
import { nearest } from '../../../gateway/config/values.ts';

/** Fields available when a connection ends. */
const OWN_FIELDS = [
  'time',
  'mqtt_version',
  'rewritten_clientid',
  'upstream_addr',
  'bytes_received',
  'bytes_sent',
  'session_time',
  'status',
  'reason',
];
export const LOG_FIELDS: readonly string[] = [...OWN_FIELDS, ...CLIENT_VARIABLES];
const CAPTURED = /^match\.[A-Za-z0-9_]{1,64}$/;
/** Maximum length of a line template. */
const MAX_CHARACTERS = 4096;

function unknown(name: string): string | null {
  if (LOG_FIELDS.includes(name) || CAPTURED.test(name)) return null;
  const close = nearest(name, LOG_FIELDS);
  const hint = close === null ? `; valid names: ${LOG_FIELDS.join(', ')} and match.NAME` : `; did you mean ${close}?`;
  return `unknown field ${JSON.stringify(cutText(name, 40))}${hint}`;
}

function wrongTemplate(text: string): string | null {
  const names = [...text.matchAll(VARIABLE)].map(([, name]) => name);
  if (names.length === 0)
    return 'text, json, a template such as "$' + '{clientid} $' + '{status}" or a list of keys expected';
  // An entry must stay on one line.
  if (/\p{Cc}/u.test(text)) return 'a template must not contain control characters';
  if (text.length > MAX_CHARACTERS) return `a template has at most ${MAX_CHARACTERS} characters`;
  return names.map(unknown).find((problem) => problem !== null) ?? null;
}

export const LOG_FORMAT: Key<string | readonly string[]> = {
  doc: {
    type: 'text | json | template | list of keys',
    default: 'text',
    text: 'Line format; a list names the keys of a JSON object, a template is escaped like text.',
    example: ['time', 'clientid', 'status'],
    when: ALWAYS,
    notation: OWN_LANGUAGE,
  },
  inside: null,
  read(node: Node, path, sink) {
    if (isNull(node)) return 'text';
    if (node.kind === 'scalar') {
      const wanted = node.text.toLowerCase();
      if (wanted === 'text' || wanted === 'json') return wanted;
      const problem = wrongTemplate(node.text);
      return problem === null ? node.text : sink.problem(node.at, path, problem);
    }
    if (node.kind !== 'list' || node.items.length === 0)
      return sink.problem(node.at, path, 'a text or a list expected');
    const keys: string[] = [];
    for (const item of node.items) {
      const name = item.kind === 'scalar' ? item.text : '';
      const problem = keys.includes(name) ? `${name} appears twice` : unknown(name);
      if (problem !== null) return sink.problem(item.at, path, problem);
      keys.push(name);
    }
    return keys;
  },
  missing: () => 'text',
  show: (value) => value,
};
