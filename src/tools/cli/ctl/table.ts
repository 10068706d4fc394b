// Formats tables and values for human readers. Client ids, topics and errors are untrusted: control
// characters are escaped, never sent to the terminal.

/** `Row` is the type of a route's reply, so that a wrong field fails the type check. */
export interface Column<Row> {
  readonly title: string;
  readonly right?: boolean;
  readonly value: (row: Row) => unknown;
}

/** A column that shows one field of a row. */
export function column<Row>(title: string, key: NoInfer<keyof Row>, right = false): Column<Row> {
  return { title, right, value: (row) => row[key] };
}

/** Escapes control characters (C0, DEL, C1, line separators, bidirectional overrides). */
export function printable(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return text.replaceAll(/[\x00-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g, (c) => {
    const code = c.charCodeAt(0);
    return code > 0xff ? `\\u${code.toString(16).padStart(4, '0')}` : `\\x${code.toString(16).padStart(2, '0')}`;
  });
}

/** Like printable(), but keeps the line breaks. */
export function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n');
}

export function shown(value: unknown): string {
  if (value === null || value === undefined || value === '') return '-';
  if (typeof value === 'string') return printable(value);
  if (typeof value === 'number' && !Number.isInteger(value)) return value.toFixed(2);
  if (Array.isArray(value)) return value.length === 0 ? '-' : value.map(shown).join(' ');
  return printable(typeof value === 'object' ? JSON.stringify(value) : String(value));
}

/** A longer text is shown whole, but widens only its own line. */
const WIDEST_COLUMN = 100;

/** The width to which the texts of a column are padded. */
export function widthOf(texts: readonly string[]): number {
  return texts.reduce((max, { length }) => (length > WIDEST_COLUMN ? max : Math.max(max, length)), 0);
}

/** Renders a table with a header line and no trailing spaces. */
export function table<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const cells = rows.map((row) => columns.map(({ value }) => shown(value(row))));
  const widths = columns.map(({ title }, i) => widthOf([title, ...cells.map((line) => line[i])]));
  const line = (texts: readonly string[]): string =>
    texts
      .map((text, i) => (columns[i].right ? text.padStart(widths[i]) : text.padEnd(widths[i])))
      .join('  ')
      .trimEnd();
  return `${[line(columns.map(({ title }) => title)), ...cells.map(line)].join('\n')}\n`;
}

/** Lines of "name  value". */
export function facts(pairs: readonly (readonly [string, unknown])[]): string {
  const width = widthOf(pairs.map(([name]) => printable(name)));
  return pairs.map(([name, value]) => `${printable(name).padEnd(width)}  ${shown(value)}\n`).join('');
}

/** The fields of a log line or an event: "name=value name=value". */
export function fieldsText(fields: object): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join(' ');
}

/** 1536 -> "1.5 KB" (base 1024). */
export function sizeText(bytes: unknown): string {
  if (typeof bytes !== 'number') return '-';
  let value = bytes;
  for (const unit of ['B', 'KB', 'MB', 'GB']) {
    if (value < 1024 || unit === 'GB') return `${unit === 'B' ? value : value.toFixed(1)} ${unit}`;
    value /= 1024;
  }
  return String(bytes);
}

/** A column of human-readable sizes. */
export function sizeColumn<Row>(title: string, key: NoInfer<keyof Row>): Column<Row> {
  return { title, right: true, value: (row) => sizeText(row[key]) };
}

/** Milliseconds since the epoch in ISO 8601; null for anything that is no time. */
export function timeText(ms: unknown): string | null {
  return typeof ms === 'number' ? new Date(ms).toJSON() : null;
}

export function timeColumn<Row>(title: string, key: NoInfer<keyof Row>): Column<Row> {
  return { title, value: (row) => timeText(row[key]) };
}

const UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['min', 60],
  ['s', 1],
] as const;

/** 7500 -> "2 h 5 min": the two largest units. */
export function durationText(seconds: number): string {
  const whole = Math.max(0, Math.floor(seconds));
  const first = UNITS.findIndex(([, size]) => whole >= size);
  if (first < 0) return '0 s';
  let left = whole;
  const words: string[] = [];
  for (const [unit, size] of UNITS.slice(first, first + 2)) {
    const count = Math.floor(left / size);
    left -= count * size;
    if (count > 0) words.push(`${count} ${unit}`);
  }
  return words.join(' ');
}

/** Shortens REST's NanoMQ-style "3 Hours, 2 minutes, 1 seconds"; other values are unchanged. */
export function uptimeText(text: unknown): unknown {
  const seconds = uptimeSeconds(text);
  return seconds === null ? text : durationText(seconds);
}

/** Null unless the text is an uptime of the REST API. */
export function uptimeSeconds(text: unknown): number | null {
  const found = typeof text === 'string' ? /^(\d+) Hours, (\d+) minutes, (\d+) seconds$/.exec(text) : null;
  return found && Number(found[1]) * 3600 + Number(found[2]) * 60 + Number(found[3]);
}

/** The MQTT version of a protocol level. */
export function mqttVersion(level: unknown): unknown {
  if (level === 3) return '3.1';
  if (level === 4) return '3.1.1';
  return level === 5 ? '5.0' : level;
}
