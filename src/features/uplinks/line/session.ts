// Client-side state of a bridge's remote session: its topic filters, and QoS 2 ids received but not yet released. One
// per bridge; survives connections, instances and, through the journal, process restarts.
// An id is stored with its message before PUBREC and deleted before PUBCOMP, so after a crash a retransmission is
// recognized and a reused id is not mistaken for one. Outgoing messages are in outgoing/sender.ts. Sources: MQTT 5.0
// and 3.1.1 sections 4.1 and 4.3.3.
import { Hold } from '../../../core/mqtt/message.ts';
import type { Journal, RestoredSession } from '../../../core/store/store.ts';
import type { StaleIds } from '../outgoing/stale-ids.ts';

export type SessionJournal = Pick<
  Journal,
  | 'durable'
  | 'ackDelayMs'
  | 'hurry'
  | 'diskFault'
  | 'writing'
  | 'gather'
  | 'barrier'
  | 'barrierAll'
  | `${'session' | 'subscription' | 'inbound'}${'Put' | 'Delete'}`
>;

/** The rules that have published one QoS 2 message, by remote filter. A hold tells if it was refused after all. */
export type Takers = Map<string, Hold | null>;

/** Never expires; ends only with its bridge. */
const ENDLESS = { expiresAt: Number.POSITIVE_INFINITY, expiryInterval: 0xffff_ffff, version: 5 } as const;

/** Only the filter of a stored subscription is read back. */
const NO_OPTIONS = {
  qos: 0,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 0,
  subscriptionIdentifier: 0,
} as const;

export class RemoteSession {
  /** The filters that the remote may have: each from its SUBSCRIBE until its UNSUBACK. */
  readonly filters: Set<string>;
  /** Made by the first instance of the bridge, whose code is loaded late. */
  staleIds: StaleIds | null = null;
  private readonly key: string;
  readonly journal: SessionJournal;
  private readonly inbound: Set<number>;
  /** By packet id, for messages that match several rules. In memory only. */
  private readonly takers = new Map<number, Takers>();
  /** Client id and server of the session; null = not known yet. */
  private identity: string | null;

  /**
   * @param key the session's key in the journal
   * @param restored state from a previous run
   */
  constructor(key: string, journal: SessionJournal, restored: RestoredSession | null) {
    this.key = key;
    this.journal = journal;
    this.filters = new Set(restored?.subscriptions.map(({ topicFilter }) => topicFilter));
    this.inbound = new Set(restored?.inbound);
    this.identity = restored?.session.username ?? null;
  }

  /** Whether this process or its store has seen the session, and so knows its filters. */
  get isKnown(): boolean {
    return this.identity !== null;
  }

  /** Whether a session that the remote reports for this client id and server is the one that is recorded here. */
  mayBe(identity: string): boolean {
    return this.identity === null || this.identity === identity;
  }

  /** Whether messages may wait for the bridge at that server. */
  mayHold(identity: string): boolean {
    return this.identity === identity && this.filters.size + this.inbound.size > 0;
  }

  /** Called on connect. */
  opened(identity: string, resumed: boolean): void {
    const { journal, key } = this;
    if (!resumed) this.clear();
    if (this.identity === identity) return;
    this.identity = identity;
    if (journal.durable) journal.sessionPut({ ...ENDLESS, clientId: key, username: identity });
  }

  subscribing(topicFilter: string): void {
    if (this.filters.has(topicFilter)) return;
    this.filters.add(topicFilter);
    if (this.journal.durable) this.journal.subscriptionPut(this.key, { ...NO_OPTIONS, topicFilter });
  }

  unsubscribed(topicFilter: string): void {
    if (this.filters.delete(topicFilter) && this.journal.durable)
      this.journal.subscriptionDelete(this.key, topicFilter);
  }

  has(packetId: number): boolean {
    return this.inbound.has(packetId);
  }

  /** If one rule cannot keep a message, the remote repeats it (`dup`), and the others must not publish it again. */
  takersOf(packetId: number, dup: boolean): Takers {
    const takers: Takers = (dup ? this.takers.get(packetId) : undefined) ?? new Map();
    this.takers.set(packetId, takers);
    return takers;
  }

  /** Groups everything published from now on as one remote message, until received() or `on` = false. */
  gather(on: boolean): void {
    if (this.journal.durable) this.journal.gather(on);
  }

  /** Records an accepted message's packet id. `hold` is the message's own hold; returns the hold for PUBREC. */
  received(packetId: number, hold: Hold | null, delayMs = 0): Hold | null {
    // A refused message will be resent and must then count as new.
    if (hold?.refused === true) return hold;
    this.inbound.add(packetId);
    return this.store(packetId, hold, delayMs);
  }

  /** Returns the hold for a duplicate's PUBREC. */
  again(packetId: number): Hold | null {
    // The original, from a previous connection, may not be committed yet.
    return this.store(packetId, null, 0);
  }

  /** Handles PUBREL. Returns the hold for PUBCOMP, after which the remote may reuse the id. */
  released(packetId: number, delayMs = 0): Hold | null {
    const { journal } = this;
    this.takers.delete(packetId);
    const known = this.inbound.delete(packetId);
    if (!journal.durable) return null;
    const hold = new Hold(delayMs);
    if (known) {
      journal.inboundDelete(this.key, packetId);
      journal.barrier(hold);
    } else journal.barrierAll(hold);
    return hold;
  }

  /** Forgets the id of a message that was refused later. */
  refused(packetId: number): void {
    if (this.inbound.delete(packetId) && this.journal.durable) this.journal.inboundDelete(this.key, packetId);
  }

  /** Called when the bridge is removed. */
  forget(): void {
    this.filters.clear();
    this.inbound.clear();
    this.takers.clear();
    this.identity = null;
    if (this.journal.durable) this.journal.sessionDelete(this.key);
  }

  private store(packetId: number, hold: Hold | null, delayMs: number): Hold | null {
    const { journal } = this;
    if (!journal.durable) return hold;
    const both = hold ?? new Hold(delayMs);
    // After the message, in the same journal group: both are stored atomically.
    journal.inboundPut(this.key, packetId);
    journal.barrier(both);
    return both;
  }

  private clear(): void {
    if (this.journal.durable) for (const packetId of this.inbound) this.journal.inboundDelete(this.key, packetId);
    this.inbound.clear();
    this.takers.clear();
  }
}
