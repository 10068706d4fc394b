// Options of the durable journal. Defaults are in the configuration schema.
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import type { Metrics } from '../../base/metrics.ts';
import type { Database } from '../sqlite/driver.ts';

export interface JournalOptions {
  /** The database file; its folder is created if missing. */
  readonly path: string;
  /**
   * ack: barriers wait for the commit; interval and off: they do not, and commits come every intervalMs (off: every
   * second).
   */
  readonly sync: 'ack' | 'interval' | 'off';
  readonly intervalMs: number;
  /** sync = ack: the longest that a commit is put off for holds that allow it. Absent = 0. */
  readonly ackDelayMs?: number;
  /** sync = ack: the least time between two commits, unless much waits. Absent = 0. */
  readonly commitGapMs?: number;
  /** Bytes of the database at which QoS > 0 messages for durable sessions are refused; 0 = no limit. */
  readonly maxSize: number;
  /** start: set a damaged file aside and start empty; stop: load() throws. */
  readonly onCorrupt: 'start' | 'stop';
  /** The data is on another machine, so the wear is not this one's concern. */
  readonly remote?: boolean;
  /** Use smaller caches to save memory. */
  readonly small?: boolean;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  /** The writer's code, if it is not next to this file. */
  readonly worker?: URL;
  readonly driver?: Database['driver'];
}
