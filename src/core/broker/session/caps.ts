// Counts and logs refusals caused by global limits. These cover sessions, subscriptions, retained messages and the
// store; each is logged at most every ten seconds. Used by subscribe/subscribe.ts; also serves CONNECT and, for
// retained messages, router/. Enforces nothing itself.

import { BoundedCache } from '../../base/collections/bounded.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import { boundedKey, brief } from '../../base/text/brief.ts';

/** The limit that caused a refusal. */
export type Cap =
  'sessions' | 'subscriptions' | 'retained' | 'store' | 'memory' | 'matching' | 'exclusive' | 'delayed' | 'quota';

const TELL_MS = 10_000;
/** Maximum length of a name in the log. */
const SHOWN = 256;

/** How long a client that was closed at a limit is not closed for one again, and how many are remembered. */
const SPARED_MS = 600_000;
const SPARED_CLIENTS = 10_000;

export class Caps {
  /** Refusals so far, by limit. */
  readonly counts: Record<Cap, number> = {
    sessions: 0,
    subscriptions: 0,
    retained: 0,
    store: 0,
    memory: 0,
    matching: 0,
    exclusive: 0,
    delayed: 0,
    quota: 0,
  };
  private readonly logs: Record<Cap, Log>;
  private readonly mono: () => number;
  /** When each client was last closed at a limit. */
  private readonly closed = new BoundedCache<string, number>(SPARED_CLIENTS);

  /** @param mono milliseconds, see Clock */
  constructor(log: Log, mono: () => number) {
    this.mono = mono;
    const limited = (): Log => limitLog(log, mono, TELL_MS);
    this.logs = {
      sessions: limited(),
      subscriptions: limited(),
      retained: limited(),
      store: limited(),
      memory: limited(),
      matching: limited(),
      exclusive: limited(),
      delayed: limited(),
      quota: limited(),
    };
  }

  /** Records that a client before MQTT 5.0 is being closed because its message met a limit. */
  closing(clientId: string): void {
    this.closed.set(boundedKey(clientId), this.mono());
  }

  closedLately(clientId: string): boolean {
    const atMs = this.closed.size === 0 ? undefined : this.closed.get(boundedKey(clientId));
    return atMs !== undefined && this.mono() - atMs < SPARED_MS;
  }

  /** Records a refusal. */
  refused(cap: Cap, clientId: string, topic: string | null = null): void {
    this.counts[cap]++;
    const named = { clientId: brief(clientId, SHOWN) };
    this.logs[cap](
      'warn',
      'SES-LIMIT',
      topic === null ? { limit: cap, ...named } : { limit: cap, ...named, topic: brief(topic, SHOWN) },
    );
  }
}
