// Shared subscriptions (MQTT 5.0 section 4.8.2): each message goes to exactly one member of a group. Used by routes.ts.
// Round robin over the members that can send it at once. Otherwise the member with the shortest queue that has room
// gets it, and an offline one only if no connected one has room.

import type { Publication } from '../../mqtt/message.ts';
import type { HeirChoice, Receiver, Target } from '../delivery/delivery.ts';
import type { GroupTargets, Subscription } from './router.ts';

/** The ranks of choose(), after those of connected members with room. The lowest wins. */
const OFFLINE = 2 ** 32;
const FULL = 2 * OFFLINE;
const FULL_OFFLINE = FULL + 1;
const UNFIT = FULL + 2;

export class SharedGroup {
  /** $share/<name>/<filter> */
  readonly topicFilter: string;
  readonly members = new Map<Receiver, Subscription>();
  private readonly targets = new Map<Receiver, Target>();
  private cursor = 0;

  constructor(shareName: string, filter: string) {
    this.topicFilter = `$share/${shareName}/${filter}`;
  }

  add(subscription: Subscription): boolean {
    const known = this.members.has(subscription.receiver);
    this.members.set(subscription.receiver, subscription);
    const target: Target = {
      receiver: subscription.receiver,
      qos: subscription.qos,
      retainAsPublished: subscription.retainAsPublished,
      subscriptionIdentifiers: subscription.subscriptionIdentifier > 0 ? [subscription.subscriptionIdentifier] : null,
      own: null,
      share: this.topicFilter,
      order: subscription.order,
    };
    target.own = target;
    this.targets.set(subscription.receiver, target);
    return known;
  }

  remove(receiver: Receiver): boolean {
    this.targets.delete(receiver);
    return this.members.delete(receiver);
  }

  /** A picker over the members that may read `topic`. */
  targetsFor(topic: string): GroupTargets | null {
    const candidates = this.readersOf(topic);
    if (candidates.length === 0) return null;
    return {
      pick: (publication) => this.advanceTo(candidates, this.choose(candidates, publication, false)),
      peek: (publication) => candidates[this.choose(candidates, publication, false)],
    };
  }

  /** The member for a message that another one has given up. It waits for a connected member, if there is one. */
  heir(publication: Publication): HeirChoice {
    const candidates = this.readersOf(publication.topic);
    if (candidates.length === 0) return 'nobody';
    const best = this.choose(candidates, publication, true);
    const rank = rankOf(candidates[best], publication, true);
    if (rank >= FULL) return rank === UNFIT ? 'nobody' : 'full';
    if (rank >= OFFLINE && candidates.some((target) => rankOf(target, publication, true) === FULL)) return 'full';
    return this.advanceTo(candidates, best);
  }

  private readersOf(topic: string): Target[] {
    return [...this.targets.values()].filter((target) => target.receiver.mayReceive(topic));
  }

  private advanceTo(candidates: readonly Target[], index: number): Target {
    this.cursor = index + 1;
    return candidates[index];
  }

  /** The index of the best candidate. If none has room, the limits of that one decide what becomes of the message. */
  private choose(candidates: readonly Target[], publication: Publication, handedOver: boolean): number {
    let best = 0;
    let bestRank = Number.POSITIVE_INFINITY;
    for (let i = 0; i < candidates.length && bestRank > 0; i++) {
      const index = (this.cursor + i) % candidates.length;
      const rank = rankOf(candidates[index], publication, handedOver);
      if (rank >= bestRank) continue;
      best = index;
      bestRank = rank;
    }
    return best;
  }
}

function rankOf(target: Target, publication: Publication, handedOver: boolean): number {
  const { receiver } = target;
  const position = receiver.positionFor?.(publication, target, handedOver) ?? (receiver.ready ? 0 : 1);
  if (position === 'unfit') return UNFIT;
  if (position === 'full') return receiver.online ? FULL : FULL_OFFLINE;
  return receiver.online ? position : OFFLINE + position;
}
