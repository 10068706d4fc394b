// A value of the gateway and one of the remote can cross on the line, so that each side ends up with the other's. A
// remote that echoes shows their order: what it sends ahead of an echo is older than the value that is echoed.
// That does not hold at NanoMQ, where an answer to the value can overtake its echo. So it is used only at remotes that
// refuse the bridge bit, such as NATS, RabbitMQ and ActiveMQ.
import { crc32 } from 'node:zlib';
import { remember } from '../../../core/base/collections/bounded.ts';
import type { Message, Publication } from '../../../core/mqtt/message.ts';
import type { RemoteMessage } from '../line/connection.ts';

const MAX_TOPICS = 100_000;

/** What a local topic had when a message of the remote came ahead of the echo; null if the gateway had cleared it. */
export interface CrossedValue {
  readonly localTopic: string;
  readonly value: Message | null;
}

export class Crossings {
  /** By remote topic: the latest value that was sent and has not come back. */
  private readonly awaited = new Map<string, { readonly digest: number; crossed: CrossedValue | null }>();

  sent({ topic, payload, payloadStart, payloadEnd }: RemoteMessage): void {
    const digest = crc32(payload.subarray(payloadStart, payloadEnd));
    remember(this.awaited, topic, { digest, crossed: null }, MAX_TOPICS);
  }

  /** A message of the remote is about to be published on a local topic that has this value. */
  arriving(remoteTopic: string, localTopic: string, value: Message | null): void {
    const awaited = this.awaited.get(remoteTopic);
    if (awaited !== undefined && awaited.digest === crc32(value?.payload ?? ''))
      awaited.crossed = { localTopic, value };
  }

  /** Returns the value that this echo stands for, if another has come ahead of it. */
  echoed(echo: Publication): CrossedValue | null {
    const awaited = this.awaited.get(echo.topic);
    if (awaited === undefined || awaited.digest !== crc32(echo.payload())) return null;
    this.awaited.delete(echo.topic);
    return awaited.crossed;
  }
}
