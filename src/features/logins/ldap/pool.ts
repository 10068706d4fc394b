// The connections to the servers of one directory: bounded in number, reused, with failover. Work waits in a bounded
// queue for a bounded time. Failures are logged and returned, never thrown.

import { type Asker, Gate } from '../../../core/auth/gate.ts';
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { cutText } from '../../../core/base/text/cut.ts';
import { SourceHealth } from '../source-health.ts';
import { LdapConnection, type LdapWork, type Server } from './connection.ts';
import type { LdapOptions } from './options.ts';

/** Queued logins allowed per connection. */
const WAITING_PER_CONNECTION = 128;
/** Firewalls drop idle connections silently, but not this soon. */
const IDLE_MS = 30_000;
/** Limits the logged reason, which includes text from the server. */
const REASON_CHARACTERS = 300;

export type Unavailable = 'source-down' | 'source-busy';

interface Replica {
  readonly server: Server;
  /** Idle connections and the timers that close them. */
  readonly idle: Map<LdapConnection, Timer>;
  readonly health: SourceHealth;
}

export class LdapPool {
  private readonly replicas: readonly Replica[];
  private readonly timeoutMs: number;
  private readonly gate: Gate;
  private readonly clock: Clock;
  /** Index of the replica that answered last. */
  private preferred = 0;
  private closed = false;

  constructor(servers: readonly Server[], { poolSize, timeoutMs }: LdapOptions, clock: Clock, log: Log) {
    this.replicas = servers.map((server) => ({ server, idle: new Map(), health: new SourceHealth(log, clock) }));
    this.timeoutMs = timeoutMs;
    this.gate = new Gate(poolSize, poolSize * WAITING_PER_CONNECTION, clock);
    this.clock = clock;
  }

  /** Tries the servers in turn until one completes the work, so it may run more than once. */
  async run<T>(work: LdapWork<T>, asker: Asker): Promise<T | Unavailable> {
    const endsAt = this.clock.mono() + this.timeoutMs;
    return (await this.gate.run(() => this.onAny(work, endsAt), asker)) ?? 'source-busy';
  }

  /** Closes idle connections now and the others when their work ends. */
  close(): void {
    this.closed = true;
    for (const replica of this.replicas) while (replica.idle.size > 0) takeIdle(replica)?.close();
  }

  private async onAny<T>(work: LdapWork<T>, endsAt: number): Promise<T | Unavailable> {
    const { replicas, preferred, clock } = this;
    if (clock.mono() >= endsAt) return 'source-busy';
    for (let tried = 0; tried < replicas.length; tried++) {
      const index = (preferred + tried) % replicas.length;
      const replica = replicas[index];
      const source = replica.server.url;
      try {
        // Split the timeout, so an unresponsive server leaves time for the others.
        const result = await this.on(replica, work, (endsAt - clock.mono()) / (replicas.length - tried));
        replica.health.answered(source);
        this.preferred = index;
        return result;
      } catch (error) {
        replica.health.failed(source, cutText(errorText(error), REASON_CHARACTERS));
      }
    }
    return 'source-down';
  }

  private async on<T>(replica: Replica, work: LdapWork<T>, limitMs: number): Promise<T> {
    const endsAt = this.clock.mono() + limitMs;
    const used = takeIdle(replica);
    try {
      if (used !== null) return await this.use(replica, used, work, limitMs);
    } catch (error) {
      // The server may have just closed the connection: retry on a new one in the remaining time.
      if (this.clock.mono() >= endsAt) throw error;
    }
    return this.use(replica, new LdapConnection(replica.server, this.clock), work, endsAt - this.clock.mono());
  }

  private async use<T>({ idle }: Replica, connection: LdapConnection, work: LdapWork<T>, limitMs: number): Promise<T> {
    const result = await connection.run(work, limitMs);
    const close = (): void => {
      idle.delete(connection);
      connection.close();
    };
    if (this.closed) close();
    else idle.set(connection, this.clock.after(IDLE_MS, close));
    return result;
  }
}

function takeIdle({ idle }: Replica): LdapConnection | null {
  for (const [connection, timer] of idle) {
    idle.delete(connection);
    timer.cancel();
    if (!connection.closed) return connection;
  }
  return null;
}
