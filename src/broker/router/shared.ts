// Shared subscriptions (MQTT 5.0 section 4.8.2): each message goes to exactly one member of a group. Used by routes.ts.
// Round robin over members that can take it at once; then over those that are connected; only when none is, an offline
// member queues it.

import { type Message, Publication } from '../../mqtt/message.ts';
import type { Receiver, Redelivery, Target } from '../delivery/delivery.ts';
import type { GroupTargets, Subscription } from './router.ts';

export class SharedGroup {
  /** $share/<name>/<filter> */
  readonly topicFilter: string;
  readonly members = new Map<Receiver, Subscription>();
  private readonly targets = new Map<Receiver, Target>();
  /**
   * Members that could not take a message. They are not offered it again until the session of the member that took it
   * ends: by then they may have other limits. Weak, because a message may outlive their sessions.
   */
  private readonly refused = new WeakMap<Message, WeakSet<Receiver>>();
  /** The message that offer() is passing from member to member. */
  private offered: Message | null = null;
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
    const candidates = [...this.targets.values()].filter((t) => t.receiver.mayReceive(topic));
    if (candidates.length === 0) return null;
    return { pick: () => this.choose(candidates), peek: () => this.peek(candidates) };
  }

  /**
   * Hands an undeliverable message to another member, if any, even when the store is full: it was already accepted.
   * Returns true if it was journaled there.
   */
  redeliver(message: Message, except: Receiver | null): Redelivery {
    let refused = this.refused.get(message);
    const sessionEnded = except?.online !== true && this.offered !== message;
    if (refused === undefined || sessionEnded) {
      refused = new WeakSet();
      this.refused.set(message, refused);
    }
    if (except !== null) refused.add(except);
    const { offered } = this;
    // The loop of offer() goes on to the next member: recursion would overflow the stack in a large group.
    if (offered === message) return 'taken';
    this.offered = message;
    try {
      return this.offer(message, refused);
    } finally {
      this.offered = offered;
    }
  }

  /** Tries members until one does not refuse at once. */
  private offer(message: Message, refused: WeakSet<Receiver>): Redelivery {
    const candidates = [...this.targets.values()].filter(
      ({ receiver }) => !refused.has(receiver) && receiver.mayReceive(message.topic),
    );
    const publication = new Publication(message.origin);
    publication.load(message);
    publication.promised = true;
    for (let target = this.choose(candidates); target !== null; target = this.choose(candidates)) {
      target.receiver.deliver(publication, target);
      if (!refused.has(target.receiver)) return publication.stored ? 'stored' : 'taken';
      candidates.splice(candidates.indexOf(target), 1);
    }
    return 'nobody';
  }

  private peek(candidates: readonly Target[]): Target | null {
    const { cursor } = this;
    const target = this.choose(candidates);
    this.cursor = cursor;
    return target;
  }

  private choose(candidates: readonly Target[]): Target | null {
    const n = candidates.length;
    let online: Target | null = null;
    let offline: Target | null = null;
    for (let i = 0; i < n; i++) {
      const target = candidates[(this.cursor + i) % n];
      const receiver = target.receiver;
      if (receiver.ready) {
        this.cursor = (this.cursor + i + 1) % n;
        return target;
      }
      if (receiver.online) online ??= target;
      else offline ??= target;
    }
    this.cursor = (this.cursor + 1) % Math.max(1, n);
    return online ?? offline;
  }
}
