// The aedes engine's router. Finds receivers as usual, then passes each publication on for work beyond this turn:
// stored queues, QoS 1 and 2 clients, other gateways. Built by engine.ts. Used by local clients through the same seam.
import type { Clock } from '../../core/base/clock.ts';
import type { Ledger } from '../../core/base/flow/ledger.ts';
import type { Route } from '../../core/broker/router/router.ts';
import { Routes } from '../../core/broker/router/routes.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Journal } from '../../core/store/store.ts';
import type { Packets } from './packets.ts';
import type { EnginePacket } from './parts.ts';
import type { AedesSession } from './session.ts';

/** A receiver at QoS 1 or 2. */
export interface Later {
  readonly session: AedesSession;
  readonly qos: Qos;
}

const NONE: readonly Later[] = [];

export class AedesRouter extends Routes {
  /**
   * Called for each publication after local delivery. `later` lists the QoS 1 and 2 receivers; `foreign` is the
   * original packet if it came from another gateway.
   */
  onward: (publication: Publication, later: readonly Later[], foreign: EnginePacket | null) => void = () => {};
  /** Whether QoS 0 messages are forwarded to other gateways. */
  sharing = false;
  private pending: Later[] = [];
  private shared: EnginePacket | null = null;
  private readonly packets: Packets;

  constructor(journal: Journal, clock: Clock, ledger: Ledger, packets: Packets, cachedTopics?: number) {
    super(journal, clock, ledger, cachedTopics);
    this.packets = packets;
  }

  /** Registers a session as a QoS 1 or 2 receiver of the current publication. */
  readonly later = (session: AedesSession, qos: Qos): void => {
    this.pending.push({ session, qos });
  };

  /** The QoS 0 packet of the publication that is being routed. */
  readonly packet = (publication: Publication): EnginePacket => (this.shared ??= this.packets.of(publication));

  override publish(publication: Publication, route: Route): number {
    return this.spread(publication, route, null);
  }

  /** Publishes a message from another gateway. */
  publishForeign(publication: Publication, packet: EnginePacket): void {
    this.spread(publication, this.route(publication.topic), packet);
  }

  private spread(publication: Publication, route: Route, foreign: EnginePacket | null): number {
    const [pending, shared] = [this.pending, this.shared];
    const mine: Later[] = [];
    this.pending = mine;
    this.shared = null;
    const receivers = super.publish(publication, route);
    // A receiver may have published meanwhile: each publication has its own list.
    this.pending = pending;
    this.shared = shared;
    this.onward(publication, mine, foreign);
    return receivers;
  }

  override publishRun(
    publication: Publication,
    route: Route,
    start: number,
    end: number,
    count: number,
    longest: number,
  ): number {
    const receivers = super.publishRun(publication, route, start, end, count, longest);
    if (!this.sharing) return receivers;
    for (let at = start; at < end; ) {
      at = publication.step(at);
      this.onward(publication, NONE, null);
    }
    return receivers;
  }
}
