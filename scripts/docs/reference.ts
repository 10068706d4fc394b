// Turns the configuration schema into its reference: files in HOCON and TOML that load to exactly the defaults, and
// Markdown tables. Called by scripts/docs.ts and by tests. Pure. In the files "##" starts a description and "#" marks a
// key that is off or has no default.

import type { TreeValue } from '../../src/gateway/config/config.ts';
import type { BlockKeys, Key } from '../../src/gateway/config/schema/key.ts';
import { SECTIONS } from '../../src/gateway/config/schema/schema.ts';
import { conditionsOf } from '../../src/gateway/config/schema/when.ts';

const HEAD = (dialect: string): string[] => [
  `## Every configuration key, in ${dialect}. Loading this file gives exactly the defaults.`,
  '## "##" marks explanations; "#" marks keys that are off or have no default. To set one, remove the "#" and enter your value.',
  '## Sizes: 512B 16KB 8MB 1GB (1024). Durations: 500ms 5s 10m 1h 2d "90 days"; a bare number has the key\'s unit.',
  '## Generated from the schema by `make docs`; edits to this file are lost.',
];

function isBlock(key: Key<unknown>): boolean {
  return key.inside !== null && key.inside.kind !== 'list';
}

function listOfBlocks(key: Key<unknown>): Key<unknown> | null {
  return key.inside?.kind === 'list' && key.inside.item.inside?.kind === 'fields' ? key.inside.item : null;
}

/** " No effect without mode = dial.", or nothing. */
function limitsOf({ doc }: Key<unknown>): string {
  return conditionsOf(doc.when)
    .map(({ unmet }) => ` No effect ${unmet}.`)
    .join('');
}

/** "Text. (size, requires a restart)" */
function explain(key: Key<unknown>): string {
  const { type, unit, text, restart } = key.doc;
  const isScalar = !isBlock(key) && listOfBlocks(key) === null;
  const notes = [
    ...(isScalar ? [type + (unit !== undefined && unit !== 'bytes' ? `, bare numbers in ${unit}` : '')] : []),
    ...(key.doc.default === undefined && isScalar ? ['required'] : []),
    ...(restart ? ['requires a restart'] : []),
    ...conditionsOf(key.doc.when).map(({ unmet }) => `no effect ${unmet}`),
  ];
  return notes.length === 0 ? text : `${text} (${notes.join('; ')})`;
}

/** The value to print: the default or, if there is none, the example; see `isDefault`. */
function sample(key: Key<unknown>): { value: TreeValue; isDefault: boolean } {
  const { default: fallback, example, type } = key.doc;
  if (
    fallback !== null &&
    fallback !== undefined &&
    !(key.inside?.kind === 'list' && fallback === '[]' && example !== undefined)
  ) {
    const value = key.inside?.kind === 'list' ? (JSON.parse(String(fallback)) as TreeValue) : (fallback as TreeValue);
    return { value, isDefault: true };
  }
  return { value: example ?? (type.startsWith('true') ? true : type.includes('number') ? 1 : ''), isDefault: false };
}

function quoteName(name: string): string {
  return /^[\w-]+$/.test(name) ? name : JSON.stringify(name);
}

function off(lines: readonly string[], indent: string): string[] {
  return lines.map((line) => `${indent}#${line.slice(indent.length)}`);
}

function fieldsOf(key: Key<unknown>): BlockKeys {
  if (key.inside?.kind === 'fields') return key.inside.fields;
  if (key.inside?.kind === 'named') return fieldsOf(key.inside.item);
  return {};
}

function shown(fields: BlockKeys): [string, Key<unknown>][] {
  return Object.entries(fields).filter(([, key]) => !key.doc.ignored);
}

/** Whether the block exists by default. */
function isActive(key: Key<unknown>, path: string): boolean {
  if (path === 'listeners.tcp') return true;
  return key.inside?.kind === 'fields' && !key.inside.optional;
}

