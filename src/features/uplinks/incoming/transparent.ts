// transparent = true: mirrors local clients' subscriptions at the remote broker. Reconciles the wanted and the current
// set at a limited rate, rather than tracking each change.
import type { Clock, Timer } from '../../../core/base/clock.ts';
import type { Broker } from '../../../core/broker/broker.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { isShared } from '../../../core/mqtt/topic.ts';
import { intersect } from '../../../core/mqtt/topic-sets.ts';
import { FilterSet } from './filter-set.ts';

/** Minimum interval between reconciliations. */
const EVERY_MS = 500;
/** Clients choose the filters, and thousands with wildcards must not hold up the event loop. */
const MAX_COMPARISONS = 250_000;

export interface FilterSink {
  /** If set, alignQos() applies to the mirrored filters, and takes these into account too. */
  readonly alignWith?: () => Iterable<[string, Qos]>;
  subscribe(topicFilter: string, qos: Qos, retainHandling: 0 | 1): void;
  unsubscribe(topicFilter: string): void;
}

export class Transparent {
  private readonly broker: Pick<Broker, 'onEvent' | 'subscriptions'>;
  private readonly clock: Clock;
  private readonly forget: () => void;
  /** The QoS that local clients want of each filter, and the one that the remote was asked for. */
  private readonly known = new Map<string, { readonly own: Qos; readonly asked: Qos }>();
  /** The keys of `known`, for matching. */
  private readonly mirrored = new FilterSet();
  private sink: FilterSink | null = null;
  private timer: Timer | null = null;

  constructor(broker: Pick<Broker, 'onEvent' | 'subscriptions'>, clock: Clock) {
    this.broker = broker;
    this.clock = clock;
    this.forget = broker.onEvent((event) => {
      if (event.kind !== 'refused' && event.kind !== 'dropped') this.soon();
    });
  }

  /** Called on connect: subscribes to all filters. */
  attach(sink: FilterSink): void {
    this.sink = sink;
    this.look(true);
  }

  detach(): void {
    this.sink = null;
  }

  /** Subscribes to the filter again if local clients want it: the rule that stood in for them is gone. */
  renew(topicFilter: string): void {
    if (!this.known.delete(topicFilter)) return;
    this.mirrored.delete(topicFilter);
    this.look(false);
  }

  /** Whether a mirrored subscription matches the topic. */
  wants(topic: string): boolean {
    return this.mirrored.matches(topic);
  }

  close(): void {
    this.forget();
    this.timer?.cancel();
    this.timer = null;
    this.sink = null;
  }

  private soon(): void {
    if (this.timer !== null || this.sink === null) return;
    this.timer = this.clock.after(EVERY_MS, () => {
      this.timer = null;
      this.look(false);
    });
  }

  /** @param all whether filters that were subscribed to before are sent again */
  private look(all: boolean): void {
    const { sink, known } = this;
    if (sink === null) return;
    const wanted = new Map<string, Qos>();
    for (const { topicFilter: written, exclusiveFilter: topicFilter = written, qos } of this.broker.subscriptions()) {
      // Shared groups are dispatched locally, and these topics are specific to this gateway.
      if (isShared(topicFilter) || /^\$(SYS|CONTROL)/.test(topicFilter)) continue;
      const before = wanted.get(topicFilter);
      if (before === undefined || before < qos) wanted.set(topicFilter, qos);
    }
    const gone = [...known.keys()].filter((topicFilter) => !wanted.has(topicFilter));
    for (const topicFilter of gone) {
      known.delete(topicFilter);
      this.mirrored.delete(topicFilter);
    }
    for (const topicFilter of wanted.keys()) if (!known.has(topicFilter)) this.mirrored.add(topicFilter);
    // Only now, because the sink asks which topics are still wanted.
    for (const topicFilter of gone) sink.unsubscribe(topicFilter);
    const aligned = sink.alignWith === undefined ? wanted : alignQos([...wanted, ...sink.alignWith()]);
    for (const [topicFilter, own] of wanted) {
      const asked = aligned.get(topicFilter) ?? own;
      const before = all ? undefined : known.get(topicFilter);
      if (before?.own === own && before.asked === asked) continue;
      known.set(topicFilter, { own, asked });
      // Following the QoS of another filter must not fetch the retained messages again.
      sink.subscribe(topicFilter, asked, before?.own === own ? 1 : 0);
    }
  }
}

/**
 * Raises QoS 1 filters that overlap one of QoS 2, so that the first copy of a message is as good as the others
 * (copies.ts). QoS 0 is never raised: its messages would fill the remote's queue, and displace those that must arrive.
 */
function alignQos(filters: readonly (readonly [string, Qos])[]): Map<string, Qos> {
  const all = filters.map(([filter, qos]) => ({ filter, qos, levels: filter.split('/'), isWild: /[+#]/.test(filter) }));
  const raised = all.filter(({ qos }) => qos === 2);
  const lower = all.filter(({ qos }) => qos === 1);
  const lowerWild = lower.filter(({ isWild }) => isWild);
  let comparisons = 0;
  // The list grows during the loop, since a raised filter raises those that it overlaps in turn.
  for (const { levels, isWild } of raised) {
    for (const other of isWild ? lower : lowerWild) {
      if (++comparisons > MAX_COMPARISONS) break;
      if (other.qos === 2 || intersect(levels, other.levels) === null) continue;
      other.qos = 2;
      raised.push(other);
    }
  }
  return new Map(all.map(({ filter, qos }) => [filter, qos]));
}
