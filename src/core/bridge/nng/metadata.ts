// The time and the properties of a message, as a local process is given them at the moment when it is sent.
import type { Clock } from '../../base/clock.ts';
import type { MessageTimes } from '../../broker/broker.ts';
import type { Message } from '../../mqtt/message.ts';
import type { MessageMetadata } from '../../mqtt/message-json.ts';
import { ownTime } from '../../mqtt/time-property.ts';

export interface MetadataClocks {
  readonly clock: Pick<Clock, 'steady'>;
  readonly times: Pick<MessageTimes, 'wallMs' | 'keep'>;
}

type Described = Pick<Message, 'arrived' | 'properties' | 'expiresAt'>;

/** When the message reached the first gateway on its way, by the wall clock; null if that is unknown. */
export function timeOf(message: Described, { times }: MetadataClocks): number | null {
  const time = ownTime(message);
  return time === null ? null : times.wallMs(time);
}

export function metadataOf(message: Described, clocks: MetadataClocks): MessageMetadata {
  const { properties, expiresAt } = message;
  const timeMs = timeOf(message, clocks);
  if (expiresAt === 0) return { timeMs, properties };
  // What is left of the interval, as for an MQTT subscriber.
  const messageExpiryInterval = Math.max(1, Math.ceil((expiresAt - clocks.clock.steady()) / 1000));
  return { timeMs, properties: { ...properties, messageExpiryInterval } };
}
