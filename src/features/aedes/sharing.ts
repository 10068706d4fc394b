// Shares the broker with other gateways through Redis. Loads retained messages, receives the others' publications and
// connect events, and catches up after a Redis outage. Opened by engine.ts when Redis is configured.

import type { Clock, Timer } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import type { ClientView } from '../../core/broker/broker.ts';
import { type ArrivalTime, UNKNOWN_TIME } from '../../core/mqtt/arrival-time.ts';
import { exceedsLevels, isTopicName } from '../../core/mqtt/topic.ts';
import { Elsewhere } from './elsewhere.ts';
import { IN_STEP, InStep } from './in-step.ts';
import { REDIS_METRICS } from './metrics.ts';
import { tell } from './packets.ts';
import { type AedesInstance, type EnginePacket, MOST_LEVELS } from './parts.ts';
import { openShared, type SharedStore } from './redis.ts';
import { reserved } from './rights.ts';

/** How often sessions of other gateways are looked up. */
const LOOK_MS = 5000;

export interface SharingParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  /** For failures of Redis: at most one line a second. */
  readonly refusals: Log;
  /** Called for a message from another gateway. */
  readonly takeForeign: (packet: EnginePacket, arrived?: ArrivalTime) => void;
  /** Called when a client connects to another gateway. */
  readonly moved: (clientId: string) => void;
  /** Called after catching up on changes that may have been missed. */
  readonly caughtUp: () => void;
}

export class Sharing {
  readonly store: SharedStore;
  private readonly parts: SharingParts;
  private readonly elsewhere = new Elsewhere();
  private inStep: InStep | null = null;
  private timer: Timer | null = null;

  private constructor(store: SharedStore, parts: SharingParts) {
    this.store = store;
    this.parts = parts;
  }

  /**
   * Throws BROKER-ENGINE if Redis is unreachable.
   * @param keepSeconds lifetime of queued messages, 0 = unlimited
   */
  static async open(url: string, keepSeconds: number, parts: SharingParts): Promise<Sharing> {
    const { log, metrics, clock } = parts;
    let sharing: Sharing | null = null;
    const store = await openShared({
      url,
      keepSeconds,
      onLost: () => sharing?.inStep?.lost(),
      onReady: () => void sharing?.inStep?.catchUp(),
      log,
      metrics,
      mono: () => clock.mono(),
    });
    sharing = new Sharing(store, parts);
    return sharing;
  }

  /** Whether this gateway is in sync with the others. */
  get isInStep(): boolean {
    return this.inStep?.now !== false;
  }

  /** Clients of other gateways. */
  clients(here: (clientId: string) => boolean): Iterable<ClientView> {
    return this.elsewhere.views(here);
  }

  /** Subscribes to the other gateways' publications and loads retained messages. */
  async join(aedes: AedesInstance): Promise<void> {
    const { clock, log, metrics, caughtUp } = this.parts;
    this.inStep = new InStep({
      clock,
      log,
      ready: () => this.store.ready(),
      listen: () => this.store.listen(),
      clients: () => this.store.clients(),
      subscriptions: (id) => aedes.persistence.subscriptionsByClient({ id }),
      tell: (topic, payload) => tell(aedes, topic, Buffer.from(payload)),
      onReturn: caughtUp,
    });
    metrics.read(REDIS_METRICS.inStep, () => (this.isInStep ? 1 : 0));
    this.timer = clock.every(LOOK_MS, () => void this.look());
    await this.look();
    await new Promise<void>((resolve) => {
      const hear = (packet: EnginePacket, done: () => void): void => {
        try {
          this.heard(aedes, packet);
        } catch (error) {
          this.parts.refusals('error', 'BRK-SHARE', { error: errorText(error) });
        }
        done();
      };
      aedes.mq.on('#', hear, resolve);
    });
    for await (const packet of aedes.persistence.createRetainedStream('#')) {
      const kept = packet as EnginePacket;
      if (isTopicName(kept.topic) && !kept.topic.startsWith('$SYS/')) this.parts.takeForeign(kept, UNKNOWN_TIME);
    }
    // The persistence reads subscriptions before it listens for new ones: those made in between are missing.
    this.inStep.lost();
    await this.inStep.catchUp();
    await this.store.heardAll();
  }

  /** Stops polling for other gateways' sessions. */
  rest(): void {
    this.timer?.cancel();
  }

  close(): void {
    this.rest();
    this.inStep?.stop();
    this.store.close();
  }

  private async look(): Promise<void> {
    try {
      this.elsewhere.refresh(await this.store.clients(), LOOK_MS);
    } catch {
      // Redis is unreachable: keep the previous list.
    }
  }

  private heard(aedes: AedesInstance, packet: EnginePacket): void {
    const { topic, payload } = packet;
    if (topic === IN_STEP) this.inStep?.heard(payload.toString());
    if (packet.brokerId === aedes.id || typeof topic !== 'string') return;
    if (reserved(topic)) {
      this.elsewhere.heard(topic, payload.toString());
      if (topic.endsWith('/new/clients')) this.parts.moved(payload.toString());
      return;
    }
    if (isTopicName(topic) && !exceedsLevels(topic, MOST_LEVELS)) this.parts.takeForeign(packet);
  }
}
