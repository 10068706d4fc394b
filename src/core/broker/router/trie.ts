// A trie of subscriptions by topic filter. Matching cost depends on the topic's levels, not on the number of
// subscriptions. Used by routes.ts only. Wildcards follow MQTT 5.0 section 4.7.1; $ topics follow 4.7.2.

import { entryBytes, MAP_BYTES, textBytes } from '../../base/flow/ledger.ts';
import { ownText } from '../../base/text/brief.ts';
import type { Receiver } from '../delivery/delivery.ts';
import type { Subscription } from './router.ts';
import type { SharedGroup } from './shared.ts';

/** A filter's subscriptions, by receiver. Most filters have only one, and a map for each would dominate memory. */
type Few = Subscription | Map<Receiver, Subscription> | null;

function addTo(few: Few, subscription: Subscription): Few {
  if (few === null) return subscription;
  if (few instanceof Map) return few.set(subscription.receiver, subscription);
  if (few.receiver === subscription.receiver) return subscription;
  return new Map([
    [few.receiver, few],
    [subscription.receiver, subscription],
  ]);
}

function findIn(few: Few, receiver: Receiver): Subscription | undefined {
  if (few === null) return undefined;
  if (few instanceof Map) return few.get(receiver);
  return few.receiver === receiver ? few : undefined;
}

function removeFrom(few: Few, receiver: Receiver): Few {
  if (few instanceof Map) return few.delete(receiver) && few.size === 0 ? null : few;
  return few !== null && few.receiver === receiver ? null : few;
}

/** A node, without its children. */
export const NODE_BYTES = 76;

const DOLLAR = 0x24;

class Node {
  children: Map<string, Node> | null = null;
  /** The child for `+`. */
  plus: Node | null = null;
  /** Subscriptions whose filter ends here. */
  own: Few = null;
  /** Those that end here with `#`. */
  rest: Few = null;
  ownGroups: Map<string, SharedGroup> | null = null;
  restGroups: Map<string, SharedGroup> | null = null;

  get empty(): boolean {
    return (
      this.plus === null &&
      (this.children === null || this.children.size === 0) &&
      this.own === null &&
      this.rest === null &&
      (this.ownGroups === null || this.ownGroups.size === 0) &&
      (this.restGroups === null || this.restGroups.size === 0)
    );
  }
}

/** The matches for one topic. */
export interface Matches {
  readonly subscriptions: Subscription[];
  readonly groups: SharedGroup[];
  /** Number of nodes visited. */
  visited: number;
}

export class SubscriptionTrie {
  /** Filters with at least one subscription, and shared groups. */
  filterCount = 0;
  /** Memory of all nodes. */
  bytes = 0;
  private readonly root = new Node();
  /** The nodes of the level that match() is at, and of the next. Reused, and empty between calls. */
  private readonly frontiers: [(Node | null)[], (Node | null)[]] = [[], []];

  /** Adds or replaces a subscription; returns the previous one. */
  add(subscription: Subscription): Subscription | undefined {
    const { node, rest } = this.place(subscription.filter);
    const few = rest ? node.rest : node.own;
    const before = findIn(few, subscription.receiver);
    if (few === null) this.filterCount++;
    // A replacement keeps the original rank.
    const ranked = before === undefined ? subscription : { ...subscription, order: before.order };
    if (rest) node.rest = addTo(few, ranked);
    else node.own = addTo(few, ranked);
    return before;
  }

  remove(receiver: Receiver, filter: string): Subscription | undefined {
    return this.at(filter, (node, rest) => {
      const few = rest ? node.rest : node.own;
      const before = findIn(few, receiver);
      if (before === undefined) return undefined;
      const left = removeFrom(few, receiver);
      if (left === null) this.filterCount--;
      if (rest) node.rest = left;
      else node.own = left;
      return before;
    });
  }

  /** The group for this share name and filter, created with `make` if missing. */
  group(shareName: string, filter: string, make: () => SharedGroup): SharedGroup {
    const { node, rest } = this.place(filter);
    const map = rest ? (node.restGroups ??= new Map()) : (node.ownGroups ??= new Map());
    let group = map.get(shareName);
    if (group === undefined) {
      group = make();
      map.set(shareName, group);
      this.filterCount++;
    }
    return group;
  }

  findGroup(shareName: string, filter: string): SharedGroup | undefined {
    return this.at(filter, (node, rest) => (rest ? node.restGroups : node.ownGroups)?.get(shareName));
  }

