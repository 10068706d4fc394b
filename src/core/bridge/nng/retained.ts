// Sends the retained messages of rules with `retain = retained` to each new peer, and to no other. Invariants:
//   1. A topic's retained value never follows a newer message of that topic.
//   2. Live frames wait in the peer's own backlog until it has all of them, so no other peer waits for it. They
//      then leave at the pace of the replay, since sub0 drops what its short queue cannot hold.
//   3. That wait ends early before the backlog is full, for a frame of a higher priority, and after HOLD_MS. A spool
//      is older than the replay, and never waits. Each topic's value then goes just ahead of its first frame.
//   4. A queued message notes which value its topic had. If the value is still that one, it goes before the message,
//      and otherwise after it. So the peer ends on the newer of the two, whatever was dropped in between.
import { createHash } from 'node:crypto';
import type { Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/collections/fifo.ts';
import { hasExpired, type Message } from '../../mqtt/message.ts';
import { matches } from '../../mqtt/topic.ts';
import type { Entry } from '../../queue/queue.ts';
import type { PipeView, SpSocket } from '../../sp/sp.ts';
import { fieldsOf } from '../stamps.ts';
import type { ForwardRule } from './forward.ts';
import { type BridgeParts, PROBATION_MS } from './link.ts';
import { QueuedFrames } from './outgoing.ts';

export const HOLD_MS = 10_000;
/** Values that are looked at for one peer before other work may run. */
const SLICE = 256;

/** What one peer has yet to get of one rule. */
interface Walk {
  readonly rule: ForwardRule;
  readonly messages: Iterator<Message | null>;
  /** The topics that it has got, or will get ahead of the rest. */
  readonly done: Set<string>;
}

class Newcomer {
  readonly pipe: PipeView;
  readonly walks: Walk[];
  readonly priority: number;
  /** Values that have been looked up. They go before any live frame. */
  readonly due = new Fifo<readonly [ForwardRule, Message]>();
  live: 'held' | 'paced' | 'free' = 'free';
  /** The live frames that it may still get before they are `free`, by size. */
  roomBytes = 0;
  /** Frames that have come while `paced`. They go on top of the pace, or it might never catch up. */
  newCount = 0;
  subscribing = false;
  overdue = false;
  readonly timers: Timer[] = [];

  constructor(pipe: PipeView, walks: Walk[]) {
    this.pipe = pipe;
    this.walks = walks;
    this.priority = Math.min(...walks.map(({ rule }) => rule.envelope.priority));
  }
}

function digestOf({ arrived, payload }: Message): string {
  return createHash('sha256').update(`${arrived?.sinceMs} `).update(payload).digest('base64url').slice(0, 8);
}

export class RetainedSender {
  /** The bridge, as a receiver. */
  readonly party: string;
  private readonly parts: BridgeParts;
  private readonly frames = new QueuedFrames();
  private readonly peers = new Map<PipeView, Newcomer>();
  private readonly versions = new WeakMap<Message, string>();
  private readonly wake: () => void;
  private awaitsSlice = false;

  /** @param wake leads to a call of send() */
  constructor(parts: BridgeParts, party: string, wake: () => void) {
    this.parts = parts;
    this.party = party;
    this.wake = wake;
  }

  get active(): boolean {
    return this.peers.size > 0;
  }

  /** Whether live frames wait for the replay of some peer. */
  get holds(): boolean {
    if (this.active) for (const { live } of this.peers.values()) if (live !== 'free') return true;
    return false;
  }

  /**
   * A sub0 peer discards what arrives before it has subscribed. Many subscribe only after they have dialled, and the
   * protocol does not tell when, so it gets a moment for that. A worker that hangs up in that moment takes nothing.
   * @param roomBytes how much may wait for the replay
   */
  begin(socket: SpSocket, pipe: PipeView, rules: readonly ForwardRule[], roomBytes: number): void {
    const walks = rules.map((rule) => {
      return { rule, messages: this.retained(rule.options.localTopic)[Symbol.iterator](), done: new Set<string>() };
    });
    const peer = new Newcomer(pipe, walks);
    const after = (ms: number, change: () => void): void => {
      const due = (): void => {
        change();
        this.wake();
      };
      peer.timers.push(this.parts.clock.after(ms, due));
    };
    this.peers.set(pipe, peer);
    peer.subscribing = !socket.protocol.startsWith('pair') && !pipe.url.startsWith('inproc:');
    if (peer.subscribing) after(PROBATION_MS, () => (peer.subscribing = false));
    if (roomBytes <= 0) return;
    peer.live = 'held';
    peer.roomBytes = roomBytes;
    socket.gateOf(pipe)?.hold();
    after(HOLD_MS, () => (peer.overdue = true));
  }

  /** Returns whether the peer still lacked some of the replay. */
  end(pipe: PipeView): boolean {
    for (const timer of this.peers.get(pipe)?.timers ?? []) timer.cancel();
    return this.peers.delete(pipe);
  }

  /** Lets all live frames go, and sends no more of the replay. */
  stop(socket: SpSocket): void {
    for (const peer of this.peers.values()) {
      this.free(socket, peer);
      this.end(peer.pipe);
    }
  }

  /** Call for each new message, before it is sent or queued. */
  arrives(socket: SpSocket, message: Pick<Message, 'topic' | 'retain'>, bytes: number, priority: number): void {
    for (const peer of this.peers.values()) {
      if (peer.live === 'free') continue;
      this.bringForward(peer, message.topic, message.retain);
      if (peer.live === 'paced') peer.newCount++;
      peer.overdue ||= priority > peer.priority;
      peer.roomBytes -= bytes;
      if (peer.roomBytes < 0) this.free(socket, peer);
    }
  }

  /** Tells the retained values of a topic apart, also across restarts. */
  versionOf(topic: string): string {
    const [value] = this.parts.allRetained?.(topic) ?? [];
    if (value === undefined) return '';
    const version = this.versions.get(value) ?? digestOf(value);
    this.versions.set(value, version);
    return version;
  }

  /** Whether an entry is newer than the value of its topic. One that has noted no value is taken to be. */
  isNewer({ message, label }: Entry): boolean {
    const [, , version, serial] = fieldsOf(label);
    return (
      !message.retain && (version === undefined || serial !== undefined || version === this.versionOf(message.topic))
    );
  }

  /** Call before a frame goes to the socket. Unless it `isNewer` than its topic's value, the walk sends that later. */
  leaves(socket: SpSocket, topic: string, isNewer: boolean, priority: number): void {
    for (const peer of this.peers.values()) {
      if (peer.live !== 'free') continue;
      if (isNewer) this.bringForward(peer, topic, false);
      while (this.sendDue(socket, peer, priority));
    }
  }

  /**
   * Sends up to `most` frames to each peer that has room; returns the most that one of them got.
   * @param idle nothing waits in the bridge's queue
   */
  send(socket: SpSocket, most: number, idle: boolean): number {
    let busiest = 0;
    for (const peer of this.peers.values())
      if (!peer.subscribing) busiest = Math.max(busiest, this.serve(socket, peer, Math.floor(most), idle));
    return busiest;
  }

  // ---- inside

  private retained(filter: string): Iterable<Message | null> {
    return this.parts.retained?.(filter, this.party) ?? [];
  }

  private serve(socket: SpSocket, peer: Newcomer, most: number, idle: boolean): number {
    const { due, walks, pipe } = peer;
    const gate = socket.gateOf(pipe);
    let sent = 0;
    for (let steps = 0; steps < SLICE; steps++) {
      if (peer.live === 'free' && due.length + walks.length === 0) this.end(pipe);
      if (sent >= most || !this.peers.has(pipe)) return sent;
      if (due.length > 0) {
        if (!this.sendDue(socket, peer, null)) return sent;
        sent++;
      } else if (peer.live === 'paced') {
        const passed = gate?.pass() ?? 'empty';
        if (passed === 'full') return sent;
        if (passed === 'empty') this.free(socket, peer);
        else if (peer.newCount > 0) peer.newCount--;
        else sent++;
      } else if (peer.live === 'held' && (peer.overdue || walks.length === 0)) peer.live = 'paced';
      else if (peer.live === 'free' && !idle) return sent;
      else this.step(peer);
    }
    if (this.awaitsSlice) return sent;
    this.awaitsSlice = true;
    this.parts.turn.pace.later(() => {
      this.awaitsSlice = false;
      if (this.active) this.wake();
    });
    return sent;
  }

  private step({ walks, due }: Newcomer): void {
    const { rule, messages, done } = walks[0];
    const next = messages.next();
    if (next.done === true) walks.shift();
    else if (next.value !== null && !done.has(next.value.topic) && rule.wants(next.value)) {
      done.add(next.value.topic);
      due.push([rule, next.value]);
    }
  }

  /** @param replaced the live message is the topic's new value */
  private bringForward({ walks, due }: Newcomer, topic: string, replaced: boolean): void {
    for (const { rule, done } of walks) {
      if (done.has(topic) || !matches(rule.options.localTopic, topic)) continue;
      for (const message of this.retained(topic)) {
        if (message === null) continue;
        done.add(topic);
        if (!replaced && rule.wants(message)) due.push([rule, message]);
      }
    }
  }

  private free(socket: SpSocket, peer: Newcomer): void {
    if (peer.live === 'free') return;
    while (this.sendDue(socket, peer, peer.priority));
    peer.live = 'free';
    socket.gateOf(peer.pipe)?.open();
  }

  /**
   * Returns false if there is no such value, or the peer has no room for it.
   * @param urgency if set, it needs no room, and goes before the next live frame of this priority
   */
  private sendDue(socket: SpSocket, { pipe, due }: Newcomer, urgency: number | null): boolean {
    const [rule, message] = due.peek() ?? [];
    const gate = socket.gateOf(pipe);
    if (rule === undefined || message === undefined || gate === undefined) return false;
    if (!hasExpired(message, this.parts.clock)) {
      const { head, bytes, start, end, shared } = this.frames.make(message, rule.outgoing);
      if (urgency === null && !gate.takes(head.length + end - start)) return false;
      gate.send(head, bytes, start, end, shared, { ...rule.labelFor(message), priority: urgency ?? 0, conflate: null });
      rule.delimiter?.see(message.topic);
      rule.counters.matched.value++;
      rule.counters.forwarded.value++;
      rule.counters.bytes.value += end - start;
    }
    due.shift();
    return true;
  }
}
