// The receiving half of an NNG bridge: parses frames and publishes them to MQTT. Applies the `subscription` rules. A
// frame yields at most one publish; drops are counted by reason. While the broker cannot take a message yet, it waits,
// those behind it too, and the socket is not read.
import type { Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/collections/fifo.ts';
import { TokenBucket } from '../../base/flow/token-bucket.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { Cell } from '../../base/metrics.ts';
import type { LocalClient } from '../../broker/broker.ts';
import type { ArrivalTime } from '../../mqtt/arrival-time.ts';
import type { Hold, Taker } from '../../mqtt/message.ts';
import { shownNames } from '../../mqtt/message-json.ts';
import { type Deferred, failureLabel, type Rejected } from '../../mqtt/outcome.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { PipeView, SpSocket } from '../../sp/sp.ts';
import type { ReceivingBridgeOptions, RuleView, SubscriptionOptions } from '../bridge.ts';
import { BRIDGE_METRICS, DROPS, type DropReason, RuleCounters } from '../counters.ts';
import { Incoming, needsWork } from './incoming.ts';
import type { BridgeParts } from './link.ts';
import { Extractor } from './rules.ts';
import { SocketThrottle } from './throttle.ts';

const SHOWN_BYTES = 32;
const WARN_EVERY_MS = 1000;
/** Delay before a message is offered again to a full store. */
const RETRY_MS = 250;
const EVERYTHING = new Uint8Array(0);

interface SubRule {
  readonly counters: RuleCounters;
  /** Whether its frames go through incoming.ts. */
  readonly works: boolean;
  readonly rate: TokenBucket | null;
}

type Flags = Pick<SubscriptionOptions, 'qos' | 'retain'> & { readonly time?: ArrivalTime | null };
const PLAIN: Flags = { qos: 0, retain: false };

/** A message that waits for the broker. */
interface Unpublished {
  readonly counters: RuleCounters;
  readonly topic: string;
  readonly payload: Buffer;
  readonly flags: Flags;
  readonly properties: Properties | null;
}

export class NngIn {
  options: ReceivingBridgeOptions;
  readonly unmatched: Cell;
  lastUnmatched: string | null = null;
  private readonly parts: BridgeParts;
  private readonly warn: Log;
  private client: LocalClient | null = null;
  private extractor: Extractor;
  private readonly incoming = new Incoming();
  private rules: SubRule[] = [];
  /** What the rules need a frame to begin with, for the log. */
  private expected = '';
  /** 0.25.5: counts frames sent to the fallback topic `nng`. */
  private readonly fallback: RuleCounters | null;
  private readonly takers: readonly Taker[];
  private readonly throttle = new SocketThrottle();
  private readonly unpublished = new Fifo<Unpublished>();
  private retry: Timer | null = null;
  /** Its name in drop reports. */
  private readonly party: string;

  constructor(options: ReceivingBridgeOptions, parts: BridgeParts) {
    const { name: bridge, type, compat } = options;
    this.options = options;
    this.parts = parts;
    this.party = `nng:${bridge}`;
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.unmatched = parts.metrics.cell(BRIDGE_METRICS.unmatched, { bridge, type });
    this.fallback = compat === '0.25.5' ? new RuleCounters(parts.metrics, bridge, type, 'fallback', DROPS.in) : null;
    this.takers = parts.taps?.of(bridge) ?? [];
    this.extractor = new Extractor([], compat, type === 'sub');
  }

  start(client: LocalClient): void {
    this.client = client;
    this.takeRules();
  }

  /** The socket is open. */
  attach(socket: SpSocket): void {
    this.throttle.attach(this.client, socket);
    // Subscribe to everything, so that unmatched frames are counted.
    if (socket.protocol === 'sub0') socket.subscribe(EVERYTHING);
    socket.onMessage((bytes, start, end, pipe) => this.received(bytes, start, end, pipe));
  }

  /** Stops reading, or reads again. */
  quiet(on = true): void {
    this.throttle.quiet(on);
  }

  /** The socket is about to close, and what is not read by then is lost unseen. So nothing pauses it any more. */
  readToEnd(): void {
    this.throttle.release();
  }

  change(options: ReceivingBridgeOptions): void {
    this.options = options;
    this.takeRules();
  }

  /** The socket has been stopped. */
  stop(): void {
    this.throttle.stop();
    this.retry?.cancel();
    const { name: bridge, type } = this.options;
    const messages = this.unpublished.length;
    // The counters end with the process.
    if (messages > 0) this.parts.log('warn', 'NNG-DROPPED', { bridge, type, reason: 'stopped', messages });
    for (const { counters, topic } of this.unpublished) this.drop(counters, 'stopped', topic);
    this.unpublished.clear();
    this.client = null;
  }

  views(): RuleView[] {
    return this.rules.map((rule, index) => rule.counters.view(index));
  }

  /** The rules in force, for the log. */
  describe(): string[] {
    return this.options.subscription.filter((rule) => rule.enable).map(describe);
  }

  private takeRules(): void {
    const { options, parts } = this;
    const { type } = options;
    this.expected = options.subscription.flatMap((rule) => (rule.enable ? expectation(rule) : [])).join(', or ');
    this.extractor = new Extractor(options.subscription, options.compat, type === 'sub');
    this.extractor.onNewHead = (bytes, start, headEnd, end) => this.client?.noteFrame?.(bytes, start, headEnd, end);
    this.rules = options.subscription.map((rule, index) => ({
      counters: this.countersOf(type === 'pair' ? `subscription.${index}` : String(index)),
      works: needsWork(rule),
      rate: (rule.rateLimit ?? 0) > 0 ? new TokenBucket(rule.rateLimit ?? 0, parts.clock.mono()) : null,
    }));
  }

  private countersOf(rule: string): RuleCounters {
    const { name, type } = this.options;
    return new RuleCounters(this.parts.metrics, name, type, rule, DROPS.in);
  }

  /** One frame; called within the turn of its chunk. */
  private received(bytes: Uint8Array, start: number, end: number, pipe: PipeView): void {
    this.throttle.count(end - start);
    this.parts.taps?.noteInput(this.party, this.parts.turn.number);
    const { extractor } = this;
    const outcome = extractor.extract(bytes, start, end);
    if (outcome === 'match') {
      const { index, rule } = extractor;
      if (rule !== null) this.publish(this.rules[index], rule, bytes, extractor.payloadStart, end);
    } else if (outcome === 'unmatched') this.lost(bytes, start, end, pipe);
    else if (outcome === 'fallback') this.publishFallback(bytes, start, end);
    else {
      const { counters } = this.rules[extractor.index];
      counters.matched.value++;
      this.drop(counters, outcome, '');
    }
  }

  private publish(rule: SubRule, options: SubscriptionOptions, bytes: Uint8Array, start: number, end: number): void {
    const { counters } = rule;
    counters.matched.value++;
    if (rule.rate !== null && !rule.rate.tryTake(this.parts.clock.mono())) {
      this.drop(counters, 'rate', this.extractor.topic);
      return;
    }
    if (!rule.works) {
      this.hand(counters, this.extractor.topic, bytes, start, end, options, null);
      return;
    }
    const { incoming } = this;
    const fault = incoming.take(this.extractor, options, bytes, end);
    const { name: bridge, type } = this.options;
    const { topic, properties, described, problem } = incoming;
    if (described !== null && described.ignored.length > 0)
      this.warn('warn', 'NNG-IGNORED', { bridge, type, topic, members: shownNames(described.ignored) });
    if (fault !== null) {
      this.drop(counters, fault, this.extractor.topic);
      if (fault === 'payload-form') this.warn('warn', 'NNG-DROPPED', { bridge, type, reason: fault, topic, problem });
      return;
    }
    const flags: Flags =
      described === null
        ? options
        : { qos: described.qos ?? options.qos, retain: described.retain ?? options.retain, time: described.time };
    this.hand(counters, topic, incoming.bytes, incoming.start, incoming.end, flags, properties);
  }

  private publishFallback(bytes: Uint8Array, start: number, end: number): void {
    if (this.fallback === null) return;
    this.fallback.matched.value++;
    this.hand(this.fallback, this.extractor.topic, bytes, start, end, PLAIN, null);
  }

  private hand(
    counters: RuleCounters,
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    flags: Flags,
    properties: Properties | null,
  ): void {
    const { client } = this;
    if (client === null) return;
    if (this.unpublished.length > 0) {
      this.unpublished.push(unpublished(counters, topic, bytes.subarray(start, end), flags, properties));
      return;
    }
    const { qos, retain, time } = flags;
    const outcome = client.publish(
      topic,
      bytes,
      start,
      end,
      qos,
      retain,
      properties,
      this.throttle.delayMs,
      false,
      time,
      !this.peersWait,
    );
    if (outcome.kind === 'accepted') this.published(outcome, counters, topic, bytes, start, end, flags);
    else this.failed(outcome, unpublished(counters, topic, bytes.subarray(start, end), flags, properties));
  }

  private published(
    { hold }: { readonly hold: Hold | null },
    counters: RuleCounters,
    topic: string,
    bytes: Uint8Array,
    start: number,
    end: number,
    { qos, retain }: Flags,
  ): void {
    counters.forwarded.value++;
    counters.bytes.value += end - start;
    if (qos > 0 && hold?.open === true) this.throttle.track(hold, end - start);
    for (let i = 0; i < this.takers.length; i++) this.takers[i](topic, bytes, start, end, qos, retain);
  }

  private failed(outcome: Rejected | Deferred, message: Unpublished): void {
    if (!this.waitsFor(outcome, message)) this.giveUp(outcome, message);
    else {
      this.unpublished.push(message);
      if (this.unpublished.length === 1) this.wait(outcome);
    }
  }

  /** A publisher (pub0) does not wait for its subscribers, so holding it up would only hide the loss. */
  private get peersWait(): boolean {
    return this.options.type !== 'sub';
  }

  private waitsFor(outcome: Rejected | Deferred, { flags }: Unpublished): outcome is Deferred {
    return outcome.kind === 'later' && (outcome.ready !== null || (flags.qos > 0 && this.peersWait));
  }

  private giveUp(outcome: Rejected | Deferred, { counters, topic }: Unpublished): void {
    counters.drop(failureLabel(outcome));
    if (outcome.kind === 'rejected') return;
    const { name: bridge, type } = this.options;
    this.parts.metrics.drops.report(outcome.reason, topic, this.party, '');
    this.warn('warn', 'NNG-DROPPED', { bridge, type, reason: outcome.reason, topic });
  }

  private wait({ ready }: Deferred): void {
    this.throttle.block(true);
    const again = (): void => this.publishWaiting();
    if (ready === null) this.retry = this.parts.clock.after(RETRY_MS, again);
    else void ready.then(again, again);
  }

  private publishWaiting(): void {
    const { client, unpublished: waiting } = this;
    if (client === null) return;
    this.parts.turn.enter();
    for (let message = waiting.peek(); message !== undefined; message = waiting.peek()) {
      const { counters, topic, payload, flags, properties } = message;
      const { qos, retain, time } = flags;
      const outcome = client.publish(
        topic,
        payload,
        0,
        payload.length,
        qos,
        retain,
        properties,
        0,
        false,
        time,
        !this.peersWait,
      );
      if (outcome.kind === 'accepted') this.published(outcome, counters, topic, payload, 0, payload.length, flags);
      else if (this.waitsFor(outcome, message)) {
        this.wait(outcome);
        break;
      } else this.giveUp(outcome, message);
      waiting.shift();
    }
    if (waiting.length === 0) this.throttle.block(false);
    this.parts.turn.leave();
  }

  private drop(counters: RuleCounters, reason: DropReason, topic: string): void {
    counters.drop(reason);
    this.parts.metrics.drops.report(reason, topic, this.party, '');
  }

  private lost(bytes: Uint8Array, start: number, end: number, pipe: PipeView): void {
    this.unmatched.value++;
    const begins = escapeBytes(bytes, start, Math.min(end, start + SHOWN_BYTES));
    this.lastUnmatched = begins;
    this.parts.metrics.drops.report('unmatched', begins, this.party, '');
    this.warn('warn', 'NNG-UNMATCHED', {
      bridge: this.options.name,
      type: this.options.type,
      peer: pipe.remote,
      bytes: end - start,
      begins,
      expected: this.expected,
    });
  }
}

function unpublished(
  counters: RuleCounters,
  topic: string,
  payload: Uint8Array,
  flags: Flags,
  properties: Properties | null,
): Unpublished {
  return { counters, topic, payload: Buffer.from(payload), flags, properties };
}

/** Escapes everything but printable ASCII as \xNN. */
export function escapeBytes(bytes: Uint8Array, start: number, end: number): string {
  let text = '';
  for (let i = start; i < end; i++) {
    const byte = bytes[i];
    if (byte === 0x5c) text += '\\\\';
    else if (byte >= 0x20 && byte < 0x7f) text += String.fromCharCode(byte);
    else text += `\\x${byte.toString(16).padStart(2, '0')}`;
  }
  return text;
}

function expectation({ frame, tag, remoteTopic, nngDelimiter }: SubscriptionOptions): string {
  if (frame === 'tag') return `the tag ${JSON.stringify(tag)}`;
  return `the prefix ${JSON.stringify(remoteTopic)} and the delimiter ${JSON.stringify(nngDelimiter)}`;
}

function describe(rule: SubscriptionOptions): string {
  const to = rule.localTopic === '' ? '(topic)' : rule.localTopic;
  const match = rule.match === 'prefix' ? '' : `, match ${rule.match}`;
  const from = {
    topic: `${rule.remoteTopic} ${JSON.stringify(rule.nngDelimiter)}`,
    payload: '(payload)',
    tag: `tag ${JSON.stringify(rule.tag)}${rule.keepTag === true ? ' (kept)' : ''}`,
  }[rule.frame ?? 'topic'];
  const trace = (rule.trace ?? 'keep') === 'keep' ? '' : `, trace ${rule.trace}`;
  return `${from} -> ${to} qos ${rule.qos}${rule.retain ? ', retain' : ''}${match}${trace}`;
}
