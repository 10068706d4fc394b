// Local to remote: subscribes locally by the `forwards` rules and hands their messages to the outbox, unless they loop.
// Made by bridge.ts, one per worker; fetch.ts is the other direction. Source: docs/mqtt-bridges.md.
import type { Log } from '../../base/log.ts';
import type { Cell } from '../../base/metrics.ts';
import type { LocalClient } from '../../broker/broker.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Properties } from '../../mqtt/property.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import { BRIDGE_METRICS, RuleCounters } from '../counters.ts';
import type { Condition } from './condition.ts';
import type { Loops } from './fetch.ts';
import { type GuardUser, LOOP_PAUSE_MS, LoopGuard } from './guard.ts';
import type { MqttBridgeOptions, MqttParts } from './options.ts';
import type { MqttOutbox } from './outbox.ts';
import type { Remote } from './remote.ts';
import { type Forwarder, RemoteForwardRule } from './rules.ts';
import type { HeldForward } from './trial.ts';
import { BridgeTrail } from './via.ts';

interface ForwardingBridge {
  readonly remote: Pick<Remote, 'open' | 'room'> | null;
  readonly condition: Condition;
}

export class RemoteForwarding implements Forwarder, Loops, GuardUser {
  rules: readonly RemoteForwardRule[] = [];
  private options: MqttBridgeOptions;
  private readonly parts: MqttParts;
  private readonly warn: Log;
  private readonly outbox: MqttOutbox;
  private readonly bridge: ForwardingBridge;
  private readonly labels: { readonly bridge: string; readonly type: 'mqtt' };
  private readonly via = new BridgeTrail();
  private readonly guard: LoopGuard;
  private readonly loops: Cell;

  constructor(options: MqttBridgeOptions, parts: MqttParts, warn: Log, outbox: MqttOutbox, bridge: ForwardingBridge) {
    this.options = options;
    this.parts = parts;
    this.warn = warn;
    this.outbox = outbox;
    this.bridge = bridge;
    this.labels = { bridge: options.name, type: 'mqtt' };
    this.loops = parts.metrics.cell(BRIDGE_METRICS.loops, this.labels);
    // In 5.0, messages carry marks and cannot loop.
    this.guard = new LoopGuard(parts.clock, this, () => this.options.loopGuard && this.options.protoVer !== 5);
  }

  /** Subscribes by the rules of `options` and applies its limits to the outbox. */
  take(options: MqttBridgeOptions, client: LocalClient | null): void {
    const { outbox, parts } = this;
    this.options = options;
    const { name } = options;
    this.rules = options.forwards.map((rule, i) => new RemoteForwardRule(i, rule, name, this, parts.metrics));
    outbox.dropTopics = options.dropTopics ?? [];
    outbox.queue.maxLength = options.maxSendQueueLen;
    outbox.maxInflight = options.maxInflight;
    outbox.queue.tally.rules = this.rules.map((rule) => rule.counters);
    // Created lazily, for queued messages whose rule was removed.
    outbox.queue.tally.orphans = () => new RuleCounters(parts.metrics, name, 'mqtt', 'removed', []);
    for (const { subscription } of this.rules) if (subscription.topicFilter !== '') client?.subscribe(subscription);
  }

  leave(client: LocalClient | null): void {
    for (const { subscription } of this.rules) client?.unsubscribe(subscription);
    this.guard.end();
  }

  /** Whether a rule is paused because of a loop. */
  get pausing(): boolean {
    return this.guard.pausing;
  }

  get stores(): boolean {
    return this.parts.journal.durable;
  }

  crossed(properties: Properties | null): boolean {
    return properties !== null && this.options.loopGuard && this.via.crossed(properties);
  }

  /** Adds this bridge's mark if the protocol version supports it. */
  marked(properties: Properties | null): Properties | null {
    const { loopGuard, protoVer } = this.options;
    return loopGuard && protoVer === 5 ? this.via.marked(properties) : properties;
  }

  forward(publication: Publication, topic: string, qos: Qos, retain: boolean, rule: number): void {
    const { outbox } = this;
    const properties = this.marked(publication.properties);
    if (this.guard.pauses(rule)) {
      this.rules[rule].counters.drop('loop');
      return;
    }
    if (this.guard.holds(publication, topic, qos, retain, rule)) return;
    if (qos === 0) {
      const { remote } = this.bridge;
      if (outbox.pass(publication, topic, retain, properties, rule)) return;
      const open = remote?.open === true;
      if (open ? !remote.room : !this.options.retryQos0) {
        this.rules[rule].counters.drop(open ? 'slow' : 'away');
        return;
      }
    }
    const outcome = outbox.queue.take(publication.message(), topic, qos, retain, rule, properties, publication);
    if (outcome === 'taken') {
      // The publisher's acknowledgement waits for the commit, unless the remote is quicker.
      if (qos > 0 && this.parts.journal.durable) publication.stored = true;
      return;
    }
    this.warn('warn', 'MQB-DROPPED', { ...this.labels, reason: outcome, queued: outbox.length, bytes: outbox.bytes });
    if (outcome !== 'store-full' || publication.qos === 0) return;
    const hold = publication.hold();
    hold.add();
    hold.done(QUOTA_EXCEEDED);
  }

  // ---- loops

  suspected(topic: string): void {
    this.loops.value++;
    this.warn('warn', 'MQB-LOOP', { ...this.labels, topic });
  }

  letGo({ message, topic, qos, retain, rule, hold }: HeldForward): void {
    const { turn, journal } = this.parts;
    turn.enter();
    let refused = false;
    if (qos === 0 && this.bridge.remote?.open !== true && !this.options.retryQos0)
      this.rules[rule]?.counters.drop('away');
    else refused = this.outbox.queue.take(message, topic, qos, retain, rule) === 'store-full';
    turn.leave();
    if (hold === null) return;
    // As for any message: the publisher's acknowledgement waits for the commit.
    if (qos > 0 && !refused && journal.durable) journal.barrier(hold);
    hold.done(refused ? QUOTA_EXCEEDED : 0);
  }

  paused(rule: number, topic: string, left: readonly HeldForward[]): void {
    this.bridge.condition.lastError = `loop: what forwards[${rule}] sends comes back; the rule is paused`;
    this.parts.log('error', 'MQB-LOOP-PAUSED', { ...this.labels, rule, topic, again_ms: LOOP_PAUSE_MS });
    for (const { hold } of left) {
      this.rules[rule].counters.drop('loop');
      hold?.done();
    }
  }

  resumed(): void {
    if (this.bridge.condition.state === 'connected') this.bridge.condition.lastError = null;
  }
}
