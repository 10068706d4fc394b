// Retained messages and their expiry. They have their own trie, so a filter finds them without a full scan.
// Used by routes.ts; messages found are pulled one at a time, so a hundred thousand of them do not stall the loop.
// Enforces each message's `expiresAt`: no reader gets an expired one, even before the sweep has removed it.
// Sources: MQTT 5.0 section 3.3.1.3, message expiry in 3.3.2.3.3.

import type { Clock } from '../../base/clock.ts';
import { entryBytes, MAP_BYTES, textBytes } from '../../base/flow/ledger.ts';
import { Pace } from '../../base/flow/pace.ts';
import { ownText } from '../../base/text/brief.ts';
import { hasExpired, type Message } from '../../mqtt/message.ts';

/** Nodes visited between pauses: about a tenth of a millisecond. */
const PAUSE_STEPS = 1000;

/** A node, without its children. */
export const RETAINED_NODE_BYTES = 52;

class Node {
  children: Map<string, Node> | null = null;
  message: Message | null = null;
  /** Sequence number of the set() that stored the message. */
  serial = 0;
}

/** How many levels of a topic are the gateway's own and not counted. Clients may write the state of their bridges. */
function ownLevels(topic: string): number {
  if (!topic.startsWith('$SYS/')) return 0;
  return topic.startsWith('$SYS/broker/connection/') ? 3 : Number.POSITIVE_INFINITY;
}

export class RetainedStore {
  /** Message count, excluding the gateway's own. */
  count = 0;
  /** Their memory. */
  bytes = 0;
  /** Memory of the tree, excluding the gateway's own values. */
  treeBytes = 0;
  /** Called when a message is stored (1) or removed (-1). */
  private onCount: ((message: Message, by: 1 | -1) => void) | null = null;
  private serial = 0;
  private sweeping = false;
  private readonly root = new Node();
  /** Messages that will expire, by topic. */
  private readonly expiring = new Map<string, Message>();
  private readonly clock: Clock;

  constructor(clock: Clock) {
    this.clock = clock;
    this.root.children = new Map();
  }

  /** Whether the message is still its topic's value: not replaced, removed or expired. */
  isCurrent(message: Message): boolean {
    return this.get(message.topic) === message && !hasExpired(message, this.clock);
  }

  /** The message that occupies the topic, for accounting; it may have expired. */
  get(topic: string): Message | null {
    let node: Node | undefined = this.root;
    for (const level of topic.split('/')) {
      node = node.children?.get(level);
      if (node === undefined) return null;
    }
    return node.message;
  }

  /** Replaces the topic's retained message [MQTT-3.3.1-5]. */
  set(message: Message): void {
    let node = this.root;
    let own = ownLevels(message.topic);
    for (const level of message.topic.split('/')) node = this.child(node, level, own--);
    this.account(node.message, -1);
    node.message = message;
    node.serial = ++this.serial;
    this.account(message, 1);
    if (message.expiresAt > 0) this.expiring.set(message.topic, message);
    else if (this.expiring.size > 0) this.expiring.delete(message.topic);
  }

  /** Removes the topic's retained message [MQTT-3.3.1-6]. Returns false if there was none. */
  delete(topic: string): boolean {
    const levels = topic.split('/');
    const own = ownLevels(topic);
    const path: Node[] = [this.root];
    for (const level of levels) {
      const node = path[path.length - 1].children?.get(level);
      if (node === undefined) return false;
      path.push(node);
    }
    const node = path[path.length - 1];
    if (node.message === null) return false;
    this.account(node.message, -1);
    node.message = null;
    this.expiring.delete(topic);
    for (let i = path.length - 1; i > 0; i--) {
      if (path[i].message !== null || (path[i].children?.size ?? 0) > 0) break;
      const siblings = path[i - 1].children;
      siblings?.delete(levels[i - 1]);
      if (i <= own) continue;
      const mapBytes = path[i].children === null ? 0 : MAP_BYTES;
      this.treeBytes -= RETAINED_NODE_BYTES + mapBytes + textBytes(levels[i - 1]) + entryBytes(siblings?.size ?? 0);
    }
    return true;
  }

