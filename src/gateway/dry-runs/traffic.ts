// The traffic of the last day: which source has published which topics, and how the clients that have left were
// connected and what they subscribed to. The broker itself knows the rest. Invariants:
//  - It learns of a topic when admission clears it, which sources cache, so an ordinary message costs nothing here.
//    Once an hour those caches are dropped, and the topics that are still in use show up again.
//  - Every table is bounded. A topic that does not fit is left out, and `isPartial` says so.
import type { Identity } from '../../core/auth/auth.ts';
import type { Clock, Timer } from '../../core/base/clock.ts';
import { partyOf } from '../../core/base/drops.ts';
import type { Submitter, TrafficWitness } from '../../core/broker/admission/admission.ts';
import type { BrokerEvent, ClientView, Engine } from '../../core/broker/broker.ts';
import type { Origin } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Config } from '../config/config.ts';
import type { AccessControl } from '../logins/chain.ts';

const HOUR_MS = 3_600_000;
const RECENT_HOURS = 24;
/** Topics, filters and frames of all sources together. One source may use a quarter, so it cannot hide the others. */
const MOST_ENTRIES = 20_000;
const MOST_OF_ONE = MOST_ENTRIES / 4;
/** Filters of one client. While it has a session, the broker knows them all. */
const MOST_FILTERS = 100;
/** Clients that have left, and those of them that differ only in their client id. */
const MOST_LEFT = 1000;
const MOST_ALIKE = 8;
/** Longer topics and names are left out. */
const LONG_CHARACTERS = 256;
/** Of a frame, beyond its head: another rule may read further. */
const SAMPLE_BYTES = 64;

/** What decides on a CONNECT besides the login. */
export interface Visit extends Pick<ClientView, 'version' | 'cleanStart' | 'remote' | 'since'> {
  readonly will: {
    readonly topicName: string;
    readonly qos: Qos;
    readonly retain: boolean;
    readonly bytes: number;
  } | null;
}

export interface SentTopic {
  readonly topic: string;
  readonly qos: Qos;
  readonly retain: boolean;
}

/** A client, a bridge, a rule or a caller of the API. */
export class TrafficSource {
  /** Its name in base/drops.ts. */
  readonly party: string;
  identity: Identity;
  /** For a client: the gateway's end of its last connection. */
  local: string | undefined;
  tlsVersion: string | undefined;
  /** For a client that is not connected. */
  visit: Visit | null = null;
  /** Shared by the clients that have left and differ only in their client id. */
  likeness = '';
  /** For each topic: the hour in which it was last cleared times 8, plus RETAIN times 4, plus the highest QoS. */
  readonly topics = new Map<string, number>();
  /** Each filter before rewriting and below the mount point, with the hour of its SUBSCRIBE. */
  filters: Map<string, number> | null = null;
  /** They are from an earlier connection, and its next SUBSCRIBE replaces them. */
  hasOldFilters = false;
  /** For an NNG bridge: the start of one frame for each head, both as latin1. */
  frames: Map<string, string> | null = null;

  constructor(party: string, identity: Identity) {
    this.party = party;
    this.identity = identity;
  }

  get size(): number {
    return this.topics.size + (this.filters?.size ?? 0) + (this.frames?.size ?? 0);
  }

  published(): SentTopic[] {
    return [...this.topics].map(([topic, mark]) => ({ topic, qos: (mark & 3) as Qos, retain: (mark & 4) !== 0 }));
  }
}

export interface TrafficParts {
  readonly clock: Clock;
  readonly broker: () => Engine;
  readonly access: () => AccessControl;
  readonly current: { readonly config: Config };
}

export class RecentTraffic implements TrafficWitness {
  /** By client id. A client gets an entry once it publishes or subscribes. */
  readonly clients = new Map<string, TrafficSource>();
  /** By party. */
  readonly others = new Map<string, TrafficSource>();
  private readonly parts: TrafficParts;
  /** The clients that are not connected, oldest first, and the same by their likeness. */
  private readonly left = new Set<TrafficSource>();
  private readonly alike = new Map<string, TrafficSource[]>();
  private entries = 0;
  private hour = 0;
  private lastFullHour = Number.NEGATIVE_INFINITY;
  /** Saves the lookup for a source that is cleared again and again, as one with very many topics is. */
  private last: TrafficSource | null = null;
  private timer: Timer | null = null;
  private unsubscribe = (): void => {};

