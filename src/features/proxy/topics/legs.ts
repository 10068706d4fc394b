// One client's server sessions: one per upstream in its table, created on demand. Knows which upstream publishes the
// client's will. Source: MQTT 5.0 section 3.1.
import type { ProxyHome } from '../home.ts';
import { connectFor } from './greeting.ts';
import { Leg } from './leg.ts';
import type { LegClient } from './leg-client.ts';
import type { TopicRules, UpstreamTable } from './table.ts';

export interface LegsParts extends LegClient {
  readonly home: ProxyHome;
  readonly topics: TopicRules;
  readonly table: UpstreamTable;
  /** There is no such pool (any more). */
  readonly onNoPool: (upstream: string) => void;
}

export class Legs {
  /** Addresses that were dialled. */
  readonly tried: string[] = [];
  private readonly parts: LegsParts;
  private readonly byIndex: (Leg | null)[];

  constructor(parts: LegsParts) {
    this.parts = parts;
    this.byIndex = parts.table.upstreams.map(() => null);
  }

  /** The sessions created so far. */
  get all(): readonly Leg[] {
    return this.byIndex.filter((leg) => leg !== null);
  }

  /** Names of upstreams without a session yet. */
  get missing(): string[] {
    return this.parts.table.upstreams.filter((_, index) => this.byIndex[index] === null);
  }

  /** The session with the route's upstream. */
  get home(): Leg | null {
    return this.byIndex[0];
  }

  /** The session with an upstream, opened on demand; null at the session limit or if the pool is missing. */
  at(index: number): Leg | null {
    const leg = this.byIndex[index] ?? this.make(index);
    leg?.open();
    return leg;
  }

  /** Creates sessions for these upstreams, up to the session limit, without opening them. */
  prepare(indexes: ReadonlySet<number>): Leg[] {
    const made: Leg[] = [];
    for (const index of indexes) {
      const leg = this.make(index);
      if (leg === null) break;
      made.push(leg);
    }
    return made;
  }

  /** Index of the upstream where the will is published, -1 without a will. */
  get willIndex(): number {
    const { connect, table } = this.parts;
    return connect.will === null ? -1 : table.owner(Buffer.from(connect.will.topicName));
  }

  /** Resumes deferred packets. */
  go(): void {
    for (const leg of this.byIndex) leg?.go();
  }

  private make(index: number): Leg | null {
    const { connect, facts, home, onNoPool, options, table, topics } = this.parts;
    if (this.all.length >= options.topicRouting.maxSessions) return null;
    const upstream = table.upstreams[index];
    const pool = home.pool(upstream);
    if (pool === undefined) {
      onNoPool(upstream);
      return null;
    }
    const template = topics.clientIds.get(upstream);
    // Otherwise the template would give all clients without an id the same one.
    const ownId = connect.clientId === '' || template === undefined || index === 0;
    const leg = new Leg({
      ...this.parts,
      index,
      pool,
      proxy: home.parts,
      sessions: home.cells.topics.sessions,
      refused: home.cells.topics.refused,
      onShortage: () => home.outOfDescriptors(),
      tried: this.tried,
      connect: connectFor(connect, {
        home: index === 0,
        clientId: ownId ? connect.clientId : template.fill(facts),
        will: this.willIndex === index,
        maxPacketBytes: options.topicRouting.maxPacketBytes,
      }),
    });
    this.byIndex[index] = leg;
    return leg;
  }
}