  /** @param own the gateway's own levels from `level` on; negative if `node` is counted too */
  private child(node: Node, level: string, own: number): Node {
    if (node.children === null) {
      node.children = new Map();
      if (own < 0) this.treeBytes += MAP_BYTES;
    }
    let child = node.children.get(level);
    if (child === undefined) {
      child = new Node();
      if (own <= 0) this.treeBytes += RETAINED_NODE_BYTES + textBytes(level) + entryBytes(node.children.size);
      // Copy the slice: the node may outlive the topic string it came from.
      node.children.set(ownText(level), child);
    }
    return child;
  }

  /** Removes expired messages, in turns if there is a `pace`; calls `gone` for each topic. */
  sweep(gone: (topic: string) => void, pace = new Pace(() => 0)): void {
    const now = this.clock.steady();
    if (this.sweeping) return;
    const messages = this.expiring.values();
    void pace.walk(Number.POSITIVE_INFINITY, () => {
      this.sweeping = false;
      const { value: message } = messages.next();
      if (message === undefined) return false;
      if (message.expiresAt <= now && this.delete(message.topic)) gone(message.topic);
      this.sweeping = true;
      return true;
    });
  }

  /** Calls `onCount` for each stored message, expired or not, then for every change. O(messages). */
  watchCount(onCount: ((message: Message, by: 1 | -1) => void) | null): void {
    this.onCount = onCount;
    if (onCount === null) return;
    const nodes = [this.root];
    for (let node = nodes.pop(); node !== undefined; node = nodes.pop()) {
      if (node.message !== null && node.message.origin.kind !== 'server') onCount(node.message, 1);
      for (const child of node.children?.values() ?? []) nodes.push(child);
    }
  }

  private account(message: Message | null, sign: 1 | -1): void {
    if (message === null || message.origin.kind === 'server') return;
    this.count += sign;
    this.bytes += sign * message.bytes;
    this.onCount?.(message, sign);
  }

  /**
   * Iterates over messages that match the filter, in no particular order. Concurrent changes may or may not be seen.
   * Yields null periodically during a long search, so the caller can yield to the event loop.
   * @param once skips QoS 2 messages stored after this call; 'all' skips those of any QoS
   */
  match(filter: string, once: boolean | 'all' = false): Iterator<Message | null> {
    const { serial, clock } = this;
    const isRepeat = (message: Message, stored: number): boolean =>
      stored > serial && (once === 'all' || (once && message.qos === 2));
    return walk(this.root, filter, (message, stored) => !isRepeat(message, stored) && !hasExpired(message, clock));
  }
}

/** Children still to visit, and the filter level they correspond to. */
interface Frame {
  readonly children: Iterator<[string, Node]>;
  readonly at: number;
  /** First-level wildcards do not match topics that begin with $ [MQTT-4.7.2-1]. */
  readonly hideDollar: boolean;
}

/** Depth-first with an explicit stack, so that deep or wide trees are walked one step at a time. */
function* walk(
  root: Node,
  filter: string,
  isDue: (message: Message, serial: number) => boolean,
): Generator<Message | null, undefined> {
  const levels = filter.split('/');
  const stack: Frame[] = [];
  let steps = 0;
  let node: Node | undefined = root;
  let at = 0;
  for (;;) {
    if (++steps >= PAUSE_STEPS) {
      steps = 0;
      yield null;
    }
    // Follow plain levels down to the end of the filter or the next wildcard.
    while (node !== undefined && at < levels.length && levels[at] !== '#' && levels[at] !== '+') {
      node = node.children?.get(levels[at]);
      at++;
      steps++;
    }
    if (node !== undefined) {
      const level = levels[at];
      // # matches the parent level too (section 4.7.1.2), but there is no parent of the first level.
      const message = level === undefined || (level === '#' && node !== root) ? node.message : null;
      if (message !== null && isDue(message, node.serial)) yield message;
      if (level !== undefined && node.children !== null) {
        stack.push({
          children: node.children[Symbol.iterator](),
          at: level === '#' ? at : at + 1,
          hideDollar: node === root,
        });
      }
    }
    node = undefined;
    while (stack.length > 0) {
      const frame = stack[stack.length - 1];
      const step = frame.children.next();
      if (step.done === true) stack.pop();
      else if (!frame.hideDollar || step.value[0].charCodeAt(0) !== 36) {
        node = step.value[1];
        at = frame.at;
        break;
      }
    }
    if (node === undefined) return undefined;
  }
}
