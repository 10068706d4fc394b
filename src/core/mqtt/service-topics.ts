// What known remote brokers do with topics that MQTT allows, by the name of their preset. Pure. Sources: the quotas of
// AWS IoT Core; nats-server 2.9.10 and RabbitMQ 3.10.8 as tried; see docs/features/cloud.md.

const AWS_TOPIC_BYTES = 256;
const AWS_LEVELS = 8;
/** Basic Ingest: the prefix does not count against the limits. */
const AWS_RULE = /^\$aws\/rules\/[^/]+\/?/;

function awsObjection(whole: string): string | null {
  if (whole.startsWith('$') && !whole.startsWith('$aws/')) return 'AWS IoT Core reserves topics that begin with $';
  const topic = whole.replace(AWS_RULE, '');
  if (Buffer.byteLength(topic) > AWS_TOPIC_BYTES) return `AWS IoT Core takes topics of up to ${AWS_TOPIC_BYTES} bytes`;
  return topic.split('/').length > AWS_LEVELS ? `AWS IoT Core takes topics of up to ${AWS_LEVELS} levels` : null;
}

/** Why the service never takes this topic or filter; null if it does. */
export function topicObjection(preset: string, topic: string): string | null {
  if (preset === 'aws-iot') return awsObjection(topic);
  return preset === 'nats' && /\s/.test(topic) ? 'NATS takes no white space in topics' : null;
}

/** What the service may do to this topic or filter, depending on its version and settings; null if nothing. */
export function topicCaveat(preset: string, topic: string): string | null {
  if (preset === 'nats' && topic.includes('.'))
    return 'before version 2.10, NATS closes the connection over a dot in a topic or will';
  if (preset === 'nats' && /(?:^|\/)[*>](?:\/|$)/.test(topic)) return 'NATS takes the levels * and > for wildcards';
  return preset === 'rabbitmq' && /[.*]/.test(topic) ? 'RabbitMQ delivers a dot in a topic as /, and * as +' : null;
}
