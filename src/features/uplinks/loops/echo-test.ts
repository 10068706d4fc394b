// Finds out whether a remote that has accepted the bridge bit also honours it. mosquitto does. NanoMQ only masks the
// bit, and sends the bridge's own messages back. Equal content proves no echo, because another client may publish the
// same. So the bridge subscribes to a topic of its own and publishes a random mark there, which only an echo can bring
// back. The topic begins with "$", so no subscriber of "#" gets it [MQTT-4.7.2-1].
import type { Publication } from '../../../core/mqtt/message.ts';
import { UNSUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import { identifierOf } from '../incoming/copies.ts';
import { subscribePacket } from '../line/connect.ts';
import { newRemoteMessage, type RemoteConnection } from '../line/connection.ts';
import type { Requests } from '../line/requests.ts';
import type { MqttBridgeOptions } from '../options.ts';

const PREFIX = '$tidegate/echo/';
/** How long the echo may take after the acknowledgement. */
const ECHO_WAIT_MS = 5000;
/** The line may break during one test, but a remote may also close the connection on a topic that it denies. */
const MAX_ATTEMPTS = 2;

/** One for each server. */
export class EchoTest {
  hasEchoed = false;
  isRunning = false;
  private readonly options: MqttBridgeOptions;
  private readonly requests: Requests;
  private readonly mono: () => number;
  /** The same in every process, so that a test which is cut short leaves at most one subscription in the session. */
  private readonly topic: string;
  private readonly mark: Buffer;
  private attemptsLeft = MAX_ATTEMPTS;
  private endMs = Number.POSITIVE_INFINITY;

  constructor(options: MqttBridgeOptions, requests: Requests, mono: () => number, mark: string) {
    this.options = options;
    this.requests = requests;
    this.mono = mono;
    this.topic = PREFIX + identifierOf(options.clientId ?? mark);
    this.mark = Buffer.from(mark);
  }

  /** Does nothing if the test has been made. */
  start(): void {
    if (this.isRunning || this.attemptsLeft === 0) return;
    this.isRunning = true;
    this.attemptsLeft--;
    const request = {
      topicFilter: this.topic,
      qos: 0,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
    } as const;
    this.step(
      (connection, packetId) =>
        connection.send(subscribePacket(this.options, connection.version, packetId, request, 0)),
      () => this.publish(),
    );
  }

  /** Takes a message on the test's topic, which local clients must not see. */
  take(publication: Publication): boolean {
    if (publication.topic !== this.topic) return false;
    if (this.mark.equals(publication.payload())) this.hasEchoed = true;
    return true;
  }

  tick(nowMs: number): void {
    if (nowMs < this.endMs) return;
    this.end();
    this.requests.submit({
      what: `the end of the subscription to ${JSON.stringify(this.topic)}`,
      publishes: false,
      send: (connection, packetId) =>
        connection.send({ type: UNSUBSCRIBE, packetId, topicFilters: [this.topic], properties: null }),
      wanted: () => true,
      done: () => {},
    });
  }

  detach(): void {
    this.isRunning = false;
    this.endMs = Number.POSITIVE_INFINITY;
    if (this.hasEchoed) this.end();
  }

  private publish(): void {
    const { topic, mark: payload } = this;
    const send = (connection: RemoteConnection, packetId: number): void => {
      const bytes = connection.publish(
        { ...newRemoteMessage(), topic, payload, payloadEnd: payload.length, qos: 1 },
        packetId,
        false,
      );
      if (bytes === 0 || connection.maximumQos === 0) this.requests.answered(packetId, 0);
    };
    this.step(send, () => {
      this.endMs = this.mono() + ECHO_WAIT_MS;
    });
  }

  /** On a new connection, messages wait for each step as for a subscription, so the mark comes back before they do. */
  private step(send: (connection: RemoteConnection, packetId: number) => void, then: () => void): void {
    this.requests.submit({
      what: `the test for echoes on ${JSON.stringify(this.topic)}`,
      publishes: false,
      send,
      wanted: () => this.isRunning,
      done: (outcome) => (typeof outcome === 'number' && outcome < 0x80 ? then() : this.end()),
    });
  }

  private end(): void {
    this.isRunning = false;
    this.attemptsLeft = 0;
    this.endMs = Number.POSITIVE_INFINITY;
  }
}
