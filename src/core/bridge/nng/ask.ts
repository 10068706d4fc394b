// Relays MQTT requests to a local process (type req). A message with a Response Topic becomes a request to an SP peer
// (req0); the reply goes to the Response Topic with the Correlation Data. Used by bridge.ts. On timeout the requester
// gets an error. Source: MQTT 5.0 section 4.10 (request / response), docs/features/requests.md.

import type { DropSource } from '../../base/drops.ts';
import { textBytes } from '../../base/flow/ledger.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import type { Cell } from '../../base/metrics.ts';
import type { LocalClient, LocalReceiver, LocalSubscription } from '../../broker/broker.ts';
import type { ArrivalTime } from '../../mqtt/arrival-time.ts';
import type { Publication } from '../../mqtt/message.ts';
import { failureLabel } from '../../mqtt/outcome.ts';
import type { Properties } from '../../mqtt/property.ts';
import { capturesOf, fillTemplate, parseTemplate, wildcardCount } from '../../mqtt/template.ts';
import { ownTime } from '../../mqtt/time-property.ts';
import { matches } from '../../mqtt/topic.ts';
import type { ReplyHandler, RequestEnd, SpSocket } from '../../sp/sp.ts';
import type { ReqBridgeOptions, RequestOptions, RuleView } from '../bridge.ts';
import { BRIDGE_METRICS, DROPS, type DropReason, RuleCounters } from '../counters.ts';
import { DelimiterCheck } from './delimiter.ts';
import type { BridgeParts } from './link.ts';
import { Outgoing } from './outgoing.ts';
import { joinFrame } from './rules.ts';
import { whySkipped } from './selection.ts';

/** Objects, closures and timers of a pending request. */
const REQUEST_BYTES = 1024;
const WARN_EVERY_MS = 1000;

/** What a requester may be told in place of a reply, and how each is counted. */
const FAILURES = {
  timeout: 'timeout',
  stopped: 'stopped',
  busy: 'queue-full',
  'too-large': 'too-large',
  lost: 'refused',
} as const;
type Failure = Exclude<RequestEnd, 'answered'> | 'busy';

interface Running {
  readonly rule: RequestOptions;
  readonly counters: RuleCounters;
  readonly outgoing: Outgoing;
  readonly subscription: LocalSubscription;
}

interface Request {
  readonly rule: RequestOptions;
  readonly counters: RuleCounters;
  /** Topic and properties of the reply. */
  readonly topic: string;
  readonly correlation: Properties | null;
  /** The time of the request, which its reply keeps. */
  readonly time: ArrivalTime | null;
  /** What it counts against send_buffer. */
  readonly bytes: number;
  /** How long it may wait for a peer. */
  readonly startWithinMs: number;
}

export class NngAsk {
  private options: ReqBridgeOptions;
  private readonly parts: BridgeParts;
  private client: LocalClient | null = null;
  private socket: SpSocket | null = null;
  private rules: Running[] = [];
  private readonly warn: Log;
  private readonly open: Cell;
  /** Memory of the requests that await a verdict or a reply. */
  private pendingBytes = 0;

  constructor(options: ReqBridgeOptions, parts: BridgeParts) {
    this.options = options;
    this.parts = parts;
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.open = parts.metrics.cell(BRIDGE_METRICS.openRequests, { bridge: options.name, type: options.type });
  }

  start(client: LocalClient): void {
    this.client = client;
    const { name, type, compat } = this.options;
    for (const [index, rule] of this.options.requests.entries()) {
      const counters = new RuleCounters(this.parts.metrics, name, type, String(index), DROPS.ask);
      const outgoing = new Outgoing(rule, compat, this.parts);
      const delimiter = DelimiterCheck.of(rule, this.options, this.parts.log);
      const receiver: LocalReceiver = {
        receive: (publication) => {
          delimiter?.see(publication.topic);
          this.ask(running, publication);
        },
      };
      const subscription: LocalSubscription = { topicFilter: rule.localTopic, qos: 2, receiver, retainHandling: 2 };
      const running: Running = { rule, counters, outgoing, subscription };
      this.rules.push(running);
      if (rule.enable) client.subscribe(subscription);
    }
  }

  attach(socket: SpSocket): void {
    this.socket = socket;
  }

  change(options: ReqBridgeOptions): void {
    const { client } = this;
    this.leave();
    this.options = options;
    if (client !== null) this.start(client);
  }

  /** Stops accepting requests; pending ones are still answered. */
  leave(): void {
    for (const { subscription } of this.rules) this.client?.unsubscribe(subscription);
    this.rules = [];
  }

  /** Answers further requests with "busy". */
  quiet(): void {
    this.socket = null;
  }

  get busy(): boolean {
    return this.pendingBytes > 0;
  }

  stop(): void {
    this.socket = null;
    this.client = null;
  }

  views(): RuleView[] {
    return this.rules.map(({ counters }, index) => counters.view(index));
  }

  describe(): string[] {
    return this.rules.map(({ rule }) => `${rule.localTopic} -> request, ${rule.timeoutMs} ms`);
  }

