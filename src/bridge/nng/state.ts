// Sends the retained messages of rules with `retain = retained` to each new peer, and to no other. Used by out.ts while
// the bridge's queue is empty. A value is looked up when it is sent, so it never follows a newer one.
import type { Timer } from '../../base/clock.ts';
import type { PipeView, SpSocket } from '../../sp/sp.ts';
import type { ForwardRule } from './forward.ts';
import { type BridgeParts, PROBATION_MS } from './link.ts';
import { QueuedFrames } from './outgoing.ts';

/** What one peer has yet to get of one rule: topics[next] and those after it. */
interface Remainder {
  readonly rule: ForwardRule;
  readonly topics: readonly string[];
  next: number;
}

export class CurrentState {
  /** The bridge, as a receiver. */
  readonly party: string;
  private readonly parts: BridgeParts;
  private readonly frames = new QueuedFrames();
  private readonly peers = new Map<PipeView, Remainder[]>();
  private readonly subscribing = new Map<PipeView, Timer>();

  constructor(parts: BridgeParts, party: string) {
    this.parts = parts;
    this.party = party;
  }

  begin(pipe: PipeView, rules: readonly ForwardRule[]): void {
    const topicsOf = ({ options }: ForwardRule): string[] =>
      Array.from(this.parts.retained?.(options.localTopic, this.party) ?? [], ({ topic }) => topic);
    const remainders = rules.map((rule) => ({ rule, topics: topicsOf(rule), next: 0 }));
    this.peers.set(pipe, remainders);
  }

  /**
   * For a sub0 peer, which discards what arrives before it has subscribed. Many subscribe only after they have dialled,
   * and the protocol does not tell when. The wait also covers the values that they miss meanwhile.
   */
  beginSoon(pipe: PipeView, rules: readonly ForwardRule[], begun: () => void): void {
    const timer = this.parts.clock.after(PROBATION_MS, () => {
      this.subscribing.delete(pipe);
      this.begin(pipe, rules);
      begun();
    });
    this.subscribing.set(pipe, timer);
  }

  end(pipe: PipeView): void {
    this.subscribing.get(pipe)?.cancel();
    this.subscribing.delete(pipe);
    this.peers.delete(pipe);
  }

  /** Sends up to `most` messages to each peer that has room; returns the most that one of them got. */
  send(socket: SpSocket, most: number): number {
    if (this.peers.size === 0) return 0;
    let busiest = 0;
    for (const [pipe, remainders] of this.peers) {
      let sent = 0;
      while (sent < most && remainders.length > 0) {
        const [remainder] = remainders;
        if (remainder.next === remainder.topics.length) remainders.shift();
        else if (this.sendNext(socket, pipe, remainder)) sent++;
        else break;
      }
      if (remainders.length === 0) this.peers.delete(pipe);
      busiest = Math.max(busiest, sent);
    }
    return busiest;
  }

  private sendNext(socket: SpSocket, pipe: PipeView, remainder: Remainder): boolean {
    const { rule } = remainder;
    const topic = remainder.topics[remainder.next];
    for (const message of this.parts.retained?.(topic, this.party) ?? []) {
      if (message.topic !== topic || !rule.wants(message)) continue;
      const { head, bytes, start, end, shared } = this.frames.make(message, rule.outgoing);
      if (!socket.sendTo?.(pipe, head, bytes, start, end, shared)) return false;
      rule.delimiter?.see(topic);
      rule.counters.matched.value++;
      rule.counters.forwarded.value++;
      rule.counters.bytes.value += end - start;
    }
    remainder.next++;
    return true;
  }
}
