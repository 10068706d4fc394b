// Tracks and logs the state and last error of an MQTT bridge. Made by bridge.ts. Logs only when the state or error
// changes, not on every attempt.
import type { Log } from '../../base/log.ts';
import type { BridgeState } from '../bridge.ts';

export class Condition {
  state: BridgeState = 'starting';
  lastError: string | null = null;
  private readonly log: Log;
  private readonly labels: Readonly<Record<string, unknown>>;
  /** State and error as they were last logged. */
  private logged = '';
  /** Whether the last logged state was a failure. */
  private warned = false;

  constructor(log: Log, labels: Readonly<Record<string, unknown>>) {
    this.log = log;
    this.labels = labels;
  }

  enter(state: BridgeState, fields: Readonly<Record<string, unknown>>): void {
    const text = `${state} ${this.lastError ?? ''}`;
    const known = text === this.logged;
    this.state = state;
    this.logged = text;
    if (known) return;
    // Log a recovery at the same level as the failure, so a warnings-only log shows both.
    const level = state === 'connected' && !this.warned ? 'info' : 'warn';
    this.log(level, 'MQB-STATE', { ...this.labels, state, ...fields });
    this.warned = state === 'retrying' || state === 'error';
  }
}