  constructor(parts: TrafficParts) {
    this.parts = parts;
  }

  get isPartial(): boolean {
    return this.hour - this.lastFullHour <= RECENT_HOURS;
  }

  start(): void {
    const broker = this.parts.broker();
    broker.setWitness(this);
    this.unsubscribe = broker.onEvent((event) => this.note(event));
    this.timer = this.parts.clock.every(HOUR_MS, () => this.nextHour());
  }

  stop(): void {
    this.timer?.cancel();
    this.unsubscribe();
    this.parts.broker().setWitness(null);
  }

  published({ identity, origin, absent }: Submitter, topic: string, qos: Qos, retain: boolean): void {
    if (absent) return;
    const source = this.last?.identity === identity ? this.last : this.sourceOf(identity, origin);
    if (source === null) return;
    const known = source.topics.get(topic);
    if (known === undefined && !this.takes(source, topic)) return;
    const before = known ?? 0;
    const mark = (this.hour << 3) | (retain ? 4 : before & 4) | Math.max(qos, before & 3);
    if (mark !== known) source.topics.set(topic, mark);
  }

  received({ identity, origin }: Submitter, bytes: Uint8Array, start: number, headEnd: number, end: number): void {
    const source = this.last?.identity === identity ? this.last : this.sourceOf(identity, origin);
    if (source === null || !this.hasRoom(source) || headEnd - start > LONG_CHARACTERS) return;
    const frame = Buffer.from(bytes.buffer, bytes.byteOffset + start, Math.min(end, headEnd + SAMPLE_BYTES) - start);
    const head = frame.toString('latin1', 0, headEnd - start);
    source.frames ??= new Map();
    if (!source.frames.has(head) && this.takes(source, head)) source.frames.set(head, frame.toString('latin1'));
  }

  /** Forgets those topics of a bridge that its new rules do not make. */
  keepTopics(party: string, stays: (topic: string) => boolean): void {
    const topics = this.others.get(party)?.topics;
    for (const topic of topics?.keys() ?? []) if (!stays(topic) && topics?.delete(topic)) this.entries--;
    // Should the old rules return, their topics must be cleared again.
    this.parts.access().accountsChanged();
  }

  // ---- inside

  private note(event: BrokerEvent): void {
    if (event.kind === 'subscribed') this.subscribed(event.clientId, event.topicFilter);
    if (event.kind !== 'connected' && event.kind !== 'disconnected') return;
    const source = this.clients.get(event.client.clientId);
    if (source === undefined) return;
    this.leaveTables(source);
    if (event.kind === 'disconnected') this.depart(source, event.client);
    else this.noteConnection(source);
  }

  private noteConnection(source: TrafficSource): void {
    const connection = this.parts.broker().connectionOf(source.identity.clientId);
    source.local = connection?.local;
    source.tlsVersion = connection?.tls?.version;
  }

  private subscribed(clientId: string, topicFilter: string): void {
    const broker = this.parts.broker();
    const identity = broker.connectionOf(clientId) === undefined ? undefined : broker.identity(clientId);
    const source = identity === undefined ? null : this.sourceOf(identity, undefined);
    if (source?.hasOldFilters) {
      this.entries -= source.filters?.size ?? 0;
      source.filters = null;
      source.hasOldFilters = false;
    }
    if (source === null || (source.filters?.size ?? 0) >= MOST_FILTERS) return;
    let filter = topicFilter;
    if (this.parts.current.config.topics.rewrite.length > 0) {
      let looked = 0;
      for (const one of broker.subscriptions(clientId)) {
        if (one.topicFilter === topicFilter) filter = one.asked || filter;
        if (++looked >= MOST_FILTERS) break;
      }
    }
    source.filters ??= new Map();
    if (source.filters.has(filter) || this.takes(source, filter)) source.filters.set(filter, this.hour);
  }

