// Access rules as a tree of topic levels: one walk finds all rules that match a topic. Queried for each verdict that is
// not cached. A node stores its rules as bits; a level may be a placeholder (placeholder.ts). O(levels) for any number
// of rules, branching only where rules do.
import { exceedsLevels, isTopicFilter } from '../../mqtt/topic.ts';
import { type Placeholder, placeholderAt, type Subject } from './placeholder.ts';

/** Bits of a rule. */
export const READ = 1;
export const WRITE = 2;
export const DENY = 4;

interface Node {
  /** Rules that end here. */
  bits: number;
  /** Rules that end here with `#`: they match this level and all below. */
  below: number;
  literal: Map<string, Node> | null;
  plus: Node | null;
  named: { readonly placeholder: Placeholder; readonly node: Node }[] | null;
}

function newNode(): Node {
  return { bits: 0, below: 0, literal: null, plus: null, named: null };
}

export class RuleTree {
  private readonly root = newNode();

  /** Adds a rule. Placeholders are literal text unless it is a pattern rule. */
  add(levels: readonly string[], bits: number, pattern: boolean): void {
    let node = this.root;
    for (const level of levels) {
      if (level === '#') {
        node.below |= bits;
        return;
      }
      node = this.child(node, level, pattern);
    }
    node.bits |= bits;
  }

  private child(node: Node, level: string, pattern: boolean): Node {
    if (level === '+') return (node.plus ??= newNode());
    const placeholder = pattern ? placeholderAt(level) : undefined;
    if (placeholder !== undefined) {
      node.named ??= [];
      let branch = node.named.find((one) => one.placeholder === placeholder);
      if (branch === undefined) node.named.push((branch = { placeholder, node: newNode() }));
      return branch.node;
    }
    node.literal ??= new Map();
    let next = node.literal.get(level);
    if (next === undefined) {
      next = newNode();
      node.literal.set(level, next);
    }
    return next;
  }

  /** The union of the bits of all rules that match the topic. */
  match(topic: string, subject: Subject): number {
    const root = this.root;
    const slash = topic.indexOf('/');
    if (topic.charCodeAt(0) !== 36) {
      return root.below | this.step(root, topic, 0, slash < 0 ? topic.length : slash, subject);
    }
    // Topics that begin with $ match only rules with a literal first level [MQTT-4.7.2-1].
    const end = slash < 0 ? topic.length : slash;
    const next = root.literal === null ? undefined : root.literal.get(topic.slice(0, end));
    return next === undefined ? 0 : this.inside(next, topic, end, subject);
  }

  /** Matches the level topic[start, end) and what follows against the children of `node`. */
  private step(node: Node, topic: string, start: number, end: number, subject: Subject): number {
    let bits = 0;
    if (node.plus !== null) bits |= this.inside(node.plus, topic, end, subject);
    if (node.literal === null && node.named === null) return bits;
    const level = topic.slice(start, end);
    if (node.literal !== null) {
      const next = node.literal.get(level);
      if (next !== undefined) bits |= this.inside(next, topic, end, subject);
    }
    // A missing name is empty and must not match an empty level.
    if (node.named === null || level === '') return bits;
    for (const branch of node.named)
      if (level === branch.placeholder.nameOf(subject)) bits |= this.inside(branch.node, topic, end, subject);
    return bits;
  }

  /** Continues from `node`, which matched the level before `end`. */
  private inside(node: Node, topic: string, end: number, subject: Subject): number {
    // `a/#` matches `a` as well (MQTT 5.0 section 4.7.1.2).
    if (end === topic.length) return node.bits | node.below;
    const start = end + 1;
    const slash = topic.indexOf('/', start);
    return node.below | this.step(node, topic, start, slash < 0 ? topic.length : slash, subject);
  }
}

/** mosquitto's limit of 200 slashes, plus one. */
const MOST_LEVELS = 201;

/** Whether the filter is valid in a rule. */
export function isRuleFilter(filter: string): boolean {
  return isTopicFilter(filter) && !exceedsLevels(filter, MOST_LEVELS);
}
