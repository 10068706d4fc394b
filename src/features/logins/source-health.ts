// Logs the outages of a remote source of users, keys or rights: its failures, at a limited rate, and its recovery.
import type { Clock } from '../../core/base/clock.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';

const LOG_PERIOD_MS = 10_000;

export class SourceHealth {
  private readonly log: Log;
  private readonly warn: Log;
  private down = false;

  constructor(log: Log, clock: Clock) {
    this.log = log;
    this.warn = limitLog(log, () => clock.mono(), LOG_PERIOD_MS);
  }

  failed(source: string, reason: string): void {
    this.down = true;
    this.warn('warn', 'AUTH-SOURCE-DOWN', { source, reason });
  }

  answered(source: string): void {
    if (this.down) this.log('warn', 'AUTH-SOURCE-UP', { source });
    this.down = false;
  }
}