  /** Null for the gateway's own values, for very long names, and while there is no room. */
  private sourceOf(identity: Identity, origin: Origin | undefined): TrafficSource | null {
    const { clientId, username } = identity;
    if (origin?.kind === 'server' || clientId.length + (username?.length ?? 0) > 2 * LONG_CHARACTERS) return null;
    const [table, key] = origin === undefined ? [this.clients, clientId] : [this.others, partyOf(origin)];
    let source = table.get(key);
    if (source === undefined) {
      if (!this.hasRoom(null)) return null;
      source = new TrafficSource(origin === undefined ? `client:${clientId}` : key, identity);
      if (origin === undefined) this.noteConnection(source);
      table.set(key, source);
      this.entries++;
    }
    source.identity = identity;
    this.last = source;
    return source;
  }

  /** Counts a new entry, if it fits. */
  private takes(source: TrafficSource, text: string): boolean {
    if (text.length > LONG_CHARACTERS) this.lastFullHour = this.hour;
    if (text.length > LONG_CHARACTERS || !this.hasRoom(source)) return false;
    this.entries++;
    return true;
  }

  private hasRoom(source: TrafficSource | null): boolean {
    const mayGrow = source === null || source.size < MOST_OF_ONE;
    if (mayGrow && this.entries < MOST_ENTRIES) return true;
    this.lastFullHour = this.hour;
    if (!mayGrow || this.left.size === 0) return false;
    const [oldest] = this.left;
    if (oldest !== source) this.forget(oldest);
    return oldest !== source;
  }

  /** Devices that make up a client id for each message must not push the others out. */
  private depart(source: TrafficSource, client: ClientView): void {
    const { identity, topics, filters } = source;
    source.visit = visitOf(client);
    source.hasOldFilters = true;
    const login = [identity.listener, identity.username, identity.remoteAddress];
    const traffic = source.size > MOST_ALIKE ? [client.clientId] : [...topics.keys(), ...(filters?.keys() ?? [])];
    source.likeness = [...login, ...traffic].join('\0');
    const alike = [...(this.alike.get(source.likeness) ?? []), source];
    this.alike.set(source.likeness, alike);
    this.left.add(source);
    if (alike.length > MOST_ALIKE) this.forget(alike[0]);
    if (this.left.size <= MOST_LEFT) return;
    const [oldest] = this.left;
    this.forget(oldest);
    this.lastFullHour = this.hour;
  }

  private leaveTables(source: TrafficSource): void {
    if (!this.left.delete(source)) return;
    const others = this.alike.get(source.likeness)?.filter((one) => one !== source) ?? [];
    if (others.length > 0) this.alike.set(source.likeness, others);
    else this.alike.delete(source.likeness);
    source.visit = null;
  }

  private forget(source: TrafficSource): void {
    this.leaveTables(source);
    if (!this.others.delete(source.party)) this.clients.delete(source.identity.clientId);
    this.entries -= source.size + 1;
    this.last = null;
  }

  private nextHour(): void {
    const oldest = ++this.hour - RECENT_HOURS;
    for (const source of [...this.clients.values(), ...this.others.values()]) {
      const { topics, filters, size } = source;
      for (const [topic, mark] of topics) if (mark >> 3 < oldest) topics.delete(topic);
      // A subscription is in use for as long as its client is connected.
      for (const [filter, hour] of filters ?? []) {
        if (source.visit === null) filters?.set(filter, this.hour);
        else if (hour < oldest) filters?.delete(filter);
      }
      if (topics.size === 0) source.frames = null;
      this.entries -= size - source.size;
      if (source.size === 0) this.forget(source);
    }
    this.parts.access().accountsChanged();
  }
}

export function visitOf({ version, cleanStart, remote, since, will, willTopic }: ClientView): Visit {
  const left = will && willTopic !== null && willTopic.length <= LONG_CHARACTERS;
  const short = left ? { topicName: willTopic, qos: will.qos, retain: will.retain, bytes: will.payload.length } : null;
  return { version, cleanStart, remote, since, will: short };
}
