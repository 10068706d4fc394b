// Tracks whether this gateway is in sync with the others that share its broker. In sync, it knows all persistent
// subscriptions and receives all publications. After a Redis outage it acknowledges no QoS 1 or 2 message until it has
// caught up, or the message could miss a session created on another gateway meanwhile. Made by sharing.ts for a shared
// broker.
import { randomUUID } from 'node:crypto';
import type { Clock, Timer } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { EngineSubscription } from './parts.ts';

/** Announces new subscriptions to every gateway's persistence (aedes-persistence, broadcastPersistence.js). */
const ADDED = '$SYS/sub/add';
/** Our own marker: echoed to its sender after everything sent before it. */
export const IN_STEP = '$SYS/tidegate/in-step';
/** Retry interval while no echo arrives. */
const RETRY_MS = 1000;

export interface InStepParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Whether all connections to Redis are up. */
  readonly ready: () => boolean;
  /** Subscribes to all that gateways send each other. */
  readonly listen: () => Promise<unknown>;
  /** Client ids with persistent subscriptions, across all gateways. */
  readonly clients: () => Promise<readonly string[]>;
  readonly subscriptions: (clientId: string) => Promise<readonly EngineSubscription[]>;
  /** Broadcasts to all gateways, including this one. */
  readonly tell: (topic: string, payload: string) => Promise<void>;
  /** Called once back in sync. */
  readonly onReturn: () => void;
}

export class InStep {
  /** False from a connection loss until the gateway has caught up. */
  now = true;
  private readonly parts: InStepParts;
  private readonly own = randomUUID();
  private attempts = 0;
  /** With many sessions an attempt takes longer than RETRY_MS. */
  private reading = false;
  private timer: Timer | null = null;

  constructor(parts: InStepParts) {
    this.parts = parts;
  }

  /** Handles the loss of a Redis connection. */
  lost(): void {
    this.now = false;
    // What an attempt has read so far may be out of date.
    this.attempts++;
    this.timer ??= this.parts.clock.every(RETRY_MS, () => void this.catchUp());
  }

  /** Handles an echo. */
  heard(payload: string): void {
    if (this.now || payload !== `${this.own} ${this.attempts}` || !this.parts.ready()) return;
    this.now = true;
    this.stop();
    this.parts.onReturn();
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  /**
   * Broadcasts the subscriptions stored in Redis, then the marker. Called on reconnect and repeated until the echo
   * arrives.
   */
  async catchUp(): Promise<void> {
    const { ready, listen, clients, subscriptions, tell, log } = this.parts;
    if (this.now || this.reading || !ready()) return;
    this.reading = true;
    const attempt = ++this.attempts;
    try {
      // ioredis forgets its subscriptions if a connection breaks before Redis has confirmed them again.
      await listen();
      for (const clientId of await clients()) {
        const subs = await subscriptions(clientId);
        if (subs.length > 0) await tell(ADDED, JSON.stringify({ clientId, subs }));
        if (attempt !== this.attempts) return;
      }
      await tell(IN_STEP, `${this.own} ${attempt}`);
    } catch (error) {
      log('error', 'BRK-SHARE', { error: errorText(error) });
    } finally {
      this.reading = false;
    }
  }
}
