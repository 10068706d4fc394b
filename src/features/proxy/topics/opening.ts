// Opens a split session: connects the initial sessions and merges their CONNACKs.
//
//   begin() --> reached() for each --> up() or away() for each --> onOpen(CONNACK), once
//
// Sources: MQTT 5.0 sections 3.1.2.4 (sessions), 3.2.
import type { ConnackPacket, ConnectPacket } from '../../../core/mqtt/packet.ts';
import type { ProxyOptions } from '../proxy.ts';
import type { Deliveries } from './deliveries.ts';
import { mergeConnacks, outlives } from './greeting.ts';
import type { Leg } from './leg.ts';
import type { Legs } from './legs.ts';
import type { SplitSessions } from './split-sessions.ts';
import type { UpstreamTable } from './table.ts';

export interface OpeningParts {
  readonly connect: ConnectPacket;
  readonly options: ProxyOptions;
  readonly table: UpstreamTable;
  readonly legs: Legs;
  readonly deliveries: Deliveries;
  readonly splitSessions: SplitSessions;
  /** The client's key in SplitSessions. */
  readonly key: string;
  readonly onOpen: (connack: ConnackPacket) => void;
}

export class SplitOpening {
  private readonly parts: OpeningParts;
  /** CONNACKs of the initial sessions; null = unreachable, undefined = pending. */
  private readonly answers = new Map<Leg, ConnackPacket | null | undefined>();
  /** Connected servers that have not been sent CONNECT. */
  private readonly ready = new Set<Leg>();
  /** The route's server has accepted the client. */
  private admitted = false;
  private toldPresent = false;

  constructor(parts: OpeningParts) {
    this.parts = parts;
  }

  begin(): void {
    const { connect, legs, table } = this.parts;
    const first = new Set([0]);
    // Any upstream may already have a session, or must have one when the client reconnects.
    if (!connect.cleanStart || outlives(connect)) for (const index of table.upstreams.keys()) first.add(index);
    if (legs.willIndex >= 0) first.add(legs.willIndex);
    const made = legs.prepare(first);
    for (const leg of made) this.answers.set(leg, undefined);
    for (const leg of made) leg.open();
  }

  /** A server is connected. Returns false if its CONNECT is sent from here, now or later. */
  reached(leg: Leg): boolean {
    const { legs, options } = this.parts;
    if (this.admitted) return true;
    this.ready.add(leg);
    // Do not start a session that would be abandoned at once because another server is down.
    if (options.topicRouting.lost !== 'close' || this.ready.size === this.answers.size) legs.home?.greet();
    return false;
  }

  /** A server has accepted. The route's server comes first: the others may leave authentication to it. */
  up(leg: Leg, answer: ConnackPacket): void {
    this.answers.set(leg, answer);
    this.admitted = true;
    for (const one of this.ready) one.greet();
    this.ready.clear();
    this.openWhenAll();
  }

  /** A server is unreachable; the client starts without it. */
  away(leg: Leg): void {
    if (!this.answers.has(leg)) return;
    this.answers.set(leg, null);
    this.openWhenAll();
  }

  /** Whether the client got Session Present without this server having confirmed it. */
  presumed(leg: Leg): boolean {
    return this.toldPresent && this.answers.get(leg) === null;
  }

  /** Resumes the QoS 2 exchanges of the client's last connection, or ends them. Call after the last CONNACK. */
  recall(): void {
    const { connect, deliveries, splitSessions, key, table } = this.parts;
    const remembered = splitSessions.recall(key, table.upstreams);
    if (connect.cleanStart) return;
    for (const [leg, answer] of this.answers) {
      if (answer !== null && answer?.sessionPresent !== true) continue;
      const there = remembered.filter(({ upstream }) => upstream === leg.index);
      if (this.toldPresent) deliveries.restore(there.filter(({ clientId }) => clientId !== 0));
      else leg.outlivedClient(there.filter(({ clientId }) => clientId === 0).map(({ serverId }) => serverId));
    }
  }

  /** Keeps the unfinished QoS 2 exchanges of both directions for the client's next connection. */
  remember(): void {
    const { deliveries, splitSessions, key, legs, table } = this.parts;
    const published = legs.all.flatMap(({ index: upstream, outbox }) =>
      outbox.openQos2.map((serverId) => ({ upstream, serverId, clientId: 0, qos: 2 }) as const),
    );
    splitSessions.remember(key, table.upstreams, [...deliveries.unfinished(), ...published]);
  }

  private openWhenAll(): void {
    const answers = [...this.answers.values()];
    const [home] = answers;
    if (!answers.every((answer) => answer !== undefined) || !home) return;
    const { splitSessions, legs, onOpen, options } = this.parts;
    const known = legs.missing.map((upstream) => splitSessions.known(upstream));
    const merged = mergeConnacks(home, answers, known, options.topicRouting.maxPacketBytes);
    this.toldPresent = merged.sessionPresent;
    onOpen(merged);
  }
}
