// Publishes the bridge state (1 or 0) as a retained message, locally and remotely. Optional; mosquitto calls this
// notifications. Called by bridge.ts and connect.ts. If the connection is lost, the remote broker publishes 0 through
// the will. Source: mosquitto.conf(5), notifications and notification_topic.
import type { LocalClient } from '../../broker/broker.ts';
import type { Will } from '../../mqtt/packet.ts';
import type { MqttBridgeOptions } from './options.ts';
import type { PublishContent } from './out-message.ts';

const UP = Buffer.from('1');
const DOWN = Buffer.from('0');

type NoticeOptions = Pick<MqttBridgeOptions, 'notifications'>;

/** Null when the state is not published. */
function noticeTopic({ notifications = null }: NoticeOptions, clientId: string): string | null {
  if (notifications === null) return null;
  return notifications.topic ?? `$SYS/broker/connection/${clientId}/state`;
}

function isLocalOnly({ notifications = null }: NoticeOptions): boolean {
  return notifications?.localOnly === true;
}

function retains({ notifications = null }: NoticeOptions): boolean {
  return notifications?.remoteRetain !== false;
}

/** The will that reports the bridge as down; null without remote notifications. */
export function noticeWill(options: NoticeOptions, clientId: string): Will | null {
  const topicName = noticeTopic(options, clientId);
  if (topicName === null || isLocalOnly(options)) return null;
  return { topicName, payload: DOWN, qos: 1, retain: retains(options), properties: null, delayInterval: 0 };
}

/** Publishes the state locally. */
export function noteHere(options: NoticeOptions, clientId: string, client: LocalClient | null, up: boolean): void {
  const topic = noticeTopic(options, clientId);
  const payload = up ? UP : DOWN;
  if (topic !== null) client?.publish(topic, payload, 0, payload.length, 1, true);
}

/** The state as a message for the remote broker, or null. */
export function noteThere(options: NoticeOptions, clientId: string, up: boolean): PublishContent | null {
  const topic = noticeTopic(options, clientId);
  if (topic === null || isLocalOnly(options)) return null;
  return { topic, payload: up ? UP : DOWN, qos: 0, retain: retains(options), properties: null, expiresAt: 0 };
}