  private ask({ rule, counters, outgoing }: Running, publication: Publication): void {
    if (whySkipped(rule, `nng:${this.options.name}`, publication, true) !== null) return;
    counters.matched.value++;
    this.open.value++;
    const topic = publication.properties?.responseTopic || ruleTopic(rule, publication);
    if (topic === '') {
      this.drop(counters, 'no-response-topic', publication.topic, publication.origin);
      return;
    }
    const { clientId } = publication.origin;
    const correlationData = publication.properties?.correlationData;
    const correlation = correlationData === undefined ? null : { correlationData };
    publication.stamp(this.parts.times);
    const time = ownTime(publication);
    outgoing.make(publication);
    const body = joinFrame(outgoing.head, outgoing.bytes, outgoing.start, outgoing.end);
    const bytes = REQUEST_BYTES + body.length + textBytes(topic) + (correlationData?.length ?? 0);
    // A request must not start after its Message Expiry Interval.
    const leftMs = publication.expiresAt > 0 ? publication.expiresAt - this.parts.clock.steady() : rule.timeoutMs;
    const request: Request = { rule, counters, topic, correlation, time, bytes, startWithinMs: leftMs };
    const verdict = this.mayReplyOn(topic, rule, publication);
    if (verdict === true) this.send(request, body);
    else if (verdict === false) this.deny(request, clientId);
    else
      void this.sendIfAllowed(
        request,
        body,
        clientId,
        verdict.catch(() => false),
      );
  }

  /** The requester may choose the topic, but the reply is published with the rights of the bridge. */
  private mayReplyOn(topic: string, rule: RequestOptions, publication: Publication): boolean | Promise<boolean> {
    if (topic !== publication.properties?.responseTopic) return true;
    if (rule.responseFilter !== null) return matches(rule.responseFilter, topic);
    if (topic === ruleTopic(rule, publication)) return true;
    return this.parts.mayChooseResponseTopic?.(publication.origin, topic, rule.qos) ?? false;
  }

  private async sendIfAllowed(
    request: Request,
    body: Buffer,
    clientId: string,
    verdict: Promise<boolean>,
  ): Promise<void> {
    if (!this.fits(request)) {
      // Not even "busy" may be published without the verdict.
      this.drop(request.counters, 'queue-full', request.topic, `client:${clientId}`);
      return;
    }
    this.pendingBytes += request.bytes;
    const allowed = await verdict;
    this.pendingBytes -= request.bytes;
    if (allowed) this.send(request, body);
    else this.deny(request, clientId);
  }

  private fits({ bytes }: Request): boolean {
    return this.pendingBytes === 0 || this.pendingBytes + bytes <= this.options.sendBuffer;
  }

  private send(request: Request, body: Buffer): void {
    const handler: ReplyHandler = {
      reply: (bytes, start, end) => this.answer(request, bytes, start, end),
      ended: (how) => {
        this.pendingBytes -= request.bytes;
        if (how !== 'answered') this.fail(request, how);
      },
    };
    const sent =
      this.fits(request) && this.socket?.request(body, request.rule.timeoutMs, handler, request.startWithinMs);
    if (sent) this.pendingBytes += request.bytes;
    else this.fail(request, 'busy');
  }

  private deny({ counters, topic }: Request, clientId: string): void {
    this.drop(counters, 'denied', topic, `client:${clientId}`);
    this.warn('warn', 'NNG-RESPONSE-TOPIC', { bridge: this.options.name, clientId, topic });
  }

  private answer(request: Request, bytes: Uint8Array, start: number, end: number): void {
    const { rule, counters, topic, correlation, time } = request;
    const { client } = this;
    if (client === null) {
      this.drop(counters, 'stopped', topic, '');
      return;
    }
    this.open.value--;
    // The peer answers only once.
    const outcome = client.publish(topic, bytes, start, end, rule.qos, false, correlation, 0, false, time, true);
    if (outcome.kind !== 'accepted') {
      counters.drop(failureLabel(outcome));
      if (outcome.kind === 'later')
        this.parts.metrics.drops.report(outcome.reason, topic, `nng:${this.options.name}`, '');
      return;
    }
    counters.forwarded.value++;
    counters.bytes.value += end - start;
  }

  private drop(counters: RuleCounters, reason: DropReason, topic: string, source: DropSource): void {
    this.open.value--;
    counters.drop(reason);
    this.parts.metrics.drops.report(reason, topic, source, `nng:${this.options.name}`);
  }

  /** Sends an error response to the requester. */
  private fail({ rule, counters, topic, correlation }: Request, error: Failure): void {
    const { turn } = this.parts;
    this.drop(counters, FAILURES[error], topic, '');
    if (error === 'too-large' || error === 'lost')
      this.warn('warn', 'NNG-DROPPED', { bridge: this.options.name, type: 'req', reason: FAILURES[error], topic });
    const body = Buffer.from(JSON.stringify({ error }));
    const properties: Properties = {
      ...correlation,
      payloadFormatIndicator: 1,
      contentType: 'application/json',
      userProperties: [['status', 'error']],
    };
    turn.enter();
    this.client?.publish(topic, body, 0, body.length, rule.qos, false, properties);
    turn.leave();
  }
}

/** The rule's response_topic for this request; "" = none. */
function ruleTopic(rule: RequestOptions, publication: Publication): string {
  if (rule.responseTopic === '') return '';
  const captures = wildcardCount(rule.localTopic);
  const template = parseTemplate(rule.responseTopic, captures, ['topic']);
  return fillTemplate(template, publication.topic, '', capturesOf(rule.localTopic, publication.topic));
}