  removeGroup(shareName: string, filter: string): void {
    this.at(filter, (node, rest) => {
      const map = rest ? node.restGroups : node.ownGroups;
      if (map?.delete(shareName)) this.filterCount--;
      if (map?.size === 0) {
        if (rest) node.restGroups = null;
        else node.ownGroups = null;
      }
      return undefined;
    });
  }

  /** Everything that matches a topic name. */
  match(topic: string): Matches {
    const found: Matches = { subscriptions: [], groups: [], visited: 0 };
    let nodes = this.frontiers[0];
    let next = this.frontiers[1];
    nodes[0] = this.root;
    let count = 1;
    // Breadth-first, with at most two branches per node. No recursion, so deep topics cannot overflow the stack.
    for (let start = 0; start <= topic.length && count > 0; ) {
      const slash = topic.indexOf('/', start);
      const end = slash < 0 ? topic.length : slash;
      // Wildcards at the first level do not match topics that begin with $ [MQTT-4.7.2-1].
      const wild = start > 0 || topic.charCodeAt(0) !== DOLLAR;
      let level: string | null = null;
      let nextCount = 0;
      found.visited += count;
      for (let i = 0; i < count; i++) {
        const node = nodes[i] as Node;
        nodes[i] = null;
        if (wild) collect(node.rest, node.restGroups, found);
        if (node.children !== null) {
          level ??= topic.slice(start, end);
          const child = node.children.get(level);
          if (child !== undefined) next[nextCount++] = child;
        }
        if (wild && node.plus !== null) next[nextCount++] = node.plus;
      }
      const done = nodes;
      nodes = next;
      next = done;
      count = nextCount;
      start = end + 1;
    }
    for (let i = 0; i < count; i++) {
      this.end(nodes[i] as Node, found);
      nodes[i] = null;
    }
    return found;
  }

  /** The filter may end here, or with # one level on, which matches the parent as well (MQTT 5.0 section 4.7.1.2). */
  private end(node: Node, found: Matches): void {
    collect(node.own, node.ownGroups, found);
    collect(node.rest, node.restGroups, found);
  }

  private place(filter: string): { node: Node; rest: boolean } {
    const levels = filter.split('/');
    const rest = levels[levels.length - 1] === '#';
    if (rest) levels.pop();
    let node = this.root;
    for (const level of levels) {
      node = level === '+' ? this.plus(node) : this.child(node, level);
    }
    return { node, rest };
  }

  private plus(node: Node): Node {
    if (node.plus === null) {
      node.plus = new Node();
      this.bytes += NODE_BYTES;
    }
    return node.plus;
  }

  private child(node: Node, level: string): Node {
    if (node.children === null) {
      node.children = new Map();
      this.bytes += MAP_BYTES;
    }
    let child = node.children.get(level);
    if (child === undefined) {
      child = new Node();
      this.bytes += NODE_BYTES + textBytes(level) + entryBytes(node.children.size);
      // Copy the slice: the node may outlive the filter string it came from.
      node.children.set(ownText(level), child);
    }
    return child;
  }

  /** Calls `act` on a filter's node, if it exists, then prunes empty nodes along the path. */
  private at<T>(filter: string, act: (node: Node, rest: boolean) => T): T | undefined {
    const levels = filter.split('/');
    const rest = levels[levels.length - 1] === '#';
    if (rest) levels.pop();
    const path: Node[] = [this.root];
    for (const level of levels) {
      const node: Node | null | undefined =
        level === '+' ? path[path.length - 1].plus : path[path.length - 1].children?.get(level);
      if (node === null || node === undefined) return undefined;
      path.push(node);
    }
    const result = act(path[path.length - 1], rest);
    for (let i = path.length - 1; i > 0 && path[i].empty; i--) {
      const parent = path[i - 1];
      this.bytes -= NODE_BYTES;
      if (levels[i - 1] === '+') parent.plus = null;
      else {
        parent.children?.delete(levels[i - 1]);
        this.bytes -= textBytes(levels[i - 1]) + entryBytes(parent.children?.size ?? 0);
        if (parent.children?.size === 0) {
          parent.children = null;
          this.bytes -= MAP_BYTES;
        }
      }
    }
    return result;
  }
}

function collect(few: Few, groups: Map<string, SharedGroup> | null, found: Matches): void {
  if (few instanceof Map) for (const subscription of few.values()) found.subscriptions.push(subscription);
  else if (few !== null) found.subscriptions.push(few);
  if (groups !== null) for (const group of groups.values()) found.groups.push(group);
}
