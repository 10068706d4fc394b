// transparent = true: mirrors local clients' subscriptions at the remote broker. Reconciles the wanted and the current
// set at a limited rate, rather than tracking each change.
import type { Clock, Timer } from '../../base/clock.ts';
import type { Broker } from '../../broker/broker.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { isShared, matches } from '../../mqtt/topic.ts';

/** Minimum interval between reconciliations. */
const EVERY_MS = 500;

export interface FilterSink {
  subscribe(topicFilter: string, qos: Qos): void;
  unsubscribe(topicFilter: string): void;
}

export class Transparent {
  private readonly broker: Pick<Broker, 'onEvent' | 'subscriptions'>;
  private readonly clock: Clock;
  private readonly forget: () => void;
  private readonly known = new Map<string, Qos>();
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
    if (this.known.delete(topicFilter)) this.look(false);
  }

  /** Whether a mirrored subscription matches the topic. */
  wants(topic: string): boolean {
    for (const topicFilter of this.known.keys()) if (matches(topicFilter, topic)) return true;
    return false;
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
    for (const topicFilter of [...known.keys()]) {
      if (wanted.has(topicFilter)) continue;
      known.delete(topicFilter);
      sink.unsubscribe(topicFilter);
    }
    for (const [topicFilter, qos] of wanted) {
      if (!all && known.get(topicFilter) === qos) continue;
      known.set(topicFilter, qos);
      sink.subscribe(topicFilter, qos);
    }
  }
}
