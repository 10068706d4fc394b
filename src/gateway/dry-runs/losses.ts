// The second step of a comparison: which receivers each recent topic of each source would no longer reach, or reach
// under another name. The router counts the largest size and the average rate of a topic's messages.
import type { Identity } from '../../core/auth/auth.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import type { TopicView } from '../../core/broker/router/router.ts';
import { matches, parseShare } from '../../core/mqtt/topic.ts';
import { same } from '../config/reload.ts';
import type { CutDraft } from './list.ts';
import type { Lockouts } from './lockouts.ts';
import {
  type AnyBridge,
  addonOutlet,
  bridgeKey,
  bridgeOutlet,
  bridgeParty,
  type ConfiguredReceiver,
  chainOf,
  inletOf,
  isSameKind,
  type Routed,
  readsTopicFromPayload,
  replyInlet,
  resultTopic,
} from './outlets.ts';
import type { Placement, RoutedCopy, Routing } from './routing.ts';
import { type ComparedSides, groupBy } from './sides.ts';
import { type SentTopic, TrafficSource } from './traffic.ts';

const UNKNOWN: Identity = {
  clientId: '',
  username: null,
  remoteAddress: '',
  listener: '',
  claims: null,
  internal: true,
};

/** Topics of one source that some receivers would lose, or get under another name. */
interface Loss {
  readonly source: string;
  readonly receivers: readonly string[];
  /** An example: the old and the new name. */
  readonly names: readonly [string, string] | null;
  readonly topics: Set<string>;
}

export class Losses {
  /** The topics and sources whose messages would be dropped on their way in. */
  readonly excused = new Set<string>();
  private readonly sides: ComparedSides;
  private readonly before: Routing;
  private readonly after: Routing;
  private readonly lockouts: Lockouts;
  /** Before and after. */
  private readonly outlets: readonly [ConfiguredReceiver[], ConfiguredReceiver[]];
  /** For a rule and a topic of its results: what inletOf() says of a bridge. */
  private readonly results = new Map<string, string[][]>();
  private readonly losses = new Map<string, Loss>();
  private readonly counts = new Map<string, TopicView>();
  private countsAll = false;
  /** The counted topics that each MQTT bridge would get, by its key. */
  private readonly loads = new Map<string, Set<TopicView>>();

  constructor(sides: ComparedSides, lockouts: Lockouts) {
    this.sides = sides;
    this.before = sides.before;
    this.after = sides.after;
    this.lockouts = lockouts;
    this.outlets = [[addonOutlet(sides.before.config)], [addonOutlet(sides.after.config)]];
  }

  async find(): Promise<CutDraft[]> {
    const { sides, lockouts, outlets } = this;
    const counted = sides.parts.broker().traffic?.();
    this.countsAll = counted?.others.messages === 0 && sides.parts.current.started.config.broker.engine === 'native';
    for (const view of counted?.topics ?? []) this.counts.set(view.topic, view);
    for (const [bridge, next] of lockouts.bridges) {
      if (lockouts.idle.has(bridge)) continue;
      outlets[0].push(bridgeOutlet(bridge, bridgeKey(bridge)));
      if (next !== undefined) outlets[1].push(bridgeOutlet(next, bridgeKey(bridge)));
    }
    for (const source of this.sources()) {
      const inputsOf = this.inputsOf(source);
      for (const published of source.published()) {
        this.route(source, published, inputsOf(published.topic));
        await sides.pause();
      }
    }
    return [...this.overloads(counted?.totalMs ?? 0), ...this.lost(), ...this.silenced()];
  }

  /** Each rule comes after the sources of its input. */
  private sources(): TrafficSource[] {
    const { traffic } = this.sides;
    if (traffic !== null) {
      const clients = [...traffic.clients.values()].filter(({ party }) => this.lockouts.identities.has(party));
      return [...clients, ...traffic.others.values()].sort((a, b) => chainOf(a.party).length - chainOf(b.party).length);
    }
    // The router counts the topics in any case, but not who has published them.
    const anyone = new TrafficSource('', UNKNOWN);
    for (const { topic, messages } of this.counts.values())
      if (messages > 0 && topic[0] !== '$') anyone.topics.set(topic, 0);
    return [anyone];
  }

