// Keeps recent log lines in memory for the console and the event stream. Bounded, and filtered by the log's level.
// Wraps the Log that every stage gets.

import type { Fields, Level, Log } from '../../core/base/log/log.ts';
import { ALWAYS, type MsgId } from '../../core/base/log/messages.ts';
import { brief } from '../../core/base/text/brief.ts';
import { allLogIds } from '../log-ids.ts';

export interface TailLine {
  /** Wall-clock milliseconds. */
  readonly time: number;
  readonly level: Level;
  readonly msgid: MsgId;
  readonly text: string;
  readonly fields: Fields;
}

const LINES = 1000;
/** Maximum length of a string field. */
const TEXT_CHARACTERS = 1024;
const LEVELS: readonly Level[] = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'];

export class LogTail {
  /** Lines below this level are not kept. */
  level: Level;
  private readonly texts = allLogIds().texts;
  private readonly lines: TailLine[] = [];
  private readonly followers = new Set<(line: TailLine) => void>();
  private readonly now: () => number;

  constructor(level: Level, now: () => number) {
    this.level = level;
    this.now = now;
  }

  /** The log to hand out instead of `log`. */
  wrap(log: Log): Log {
    return (level, msgid, fields) => {
      log(level, msgid, fields);
      if (LEVELS.indexOf(level) < LEVELS.indexOf(this.level) && !ALWAYS.has(msgid)) return;
      const line: TailLine = { time: this.now(), level, msgid, text: this.texts[msgid], fields: short(fields) };
      if (this.lines.push(line) > LINES) this.lines.shift();
      for (const follower of this.followers) follower(line);
    };
  }

  /** Newest last. */
  recent(limit: number): readonly TailLine[] {
    return this.lines.slice(-limit);
  }

  /** Calls `handler` for each new line until the returned function is called. */
  follow(handler: (line: TailLine) => void): () => void {
    this.followers.add(handler);
    return () => this.followers.delete(handler);
  }
}

/** Truncates string fields: untrusted names may be 64 KB each. */
function short(fields: Fields | undefined): Fields {
  if (fields === undefined) return {};
  const out: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(fields))
    out[key] = typeof value === 'string' ? brief(value, TEXT_CHARACTERS) : value;
  return out;
}