function wrap(text: string, indent: string): string[] {
  const lines: string[] = [];
  let line = `${indent}##`;
  for (const word of text.split(' ')) {
    if (line.length + word.length > 118) {
      lines.push(line);
      line = `${indent}##`;
    }
    line += ` ${word}`;
  }
  return [...lines, line];
}

/** Unquoted where the dialect allows it: numbers, booleans, sizes and durations in HOCON. */
function literal(value: TreeValue, dialect: 'hocon' | 'toml'): string {
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (Array.isArray(value)) return `[${value.map((item: TreeValue) => literal(item, dialect)).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    const members = Object.entries(value).map(
      ([k, v]) => `${/^[\w-]+$/.test(k) ? k : JSON.stringify(k)} = ${literal(v, dialect)}`,
    );
    return `{ ${members.join(', ')} }`;
  }
  const bare =
    dialect === 'hocon' && typeof value === 'string' && /^(?:\d+(?:B|KB|MB|GB|ms|s|m|h|d)|[a-z][a-z_]*)$/.test(value);
  return bare ? value : JSON.stringify(value);
}

// ---- HOCON

function hoconKey(name: string, key: Key<unknown>, path: string, indent: string): string[] {
  const text = wrap(explain(key), indent);
  const item = listOfBlocks(key);
  if (item !== null) {
    const inner = hoconFields(fieldsOf(item), `${path}[]`, `${indent}    `);
    const lines = [`${indent}${name} = [`, `${indent}  {`, ...inner, `${indent}  }`, `${indent}]`];
    return [...text, ...off(lines, indent)];
  }
  if (isBlock(key)) {
    const named = key.inside?.kind === 'named' ? key.inside : null;
    if (named !== null) text.push(...wrap(`${named.group ? 'Further blocks: ' : ''}${path}.<name> { ... }`, indent));
    const title = named !== null && !named.group ? `${name}.${quoteName(named.example)}` : name;
    const lines = [`${indent}${title} {`, ...hoconFields(fieldsOf(key), path, `${indent}  `), `${indent}}`];
    return [...text, ...(isActive(key, path) ? lines : off(lines, indent))];
  }
  const { value, isDefault } = sample(key);
  const line = `${indent}${name} = ${literal(value, 'hocon')}`;
  return [...text, ...(isDefault ? [line] : off([line], indent))];
}

function hoconFields(fields: BlockKeys, path: string, indent: string): string[] {
  return shown(fields).flatMap(([name, key]) => hoconKey(name, key, path === '' ? name : `${path}.${name}`, indent));
}

/** etc/tidegate.reference.conf */
export function referenceHocon(): string {
  const parts = shown(SECTIONS).map(([name, key]) => hoconKey(name, key, name, '').join('\n'));
  return `${[HEAD('HOCON').join('\n'), ...parts].join('\n\n')}\n`;
}

// ---- TOML

/** Single keys first, then tables, as TOML requires. */
function tomlTable(title: string, key: Key<unknown>, path: string, active: boolean, isList: boolean): string[] {
  const named = key.inside?.kind === 'named' ? key.inside : null;
  const text = wrap(explain(key), '');
  if (named?.group) text.push(...wrap(`Further blocks: [${path}.<name>]`, ''));
  const name = named !== null && !named.group ? `${title}.${quoteName(named.example)}` : title;
  const fields = shown(fieldsOf(key));
  const here: string[] = [];
  const below: string[] = [];
  for (const [child, spec] of fields) {
    const inner = `${path}.${child}`;
    const item = listOfBlocks(spec);
    if (item !== null) below.push('', ...tomlTable(`${name}.${child}`, item, `${inner}[]`, false, true));
    else if (isBlock(spec))
      below.push('', ...tomlTable(`${name}.${child}`, spec, inner, active && isActive(spec, inner), false));
    else {
      const { value, isDefault } = sample(spec);
      const line = `${child} = ${literal(value, 'toml')}`;
      here.push(...wrap(explain(spec), ''), ...(active && !isDefault ? off([line], '') : [active ? line : `#${line}`]));
    }
  }
  const header = isList ? `[[${name}]]` : `[${name}]`;
  return [...text, active ? header : `#${header}`, ...here, ...below];
}

