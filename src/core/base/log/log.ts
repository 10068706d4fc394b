// The logging interface: level, stable id, fields. Stages get a Log; only the outermost layer depends on pino. Log at
// seams and on state changes, never per message.
import type { MsgId } from './messages.ts';

export type Level = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal';
export type Fields = Readonly<Record<string, unknown>>;

/** Writes one line. Fields must not contain payloads or secrets; the writer escapes untrusted text. */
export type Log = (level: Level, id: MsgId, fields?: Fields) => void;

export const nullLog: Log = () => {};

/** Logs at most one line per `periodMs`; the next line reports the number skipped as `suppressed`. */
export function limitLog(log: Log, mono: () => number, periodMs: number): Log {
  let nextMs = 0;
  let suppressed = 0;
  return (level, id, fields) => {
    const nowMs = mono();
    if (nowMs < nextMs) {
      suppressed++;
      return;
    }
    nextMs = nowMs + periodMs;
    log(level, id, suppressed > 0 ? { ...fields, suppressed } : fields);
    suppressed = 0;
  };
}

/** Lines written per id and window; the rest are only counted. */
const LINES = 100;
const WINDOW_MS = 10_000;

/**
 * Limits each of the given ids to `LINES` lines per ten seconds, so that unauthenticated peers cannot fill the disk.
 * Suppression is logged once per window; the next line carries the count.
 */
export function budgetLog(log: Log, mono: () => number, ids: ReadonlySet<MsgId>): Log {
  const windows = new Map<string, { untilMs: number; lines: number; suppressed: number }>();
  return (level, id, fields) => {
    if (!ids.has(id)) {
      log(level, id, fields);
      return;
    }
    const nowMs = mono();
    // Lines below the level of the log must not use up the budget of those that are written.
    const key = `${level} ${id}`;
    let window = windows.get(key);
    if (window === undefined) {
      window = { untilMs: nowMs + WINDOW_MS, lines: 0, suppressed: 0 };
      windows.set(key, window);
    } else if (nowMs >= window.untilMs) {
      window.untilMs = nowMs + WINDOW_MS;
      window.lines = 0;
    }
    if (window.lines >= LINES) {
      if (window.suppressed++ === 0) log(level, 'GW-LOG-LIMIT', { id, lines: LINES, seconds: WINDOW_MS / 1000 });
      return;
    }
    window.lines++;
    log(level, id, window.suppressed > 0 ? { ...fields, suppressed: window.suppressed } : fields);
    window.suppressed = 0;
  };
}
