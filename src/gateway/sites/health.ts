// How a site normally works: which clients it admits, what it drops, how much it forwards. A trial (watch.ts) compares
// the site with this baseline, so a fault that it had before the change does not count against the change.
import type { Timer } from '../../base/clock.ts';
import { remember } from '../../base/lru.ts';
import type { BrokerEvent } from '../../broker/broker.ts';
import type { Config } from '../../config/config.ts';
import { judgeDoors } from './doors.ts';
import {
  type Baseline,
  breaksLimit,
  connectedClients,
  flowOf,
  forwardedSince,
  type HealthParts,
  HealthWatch,
  loginOf,
  type MessageFlow,
  peersOf,
  proxiesIn,
} from './watch.ts';

/** Clients that are remembered, and that must return after a restart. */
const MOST_CLIENTS = 1000;
/** A refusal or a drop that has happened this recently is nothing new. */
const KNOWN_MS = 3_600_000;
/** The share of messages that is forwarded is taken over one or two of these periods. */
const SAMPLE_MS = 30_000;

export class SiteHealth {
  private readonly parts: HealthParts;
  /** When each login was last admitted, and last refused outside a trial. */
  private readonly admitted = new Map<string, number>();
  private readonly refused = new Map<string, number>();
  /** Drops before this wall-clock time may be the work of a trial that was taken back. */
  private cleanSince = 0;
  private samples: readonly [MessageFlow, MessageFlow];
  private current: HealthWatch | null = null;
  private timer: Timer | null = null;
  private unsubscribe = (): void => {};

  constructor(parts: HealthParts) {
    this.parts = parts;
    this.samples = [flowOf(parts), flowOf(parts)];
  }

  get hasTwin(): boolean {
    return this.parts.uplink()?.hasTwin === true;
  }

  start(): void {
    const { parts } = this;
    this.unsubscribe = parts.broker().onEvent((event) => this.note(event));
    this.timer = parts.clock.every(SAMPLE_MS, () => {
      this.samples = [this.samples[1], flowOf(parts)];
    });
  }

  stop(): void {
    this.timer?.cancel();
    this.unsubscribe();
  }

  baseline(): Baseline {
    const { parts, refused } = this;
    const { clock, metrics } = parts;
    const isKnown = (login: string): boolean => clock.mono() - (refused.get(login) ?? -KNOWN_MS) < KNOWN_MS;
    const since = Math.max(this.cleanSince, clock.now() - KNOWN_MS);
    const [then, now] = [this.samples[0], flowOf(parts)];
    return {
      logins: [...this.admitted.keys()].filter((login) => !isKnown(login)),
      drops: [...new Set(metrics.drops.latest().flatMap(({ reason, time }) => (time > since ? reason : [])))],
      forwardedShare: Math.min(1, forwardedSince(then, now) / Math.max(1, now.received - then.received)),
      clients: connectedClients(parts)
        .slice(0, MOST_CLIENTS)
        .map((client) => [client.clientId, loginOf(client)]),
      peers: peersOf(parts),
    };
  }

  /** What a trial of this configuration would certainly find. */
  warnings(next: Config): string[] {
    const { parts } = this;
    const doors = judgeDoors(parts.config(), next, connectedClients(parts), proxiesIn(peersOf(parts)));
    const tested = [
      ...doors.testers.map(({ listener }) => `listeners.${listener}`),
      ...doors.proxies.map((name) => `proxy.${name}`),
    ];
    return [...doors.obstacles, ...tested.map((door) => `one client of ${door} has to connect again, as a test`)];
  }

  /**
   * Call before the change.
   * @param saved the baseline of an earlier process, for the trial of a start
   */
  watch(saved?: Baseline): HealthWatch {
    const { parts } = this;
    this.current = new HealthWatch(parts, saved ?? this.baseline(), saved !== undefined, (hasPassed) => {
      if (!hasPassed) this.cleanSince = parts.clock.now();
      else if (this.current?.allowsLockout) this.samples = [flowOf(parts), flowOf(parts)];
      this.current = null;
    });
    return this.current;
  }

  private note(event: BrokerEvent): void {
    const nowMs = this.parts.clock.mono();
    this.current?.note(event);
    if (event.kind === 'connected') remember(this.admitted, loginOf(event.client), nowMs, MOST_CLIENTS);
    if (this.current?.allowsLockout === false) return;
    const refused =
      event.kind === 'refused' ? event : event.kind === 'disconnected' && breaksLimit(event) && event.client;
    if (refused) remember(this.refused, loginOf(refused), nowMs, MOST_CLIENTS);
  }
}