function tomlKey(name: string, key: Key<unknown>): string[] {
  const { value, isDefault } = sample(key);
  const line = `${name} = ${literal(value, 'toml')}`;
  return [...wrap(explain(key), ''), ...(isDefault ? [line] : off([line], ''))];
}

/** etc/tidegate.reference.toml */
export function referenceToml(): string {
  const sections = shown(SECTIONS);
  // A top-level key written between sections would belong to the preceding table.
  const single = sections.filter(([, key]) => !isBlock(key)).map(([name, key]) => tomlKey(name, key).join('\n'));
  const tables = sections
    .filter(([, key]) => isBlock(key))
    .map(([name, key]) => tomlTable(name, key, name, isActive(key, name), false).join('\n'));
  const parts = [...single, ...tables];
  return `${[HEAD('TOML').join('\n'), ...parts].join('\n\n')}\n`;
}

// ---- Markdown

/** A description of up to this length is quicker to read again than to look up. */
const SHORT_WORDS = 3;

function cell(text: string): string {
  return text.replace(/\|/g, '\\|').replace(/</g, '&lt;');
}

function code(text: string): string {
  return `\`${text.replace(/\|/g, '\\|')}\``;
}

function defaultCell(key: Key<unknown>): string {
  const { default: fallback } = key.doc;
  if (fallback === undefined) return '**required**';
  if (fallback === null) return '';
  return fallback === '' ? '`""`' : code(String(fallback));
}

interface KeyRow {
  readonly name: string;
  readonly type: string;
  readonly fallback: string;
  readonly text: string;
}

function keyRows(fields: BlockKeys, path: string): KeyRow[] {
  return shown(fields).flatMap(([last, key]) => {
    const name = `${path}${last}${key.inside?.kind === 'named' ? '.<name>' : ''}`;
    const text = cell(key.doc.text + limitsOf(key));
    if (isBlock(key)) return [{ name, type: 'block', fallback: '', text }, ...keyRows(fieldsOf(key), `${name}.`)];
    const item = listOfBlocks(key);
    const type = cell(item === null ? key.doc.type : 'list of blocks');
    const row = {
      name,
      type,
      fallback: defaultCell(key),
      text: key.doc.restart ? `${text} *Requires a restart.*` : text,
    };
    return item === null ? [row] : [row, ...keyRows(fieldsOf(item), `${name}[].`)];
  });
}

/** Makes table rows. Each full key has its own, but a description that was given before becomes a link to it. */
function rowPrinter(all: readonly KeyRow[]): (row: KeyRow) => string {
  const meaning = ({ name, text }: KeyRow): string => `${name.split('.').at(-1)} ${text}`;
  const alike = new Map<string, KeyRow[]>();
  for (const row of all) alike.set(meaning(row), [...(alike.get(meaning(row)) ?? []), row]);
  return (row) => {
    const [first, second] = alike.get(meaning(row)) ?? [row];
    const owner = first.name.replaceAll('.<name>', '');
    const anchor = owner.replaceAll('[]', '').replaceAll('.', '-');
    let { text } = row;
    if (second !== undefined && text.split(' ').length > SHORT_WORDS)
      text = row === first ? `<a id="${anchor}"></a>${text}` : `See [${code(owner)}](#${anchor}).`;
    return `| ${code(row.name)} | ${row.type} | ${row.fallback} | ${text} |`;
  };
}

