// The state of a bridge (1 or 0) as a retained message at QoS 1, locally and at the remote broker. Optional. If the
// connection is lost, the remote publishes the 0 as the bridge's will. Source: mosquitto.conf(5), notifications and
// notification_topic.
import type { Broker } from '../../../core/broker/broker.ts';
import type { Will } from '../../../core/mqtt/packet.ts';
import type { MqttBridgeOptions } from '../options.ts';
import type { RemoteMessage } from './connection.ts';
import { serviceTopic } from './presets.ts';

const UP = Buffer.from('1');
const DOWN = Buffer.from('0');

type NotifyOptions = Pick<MqttBridgeOptions, 'notifications' | 'preset' | 'channel'>;

function stateMessage(topic: string, up: boolean): RemoteMessage {
  const payload = up ? UP : DOWN;
  return { topic, payload, payloadStart: 0, payloadEnd: 1, qos: 1, retain: true, properties: null, expiresAt: 0 };
}

/** The message for local subscribers; null without notifications. */
function localNotification({ notifications }: NotifyOptions, clientId: string, up: boolean): RemoteMessage | null {
  if (notifications === null || notifications === undefined) return null;
  return stateMessage(notifications.topic ?? `$SYS/broker/connection/${clientId}/state`, up);
}

/** The state is the gateway's own message, not one from the remote: it needs no permission. */
export function notifyLocally(
  broker: Pick<Broker, 'attach'>,
  options: NotifyOptions & Pick<MqttBridgeOptions, 'name'>,
  clientId: string,
  up: boolean,
): void {
  const note = localNotification(options, clientId, up);
  if (note === null) return;
  // Like the rest of $SYS, it is then exempt from the limits of publishers.
  const kind = note.topic.startsWith('$SYS/') ? 'server' : 'api';
  const client = broker.attach({ clientId, username: null, kind, bridge: `mqtt:${options.name}`, trusted: true });
  // Where nothing may be retained, subscribers still get it.
  for (const retain of [true, false])
    if (client.publish(note.topic, note.payload, 0, note.payloadEnd, note.qos, retain).kind !== 'rejected') break;
  client.close();
}

/** The message for the remote broker; null if it gets none. */
export function remoteNotification(options: NotifyOptions, clientId: string, up: boolean): RemoteMessage | null {
  if (options.channel !== undefined) return stateMessage(options.channel.online, up);
  const local = localNotification(options, clientId, up);
  if (local === null || options.notifications?.localOnly === true) return null;
  const topic = serviceTopic(options, local.topic, clientId);
  return topic === null ? null : { ...local, topic, retain: options.notifications?.remoteRetain !== false };
}

/** The will that reports the bridge as down; null without remote notifications. */
export function notificationWill(options: NotifyOptions, clientId: string): Will | null {
  const down = remoteNotification(options, clientId, false);
  if (down === null) return null;
  return { topicName: down.topic, payload: DOWN, qos: 1, retain: down.retain, properties: null, delayInterval: 0 };
}
