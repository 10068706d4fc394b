// The side channel of an MQTT bridge: the gateway's own messages to and from the remote broker, for admin/sites. They
// travel at QoS 0 and touch neither the queue, the store nor the local broker. So they need no place in the send
// window, pass while the queue is paused or the disk fails, and are lost while there is no connection.

import type { ChannelLink } from '../../../core/bridge/bridge.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { ChannelTopics, MqttBridgeOptions, MqttParts } from '../options.ts';
import { subscribePacket } from './connect.ts';
import type { RemoteConnection } from './connection.ts';
import { outcomeText, type RequestOutcome, type Requests } from './requests.ts';

const MARK_BYTES = 64;

export class SideChannel implements ChannelLink {
  isSubscribed = false;
  private readonly topics: ChannelTopics;
  private readonly options: MqttBridgeOptions;
  private readonly parts: MqttParts;
  private readonly requests: Requests;
  private connection: RemoteConnection | null = null;
  private mayMark = false;
  /** The site does without the `instance` topic rather than lose further connections over it. */
  private closesOnMarks = false;

  constructor(topics: ChannelTopics, options: MqttBridgeOptions, parts: MqttParts, requests: Requests) {
    this.topics = topics;
    this.options = options;
    this.parts = parts;
    this.requests = requests;
  }

  get isOpen(): boolean {
    return this.connection?.open === true && !this.requests.singly;
  }

  get maxPacketBytes(): number {
    return this.connection?.maximumPacketSize ?? Number.POSITIVE_INFINITY;
  }

  /** Called on connect, before the bridge tells the remote that it is up. */
  subscribe(): void {
    const { options, parts, topics } = this;
    this.isSubscribed = false;
    this.mayMark = false;
    this.subscribeTo(topics.request, (outcome) => {
      this.isSubscribed = isGranted(outcome);
      if (this.isSubscribed) return;
      const reason = outcomeText(outcome);
      parts.log('warn', 'MQB-REFUSED', { bridge: options.name, type: 'mqtt', topic: topics.request, reason });
    });
    if (topics.instance === undefined || this.closesOnMarks) return;
    this.subscribeTo(topics.instance, (outcome) => {
      this.mayMark = isGranted(outcome);
      this.closesOnMarks = outcome === 'closes';
    });
  }

  /** At QoS 1, so that `requests` finds out if the remote closes the connection on it. */
  sendMark(mark: string): void {
    const { instance: topic } = this.topics;
    if (topic === undefined || !this.mayMark) return;
    const { requests } = this;
    const payload = Buffer.from(mark);
    const message = { topic, payload, payloadStart: 0, payloadEnd: payload.length, properties: null, expiresAt: 0 };
    requests.submit({
      what: `the mark on ${JSON.stringify(topic)}`,
      publishes: true,
      send: (connection, packetId) => {
        const bytes = connection.publish({ ...message, qos: 1, retain: true }, packetId, false);
        if (bytes === 0 || connection.maximumQos === 0) requests.answered(packetId, 0);
      },
      wanted: () => !this.closesOnMarks,
      done: (outcome) => {
        this.closesOnMarks = outcome === 'closes';
      },
    });
    this.parts.turn.enter();
    requests.flush();
    this.parts.turn.leave();
  }

  /** Called once the remote has tolerated the bridge's state: some close the connection on a topic that they deny. */
  open(connection: RemoteConnection | null): void {
    this.connection = connection;
    this.parts.channelUser?.opened(this);
  }

  send(topic: string, payload: Uint8Array, retain: boolean): void {
    if (!this.isOpen) return;
    const { turn } = this.parts;
    const bytes = { payload, payloadStart: 0, payloadEnd: payload.length };
    turn.enter();
    this.connection?.publish({ topic, ...bytes, qos: 0, retain, properties: null, expiresAt: 0 }, 0, false);
    turn.leave();
  }

  /** Takes a message on one of the channel's topics, which local clients must not see whatever the rules say. */
  take({ topic, buffer, payloadStart, payloadEnd }: Publication): boolean {
    const { request, reply, instance } = this.topics;
    const { channelUser } = this.parts;
    if (topic === request) channelUser?.receive(buffer.subarray(payloadStart, payloadEnd));
    else if (topic === instance && payloadEnd - payloadStart <= MARK_BYTES)
      channelUser?.receiveMark?.(String.fromCharCode(...buffer.subarray(payloadStart, payloadEnd)));
    return topic === request || topic === reply || topic === instance;
  }

  private subscribeTo(topicFilter: string, done: (outcome: RequestOutcome) => void): void {
    const request = { topicFilter, qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    this.requests.submit({
      what: `the subscription to ${JSON.stringify(topicFilter)}`,
      publishes: false,
      send: (connection, packetId) =>
        connection.send(subscribePacket(this.options, connection.version, packetId, request, 0)),
      wanted: () => topicFilter === this.topics.request || !this.closesOnMarks,
      done,
    });
  }
}

function isGranted(outcome: RequestOutcome): boolean {
  return typeof outcome === 'number' && outcome < 0x80;
}
