// Intentional differences between mosquitto and this gateway, regardless of configuration. Written at the top of an
// imported file and of docs/reference/from-mosquitto.md. Data; called by config/converting.ts and
// scripts/docs/moving.ts.

export const MOSQUITTO_CHOICES: readonly string[] = [
  'With persistence, QoS 1 and 2 messages are on disk before they are acknowledged; mosquitto saves every 30 minutes.',
  'A stored message is delivered only while its publisher may still write its ' +
    'topic (check_retain_source), as mosquitto documents it; 2.0 checks only if that is set.',
  'A password file with a line that cannot be used stops the start, as in 2.1; 2.0 leaves the user out.',
  'In an acl_file %c and %u stand for whole levels only, as in 2.1.',
  'A session belongs to its user: another user with the same client id is refused.',
  'Versions below TLS 1.2 are not supported, and RSA key exchange and CBC are off unless ciphers enables them.',
  'A bridge sends retained messages and its state once; mosquitto may repeat them for each attempt to connect.',
  'A bridge takes only what its topic lines match; mosquitto publishes whatever the remote broker sends.',
  'Before MQTT 5, a message without RETAIN removes the value that a bridge has fetched; proto_ver = 5 keeps it.',
  'If a connection breaks amid QoS 2 messages, a bridge may repeat QoS 1 messages that were acknowledged.',
  'Values below $SYS are those of this gateway.',
  'The total queued for all clients is limited (mqtt.memory_budget); mosquitto has only per-client limits.',
  'A CONNECT is limited to 128 KB and must arrive within ten seconds.',
];
