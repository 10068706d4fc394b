// The pino-based Log: one JSON line per call, or coloured output on a terminal. Other stages see only the Log of
// log.ts. Lines are written asynchronously and flushed at exit. Untrusted data appears only in fields, where it is
// truncated and its control characters are escaped. Source: ECMA-48 (C0, C1), Unicode TR 9 (bidirectional controls).

import pino from 'pino';
import { brief } from '../text/brief.ts';
import { escapeControls } from '../text/json.ts';
import { LineWriter, MAX_WAITING_CHARS } from './line-writer.ts';
import type { Fields, Level, Log } from './log.ts';
import { LogFile } from './log-file.ts';
import { ALWAYS, type LogIds, MESSAGES, type MsgId } from './messages.ts';

export type LogFormat = 'json' | 'pretty' | 'auto';

export interface LoggerOptions {
  readonly level: Level;
  readonly format: LogFormat;
  readonly console: boolean;
  /** Path of the log file, or null. */
  readonly file: string | null;
  /** Size at which the file is rotated to <file>.1, then <file>.2 and so on; 0 = never. */
  readonly rotateBytes: number;
  /** How many old files are kept. */
  readonly rotateCount: number;
  /** The text of each id; those of messages.ts by default. */
  readonly texts?: LogIds['texts'];
  /** Wall-clock milliseconds, for tests. */
  readonly now?: () => number;
  /** File descriptor for console output: stdout unless a test overrides it. */
  readonly consoleFd?: number;
  /** Whether the console is a terminal; decides the `auto` format. */
  readonly tty: boolean;
  /** Whether pretty output is coloured; defaults to `tty`. */
  readonly colours?: boolean;
  /** Called once per series of write failures (disk full, file gone). */
  readonly onError: (text: string) => void;
}

export interface Logger {
  readonly log: Log;
  setLevel(level: Level): void;
  /** Reopens the log file after external rotation (SIGHUP). */
  reopen(): void;
  /** Writes pending lines before the process exits. Never throws. */
  flush(): void;
  /** Why lines are being lost; null if they are not. */
  problem?(): string | null;
}

const RANK: Readonly<Record<Level, number>> = { trace: 10, debug: 20, info: 30, warn: 40, error: 50, fatal: 60 };

/** Reserved keys; a field with such a name gets a trailing underscore. */
const RESERVED: ReadonlySet<string> = new Set(['level', 'time', 'msgid', 'msg']);

const MAX_TEXT = 2048;
const MAX_ITEMS = 64;
const MAX_DEPTH = 5;

/** Makes a value safe to log: limits size and depth, replaces bytes with their count and errors with their text. */
function plain(value: unknown, depth: number): unknown {
  if (typeof value === 'string') return brief(value, MAX_TEXT);
  if (typeof value === 'bigint' || typeof value === 'symbol') return String(value);
  if (typeof value === 'function') return '(function)';
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Error) return errorFields(value, depth);
  if (ArrayBuffer.isView(value)) return `(${value.byteLength} bytes)`;
  if (depth >= MAX_DEPTH) return '(deeper)';
  if (value instanceof Map) return plainObject(value.entries(), depth);
  if (Array.isArray(value) || value instanceof Set) {
    const items: unknown[] = [];
    for (const item of value) {
      if (items.length === MAX_ITEMS) {
        items.push('(more)');
        break;
      }
      items.push(plain(item, depth + 1));
    }
    return items;
  }
  return plainObject(Object.entries(value), depth);
}

function plainObject(entries: Iterable<[unknown, unknown]>, depth: number): Record<string, unknown> {
  const out: Record<string, unknown> = Object.create(null);
  let count = 0;
  for (const [key, value] of entries) {
    if (count++ === MAX_ITEMS) {
      out['(more)'] = true;
      break;
    }
    out[brief(String(key), MAX_TEXT)] = plain(value, depth + 1);
  }
  return out;
}

function errorFields(error: Error, depth: number): Record<string, unknown> {
  const out: Record<string, unknown> = { message: brief(error.message, MAX_TEXT) };
  if ('code' in error) out.code = plain(error.code, MAX_DEPTH);
  if (error.stack !== undefined) out.stack = brief(error.stack, MAX_TEXT);
  if (error.cause !== undefined && depth < MAX_DEPTH) out.cause = plain(error.cause, depth + 1);
  return out;
}

/** Builds a line's fields, renaming keys that are reserved or unsafe for a terminal. */
function plainFields(id: MsgId, msg: string, fields: Fields | undefined): Record<string, unknown> {
  const out: Record<string, unknown> = { msgid: id, msg };
  if (fields === undefined) return out;
  for (const key of Object.keys(fields)) {
    const name = key.replace(/[^\w.-]/g, '_').slice(0, 64);
    const free = RESERVED.has(name) || name === '__proto__' ? `${name}_` : name;
    out[free] = plain(fields[key], 0);
  }
  return out;
}

/** Loads pino-pretty only for human-readable output; escape sequences are only for terminals. */
async function painter(colours: boolean): Promise<(line: string) => string> {
  const { prettyFactory } = (await import('pino-pretty')).default;
  const pretty = prettyFactory({
    colorize: colours,
    translateTime: 'SYS:HH:MM:ss.l',
    messageFormat: '{msgid} {msg}',
    ignore: 'msgid',
    singleLine: true,
  });
  return (line) => pretty(line) ?? line;
}

/** Opens the outputs. Throws when the log file cannot be opened at all. */
export async function createLogger(options: LoggerOptions): Promise<Logger> {
  const texts: LogIds['texts'] = options.texts ?? MESSAGES;
  const { onError } = options;
  const pretty = options.format === 'pretty' || (options.format === 'auto' && options.tty);
  const paint = options.console && pretty ? await painter(options.colours ?? options.tty) : null;
  const terminal = options.console
    ? new LineWriter(options.consoleFd ?? 1, MAX_WAITING_CHARS, (text) => onError(`log console: ${text}`))
    : null;
  const rotation = { size: options.rotateBytes, count: options.rotateCount };
  const file = options.file === null ? null : new LogFile(options.file, rotation, (text) => onError(`log ${text}`));
  file?.open();
  const now = options.now ?? Date.now;
  const lines = pino(
    {
      level: 'trace',
      base: null,
      timestamp: () => `,"time":"${new Date(now()).toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write: (line: string): void => {
        const safe = escapeControls(line);
        terminal?.write(paint === null ? safe : escapeControls(paint(safe)));
        file?.write(safe);
      },
    },
  );
  let threshold = RANK[options.level];
  return {
    log: (level, id, fields) => {
      if (RANK[level] >= threshold || ALWAYS.has(id)) lines[level](plainFields(id, texts[id], fields));
    },
    setLevel: (level) => {
      threshold = RANK[level];
    },
    reopen: () => file?.reopen(),
    flush: () => {
      terminal?.flush();
      file?.flush();
    },
    problem: () => terminal?.problem ?? file?.problem ?? null,
  };
}
