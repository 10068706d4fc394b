// Topics and topic filters as a tree of levels, with the traffic of each level. Pure.
import type { Traffic } from './types.ts';

export class TopicNode {
  readonly name: string;
  /** The whole topic up to here. */
  readonly topic: string;
  readonly children = new Map<string, TopicNode>();
  /** Has a retained message of its own. */
  retained = false;
  /** Subscriptions to exactly this filter. */
  subscribers = 0;
  /** Retained messages here and below. */
  retainedBelow = 0;
  subscribersBelow = 0;
  /** Traffic on exactly this topic; null if not counted. */
  traffic: Traffic | null = null;
  /** Topics with traffic, here and below. */
  topicsBelow = 0;
  /** Per second, here and below. */
  messageRate = 0;
  byteRate = 0;

  /** Without arguments: the root of a tree. */
  constructor(name = '', topic = '') {
    this.name = name;
    this.topic = topic;
  }
}

/** The nodes on the path to `topic`, excluding the root; missing ones are created. */
function path(root: TopicNode, topic: string): TopicNode[] {
  const found: TopicNode[] = [];
  let at = root;
  let name = '';
  for (const [i, level] of topic.split('/').entries()) {
    name = i === 0 ? level : `${name}/${level}`;
    let next = at.children.get(level);
    if (next === undefined) {
      next = new TopicNode(level, name);
      at.children.set(level, next);
    }
    found.push(next);
    at = next;
  }
  return found;
}

export function addRetained(root: TopicNode, topic: string): void {
  const nodes = path(root, topic);
  const last = nodes.at(-1);
  if (last === undefined || last.retained) return;
  last.retained = true;
  for (const one of [root, ...nodes]) one.retainedBelow++;
}

export function addSubscriber(root: TopicNode, filter: string): void {
  const nodes = path(root, filter);
  const last = nodes.at(-1);
  if (last !== undefined) last.subscribers++;
  for (const one of [root, ...nodes]) one.subscribersBelow++;
}

/** Call once per topic. */
export function addTraffic(root: TopicNode, topic: string, traffic: Traffic): void {
  const nodes = path(root, topic);
  const last = nodes.at(-1);
  if (last === undefined) return;
  last.traffic = traffic;
  for (const one of [root, ...nodes]) {
    one.topicsBelow++;
    one.messageRate += traffic.messages_rate;
    one.byteRate += traffic.bytes_rate;
  }
}

/** The node of a topic. */
export function nodeOf(root: TopicNode, topic: string): TopicNode | undefined {
  let at: TopicNode | undefined = root;
  for (const level of topic.split('/')) at = at?.children.get(level);
  return at;
}

const byName = new Intl.Collator('en', { numeric: true });

/** Children by name, wildcards first; with `busiest`, by descending message rate. */
export function sorted(children: ReadonlyMap<string, TopicNode>, busiest = false): TopicNode[] {
  const rank = (name: string): number => (name === '#' ? 0 : name === '+' ? 1 : 2);
  return [...children.values()].sort(
    (a, b) =>
      (busiest ? b.messageRate - a.messageRate || b.byteRate - a.byteRate : 0) ||
      rank(a.name) - rank(b.name) ||
      byName.compare(a.name, b.name),
  );
}
