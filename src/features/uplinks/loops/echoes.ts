// Recognizes the bridge's own messages when the remote sends them back. Before MQTT 5, no subscription option prevents
// that, only the bridge bit, which a remote may refuse or ignore.
import type { Publication } from '../../../core/mqtt/message.ts';
import { levels, parseShare } from '../../../core/mqtt/topic.ts';
import { intersect } from '../../../core/mqtt/topic-sets.ts';
import type { RemoteMessage } from '../line/connection.ts';
import type { Requests } from '../line/requests.ts';
import type { Terms } from '../line/terms.ts';
import type { MqttBridgeOptions, MqttForward } from '../options.ts';
import { mappedFilter } from '../topic.ts';
import { EchoTest } from './echo-test.ts';
import { EchoFilter } from './loops.ts';

export class Echoes {
  private readonly requests: Requests;
  private readonly mono: () => number;
  private readonly mark: string;
  private readonly filter = new EchoFilter();
  /** By the URL of the server. */
  private readonly tests = new Map<string, EchoTest>();
  /** That of the current server; null without the bridge bit. */
  private test: EchoTest | null = null;
  /** The remote was not asked to hold the bridge's messages back, although the options want that. */
  private isUnasked = false;

  constructor(requests: Requests, mono: () => number, mark: string) {
    this.requests = requests;
    this.mono = mono;
    this.mark = mark;
  }

  attach(options: MqttBridgeOptions, { echoes, isResumed }: Terms, url: string): void {
    const isTested = echoes === 'unknown';
    this.isUnasked = echoes === 'expected';
    this.test = isTested ? (this.tests.get(url) ?? new EchoTest(options, this.requests, this.mono, this.mark)) : null;
    if (this.test !== null) this.tests.set(url, this.test);
    this.filter.opened(isResumed, this.mono());
  }

  /** Call while connected, with each new set of rules. */
  review(options: MqttBridgeOptions): void {
    if (this.test !== null && mayEcho(options)) this.test.start();
  }

  /**
   * The remote has accepted the bridge bit, but treats the bridge as any client, and so strips RETAIN from live
   * messages. This is known only if the bridge reads its own remote topics, since no other makes the test.
   */
  get isBitIgnored(): boolean {
    return this.test?.hasEchoed === true;
  }

  /** Whether sent() needs the messages that the bridge subscribes to. */
  get isWatching(): boolean {
    return this.areExpected || this.test?.isRunning === true;
  }

  sent({ topic, payload, payloadStart, payloadEnd }: RemoteMessage): void {
    this.filter.sent(topic, payload, payloadStart, payloadEnd);
  }

  isTest(publication: Publication): boolean {
    return this.test?.take(publication) === true;
  }

  isEcho({ topic, buffer, payloadStart, payloadEnd }: Publication): boolean {
    return this.areExpected && this.filter.isEcho(topic, buffer, payloadStart, payloadEnd);
  }

  tick(nowMs: number): void {
    this.filter.tick(nowMs);
    this.test?.tick(nowMs);
  }

  detach(): void {
    this.test?.detach();
  }

  private get areExpected(): boolean {
    return this.isUnasked || this.test?.hasEchoed === true;
  }
}

/** Whether the bridge may subscribe to a topic on which it publishes. */
function mayEcho(options: MqttBridgeOptions): boolean {
  const { forwards, batch } = options;
  return batch ? reads(options, batch.topic) : forwards.some((rule) => readTreeOf(options, rule) !== null);
}

/** The filter of a rule's remote topics, if the bridge may subscribe to some of them; otherwise null. */
export function readTreeOf(options: MqttBridgeOptions, rule: MqttForward): string | null {
  const { localTopic: filter, remoteTopic: target, prefix, suffix } = rule;
  const tree = filter === '' ? null : mappedFilter({ filter, target, prefix, suffix });
  return tree !== null && reads(options, tree) ? tree : null;
}

function reads({ subscription, transparent }: MqttBridgeOptions, tree: string): boolean {
  const fetched = subscription.map(({ remoteTopic }) => levels(parseShare(remoteTopic)?.topicFilter ?? remoteTopic));
  return transparent || fetched.some((filter) => intersect(levels(tree), filter) !== null);
}