  private bridgeOf(party: string): AnyBridge | undefined {
    const publishes = (one: AnyBridge): boolean => !('forwards' in one) || 'subscription' in one;
    return [...this.lockouts.bridges.keys()].find((one) => bridgeParty(one) === party && publishes(one));
  }

  /** As inletOf(), for any source. There is no input if the source is gone already. */
  private inputsOf({ party, frames }: TrafficSource): (topic: string) => string[][] {
    const [name] = chainOf(party);
    if (name !== undefined) {
      const [was, is] = [this.before, this.after].map(({ config }) =>
        config.rules.find((rule) => rule.enable && rule.name === name),
      );
      if (was === undefined) return () => [];
      // Without a known input, the topic stays if the rule is still there and its `to` is the same.
      const isComputed = !readsTopicFromPayload(was) && !was.from.some((filter) => filter.startsWith('$'));
      const stays = is?.to === was.to && isSameKind(was, is);
      return (topic) => this.results.get(`${name}\0${topic}`) ?? (isComputed ? [] : [stays ? [topic] : []]);
    }
    if (!/^(?:nng|mqtt):/.test(party)) return (topic) => [[topic]];
    const bridge = this.bridgeOf(party);
    if (bridge === undefined) return () => [];
    const next = this.lockouts.bridges.get(bridge);
    if (next === undefined) return () => [[]];
    if ('work' in bridge && 'work' in next) return replyInlet(bridge, next, this.counts.keys());
    return inletOf(bridge, next, frames?.values() ?? []);
  }

  /** @param inputs for each input that has led to this topic, the topics that it would lead to */
  private route(source: TrafficSource, published: SentTopic, inputs: readonly (readonly string[])[]): void {
    const { party, identity } = source;
    const bridge = this.bridgeOf(party);
    const next = bridge && this.lockouts.bridges.get(bridge);
    const renamed = { ...identity, clientId: next?.clientId ?? identity.clientId };
    const [was, is] = this.lockouts.identities.get(party) ?? [identity, renamed];
    const isTrusted = identity.internal && bridge === undefined;
    const place = this.before.admit(was, published, 0, isTrusted);
    const count = place === null ? undefined : this.counts.get(place.topic);
    // The router has seen no message on it, so a check of the payload has refused them all.
    if (this.countsAll && !count?.messages && place?.isBatch !== true) return;
    // An earlier change may have cut the largest messages already.
    const sizes = count?.messages ? [count.largestBytes ?? 0, Math.floor(count.bytes / count.messages)] : [0];
    const bytes = sizes.find((size) => this.before.admit(was, published, size, isTrusted) !== null);
    if (place === null || bytes === undefined) return;
    const message = { topic: place.topic, retain: published.retain, source: party };
    const arrivals = this.arrivalsOf(0, message, place);
    for (const topics of inputs) {
      const places = topics.flatMap((topic) => this.after.admit(is, { ...published, topic }, bytes, isTrusted) ?? []);
      const messages = places.map(({ topic }) => ({ ...message, topic, source: next ? bridgeParty(next) : party }));
      const nextArrivals = messages.flatMap((one, i) => this.arrivalsOf(1, one, places[i]));
      // Even a message that has reached nobody is now reported as a drop.
      if (places.length === 0) for (const one of [published.topic, place.topic, ...topics]) this.excused.add(one);
      if (topics.length === 0) this.excused.add(party);
      this.noteLosses(party, published.topic, arrivals, nextArrivals);
      this.noteResults(message, messages);
      for (const { key } of count === undefined ? [] : nextArrivals)
        if (key.startsWith('bridges.mqtt.'))
          this.loads.set(key, (this.loads.get(key) ?? new Set()).add(count as TopicView));
    }
  }

  private arrivalsOf(side: 0 | 1, message: Routed, { isBatch }: Placement): RoutedCopy[] {
    // The messages in a batch are known as topics of their own.
    if (isBatch) return [{ party: 'key:topics.unpack', key: 'unpack', name: '' }];
    const clients = [this.before, this.after][side].clientsOf(message.topic, message.source);
    return [...clients, ...this.outlets[side].flatMap((outlet) => outlet(message))];
  }