function ignoredRows(fields: BlockKeys, path: string): string[] {
  return Object.entries(fields).flatMap(([name, key]) => {
    const inner = `${path}${name}`;
    if (key.doc.ignored) return [`| ${code(inner)} | ${cell(key.doc.text.replace(/; no effect$/, ''))} |`];
    const below = listOfBlocks(key);
    if (below !== null) return ignoredRows(fieldsOf(below), `${inner}[].`);
    return isBlock(key) ? ignoredRows(fieldsOf(key), `${inner}${key.inside?.kind === 'named' ? '.<name>' : ''}.`) : [];
  });
}

/** docs/reference/config.md */
export function referenceMarkdown(foreign: BlockKeys): string {
  const parts = [
    '# Configuration reference',
    'Generated from the schema by `make docs`. HOCON (`.conf`, `.hocon`, `.json`) and TOML 1.0 (`.toml`; not 1.1, so `{ ... }` must end on its line) give the same tree. Sizes: `512B 16KB 8MB 1GB`, in multiples of 1024. Durations: `500ms 5s 10m 1h 2d`; a bare number is in seconds unless the table says ms. For limits, 0 means no limit.',
    'Files may be UTF-8, with or without a byte order mark, or UTF-16 with one, and have LF, CRLF or CR line ends. This holds for every text file that the gateway reads. Comments may be in any encoding; other bytes that are not UTF-8 are an error with their line.',
    'Many keys have an effect only in one mode of their block, and the tables say so. If you set such a key where it has none, `tidegate check` and the start warn about it. They also warn about a placeholder that the key does not fill, such as `{1}` in an MQTT bridge, and give the form that works. Warnings about who gets in also appear in `tidegate doctor` and on the Overview of the console.',
    'Later values win: defaults, file, `tidegate.d/*.conf` beside the file, environment (`TIDEGATE__section__key=value`, or `TIDEGATE__section__key_FILE=path` to read the value from a file), `--set section.key=value`. Values from the environment and `--set` are literal, except that `null` means what it does in a file.',
    'Files in the folder `tidegate.d` next to the configuration file are read after it, in order of their names, as if they were included at its end. They are HOCON; their names end in `.conf` and do not begin with a dot; at most 100 files are read. The main file, its includes and these files together may have 16 MB. A folder or file that cannot be read is an error. [Kept changes](../features/rest-api.md#keeping-changes) are stored in `tidegate.d/50-console.conf`; files with higher names override it.',
    'A later file merges its blocks into the earlier ones, but its lists replace them, and `tidegate check` names the rules that are lost. To add a rule, write `bridges.mqtt.cloud.forwards += { local_topic = "alarm/#" }`. To discard the earlier block or list, set it to `null` first: after `auth.password = null`, only the users that follow can log in. `check` warns if that also removes a restriction, a server, the store, the last login, or the rules or login of a bridge.',
    'The block after a `null` must be complete, or it is an error. An unknown key is an error too, except in a block that NanoMQ has, where it gets a warning. It stays an error in the blocks that decide who gets in, such as `auth`, a listener, `http_server` and `ssl`, and wherever it may be meant to guard something.',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: HOCON
    'A secret must not be the name of a variable: `"$NAME"` is an error if that variable is set, and `"${NAME}"` in quotes always is.',
  ];
  const sections = Object.entries(SECTIONS).map(([name, key]) => {
    // The heading stands for the row of a block.
    return { name, text: key.doc.text, keys: keyRows({ [name]: key }, '').slice(isBlock(key) ? 1 : 0) };
  });
  const print = rowPrinter(sections.flatMap(({ keys }) => keys));
  for (const { name, text, keys } of sections)
    parts.push(`## ${name}`, text, ['| key | type | default | |', '|---|---|---|---|', ...keys.map(print)].join('\n'));
  const rows = [...ignoredRows(SECTIONS, ''), ...ignoredRows(foreign, '')];
  parts.push(
    '## NanoMQ keys without effect',
    'They are accepted with a warning that names file and line. The block `sqlite` turns persistence on, as in NanoMQ.',
    ['| key | |', '|---|---|', ...rows].join('\n'),
  );
  return `${parts.join('\n\n')}\n`;
}
