// Builds and interns a topic's target list from its matching subscriptions. Topics with the same subscriptions share
// one array and can be compared by identity. Used by routes.ts for each new route. Bounded in count and memory, since a
// list may have thousands of receivers.
import { ENTRY_BYTES, OBJECT_BYTES } from '../../base/flow/ledger.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Receiver, Target } from '../delivery/delivery.ts';
import type { Subscription } from './router.ts';

/** Limits on the number and memory of cached lists. */
const SETS = 4096;
const SETS_BYTES = 8 * 1024 * 1024;
/** Lists built from more subscriptions are not cached: the key grows with each. */
const SHARED_SUBSCRIPTIONS = 256;
/** A target and its part of the key. */
const TARGET_BYTES = OBJECT_BYTES + 24;

/** Slots for recent results; a power of two. */
const RECENT = 64;

interface Recent {
  readonly subscriptions: readonly Subscription[];
  readonly targets: readonly Target[];
}

/** Subscriptions that match one topic, by receiver. */
export type ByReceiver = ReadonlyMap<Receiver, readonly Subscription[]>;

export class TargetSets {
  /** Memory of all lists. */
  bytes = 0;
  /** Lists of this version, by the ranks of the subscriptions that they came from. */
  private readonly sets = new Map<string, readonly Target[]>();
  /** Finds the list for a new topic without building a key: most topics of a fleet match the same subscriptions. */
  private readonly recents: (Recent | null)[] = new Array(RECENT).fill(null);
  private version = 0;

  /** The list that was remembered for exactly these subscriptions, or null. */
  recent(subscriptions: readonly Subscription[], version: number): readonly Target[] | null {
    const recent = this.version === version ? this.recents[slotOf(subscriptions)] : null;
    if (recent === null || recent.subscriptions.length !== subscriptions.length) return null;
    for (let i = 0; i < subscriptions.length; i++) if (recent.subscriptions[i] !== subscriptions[i]) return null;
    return recent.targets;
  }

  /** Call right after of(). */
  remember(subscriptions: readonly Subscription[], targets: readonly Target[]): void {
    if (subscriptions.length <= SHARED_SUBSCRIPTIONS) this.recents[slotOf(subscriptions)] = { subscriptions, targets };
  }

  /** @param version the router's version; a change clears the cache */
  of(byReceiver: ByReceiver, version: number): readonly Target[] {
    if (this.version !== version || this.sets.size >= SETS || this.bytes >= SETS_BYTES) this.clear(version);
    const ranks = ranksOf(byReceiver);
    const known = ranks === null ? undefined : this.sets.get(ranks);
    if (known !== undefined) return known;
    const targets: Target[] = [];
    for (const list of byReceiver.values()) targets.push(merge(list));
    targets.sort((a, b) => a.order - b.order);
    if (ranks !== null) {
      this.sets.set(ranks, targets);
      this.bytes += ENTRY_BYTES + TARGET_BYTES * targets.length;
    }
    return targets;
  }

  /** Clears the cache if the version has changed. */
  sweep(version: number): void {
    if (this.version !== version) this.clear(version);
  }

  private clear(version: number): void {
    this.sets.clear();
    this.recents.fill(null);
    this.bytes = 0;
    this.version = version;
  }
}

function slotOf(subscriptions: readonly Subscription[]): number {
  let sum = 0;
  for (let i = 0; i < subscriptions.length; i++) sum += subscriptions[i].order;
  return sum & (RECENT - 1);
}

/** The cache key: the unique subscription ranks, in trie order per receiver; null if there are too many. */
function ranksOf(byReceiver: ByReceiver): string | null {
  if (byReceiver.size > SHARED_SUBSCRIPTIONS) return null;
  let ranks = '';
  let count = 0;
  for (const list of byReceiver.values()) {
    count += list.length;
    if (count > SHARED_SUBSCRIPTIONS) return null;
    for (const { order } of list) ranks += `${order},`;
  }
  return ranks;
}

function merge(list: readonly Subscription[]): Target {
  const target = combine(list);
  if (list.every((s) => !s.noLocal)) target.own = target;
  else {
    const others = list.filter((s) => !s.noLocal);
    target.own = others.length === 0 ? null : combine(others);
  }
  return target;
}

function combine(list: readonly Subscription[]): Target {
  let qos: Qos = 0;
  let retainAsPublished = false;
  let order = Number.POSITIVE_INFINITY;
  const identifiers: number[] = [];
  for (const subscription of list) {
    if (subscription.qos > qos) qos = subscription.qos;
    if (subscription.retainAsPublished) retainAsPublished = true;
    if (subscription.order < order) order = subscription.order;
    if (subscription.subscriptionIdentifier > 0) identifiers.push(subscription.subscriptionIdentifier);
  }
  return {
    receiver: list[0].receiver,
    qos,
    retainAsPublished,
    subscriptionIdentifiers: identifiers.length > 0 ? identifiers : null,
    own: null,
    share: null,
    order,
  };
}