  private noteLosses(source: string, topic: string, before: readonly RoutedCopy[], after: readonly RoutedCopy[]): void {
    const names = groupBy(after, ({ key }) => key);
    const gone = before.filter(({ key, name }) => names.get(key)?.some((one) => one.name === name) !== true);
    for (const { party, name } of gone) {
      const ended = this.lockouts.ended
        .get(party)
        ?.filter((one) => !matches(parseShare(one)?.topicFilter ?? one, name));
      if (ended !== undefined) this.lockouts.ended.set(party, ended);
    }
    for (const [isRenamed, arrivals] of groupBy(gone, ({ key }) => names.has(key))) {
      const receivers = [...new Set(arrivals.map(({ party }) => party))].sort();
      const [{ key, name }] = arrivals;
      const example = isRenamed ? ([name, names.get(key)?.[0].name ?? ''] as const) : null;
      const group = JSON.stringify([source, isRenamed, receivers]);
      const loss = this.losses.get(group) ?? { source, receivers, names: example, topics: new Set() };
      loss.topics.add(topic);
      this.losses.set(group, loss);
    }
  }

  private noteResults(message: Routed, next: readonly Routed[]): void {
    for (const rule of this.before.config.rules) {
      const topic = resultTopic(rule, message);
      if (typeof topic !== 'string') continue;
      const results = this.after.config.rules.flatMap((other) =>
        next.flatMap((one) => {
          const result = isSameKind(rule, other) ? resultTopic(other, one) : null;
          // Another rule may have taken its place.
          if (other.name !== rule.name) return result === topic ? topic : [];
          return result === undefined ? topic : (result ?? []);
        }),
      );
      const known = this.results.get(`${rule.name}\0${topic}`) ?? [];
      if (!known.some((one) => same(one, results))) this.results.set(`${rule.name}\0${topic}`, [...known, results]);
    }
  }

  /** Sources that lose the same share one cut. */
  private lost(): CutDraft[] {
    const alike = groupBy(this.losses.values(), ({ receivers, names, topics }) =>
      JSON.stringify([receivers, names, [...topics]]),
    );
    return [...alike.values()].map((losses) => {
      const [{ receivers, names, topics }] = losses;
      return {
        kind: names === null ? 'lost' : 'renamed',
        topics: [...topics],
        sources: losses.map(({ source }) => source),
        receivers,
        detail: names?.join(' '),
        sentence: (named) =>
          names === null
            ? phrase('cutLost', named)
            : phrase('cutRenamed', { ...named, before: names[0], after: names[1] }),
      };
    });
  }

  /** Subscriptions that would end although no listed message shows it: commands can be rare. */
  private silenced(): CutDraft[] {
    const ended = [...this.lockouts.ended].filter(([, filters]) => filters.length > 0);
    return [...groupBy(ended, ([, filters]) => filters.join('\0')).values()].map((alike) => ({
      kind: 'subscription',
      topics: alike[0][1],
      receivers: alike.map(([party]) => party),
      sentence: (named) => phrase('cutSubscription', named),
    }));
  }

  /** The present rate misses devices that send in bursts, and the average since the start misses a recent rise. */
  private overloads(totalMs: number): CutDraft[] {
    return [...this.lockouts.bridges].flatMap(([was, is]) => {
      // The limits of a bridge with batches do not count single messages.
      if ('type' in was || is === undefined || 'type' in is || is.batch) return [];
      const load = [...(this.loads.get(bridgeKey(was)) ?? [])];
      const limits = [
        ['max_message_rate', was.maxMessageRate, is.maxMessageRate, 'messageRate', 'messages'],
        ['max_byte_rate', was.maxByteRate, is.maxByteRate, 'byteRate', 'bytes'],
      ] as const;
      return limits.flatMap(([key, old, limit, present, total]): CutDraft[] => {
        const sumOf = (figure: typeof present | typeof total): number =>
          load.reduce((sum, one) => sum + one[figure], 0);
        const rate = Math.max(sumOf(present), totalMs > 0 ? (1000 * sumOf(total)) / totalMs : 0);
        if (limit === 0 || rate <= limit || (old > 0 && old <= limit)) return [];
        const sentence: CutDraft['sentence'] = (named) => phrase('cutRate', { ...named, key });
        return [{ kind: 'rate', receivers: [bridgeParty(was)], detail: key, sentence }];
      });
    });
  }
}
