// The side channel of an MQTT bridge: the gateway's own messages to and from the remote broker, for admin/sites. They
// travel at QoS 0 and touch neither the queue, the store nor the local broker. So they need no place in the send
// window, pass while the queue is paused or the disk fails, and are lost while there is no connection.
import type { Publication } from '../../mqtt/message.ts';
import { subscribePacket } from './connect.ts';
import type { RemoteConnection } from './connection.ts';
import type { ChannelLink, ChannelTopics, MqttBridgeOptions, MqttParts } from './options.ts';
import { outcomeText, type Requests } from './requests.ts';

export class SideChannel implements ChannelLink {
  private readonly topics: ChannelTopics;
  private readonly options: MqttBridgeOptions;
  private readonly parts: MqttParts;
  private readonly requests: Requests;
  private connection: RemoteConnection | null = null;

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
    const { options, parts } = this;
    const topicFilter = this.topics.request;
    const request = { topicFilter, qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    this.requests.submit({
      what: `the subscription to ${JSON.stringify(topicFilter)}`,
      publishes: false,
      send: (connection, packetId) => connection.send(subscribePacket(options, packetId, request, 0)),
      wanted: () => true,
      done: (outcome) => {
        if (typeof outcome === 'number' && outcome < 0x80) return;
        const reason = outcomeText(outcome);
        parts.log('warn', 'MQB-REFUSED', { bridge: options.name, type: 'mqtt', topic: topicFilter, reason });
      },
    });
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
    if (topic === this.topics.request) this.parts.channelUser?.receive(buffer.subarray(payloadStart, payloadEnd));
    return topic === this.topics.request || topic === this.topics.reply;
  }
}
