// NanoMQ sections that this gateway lacks. Some map to other keys (sqlite, preset); the rest have no effect and are
// reported. Data for schema.ts.

import { checkTopicFilter } from '../values.ts';
import { HARMLESS } from './access.ts';
import { block, ignored, list, named, needless, optional, withAccess } from './blocks.ts';
import { digit, flag, int, text } from './keys.ts';
import { ALWAYS, isUnset } from './when.ts';

const PRESET_SESSION = block(
  {
    clientid: text({
      text: 'Client id. The first client that connects with it without clean start owns the session.',
      example: 'device-1',
      when: ALWAYS,
    }),
    topic: list(
      block(
        {
          remote_topic: text({
            text: 'Topic filter.',
            check: checkTopicFilter,
            example: 'down/device-1/#',
            when: ALWAYS,
          }),
          qos: digit([0, 1, 2], { default: 1, text: 'QoS of the subscription.', when: ALWAYS }),
          retain_as_published: flag({ default: false, text: 'Retain As Published (MQTT 5).', when: ALWAYS }),
          retain_handling: int({ default: 0, max: 2, text: 'Retain Handling (MQTT 5).', when: ALWAYS }),
          retain: ignored('retained messages are sent when a client subscribes; no effect', 'number'),
          stream_id: ignored('QUIC streams are not supported', 'number'),
        },
        { unknown: 'warn', text: 'One subscription.' },
      ),
      { text: 'Subscriptions of the session; matching messages are kept until the client connects.' },
    ),
  },
  { unknown: 'warn', text: 'A session that exists from the start of the gateway and is kept for max_session_expiry.' },
);

const WITHOUT_PERSISTENCE = ['path', 'url', 'enable'].map((key) => ({
  ...isUnset(`persistence.${key}`),
  unmet: 'when the persistence block is present',
}));

/** NanoMQ's blocks, both supported and ignored. */
export const FOREIGN = {
  system: withAccess(HARMLESS, needless('threads and processes are not configured; no effect', 'block')),
  sqlite: optional(
    {
      enable: flag({ default: true, text: 'Whether persistence is on.', when: ALWAYS }),
      mounted_file_path: text({
        file: 'store',
        fileOf: (folder) => `${folder}/tidegate.db`,
        default: '.',
        text: 'Folder of the database.',
        when: ALWAYS,
      }),
      disk_cache_size: ignored(
        'mqtt.max_mqueue_len and mqtt.max_mqueue_bytes limit what a client keeps; no effect',
        'number',
      ),
      flush_mem_threshold: needless('writes are grouped by time, see persistence.sync; no effect', 'number'),
      resend_interval: needless('messages are resent when a client reconnects; no effect', 'number'),
    },
    {
      unknown: 'warn',
      text: "NanoMQ's block for persistence: the same as persistence.path = <mounted_file_path>/tidegate.db.",
      when: WITHOUT_PERSISTENCE,
      access: HARMLESS,
    },
  ),
  preset: optional(
    {
      session: named(PRESET_SESSION, { example: 'name', text: 'Sessions that exist before their clients connect.' }),
    },
    { unknown: 'warn', text: "NanoMQ's preset sessions.", access: HARMLESS },
  ),
  plugin: ignored('plugins are not supported', 'block'),
  exchange_client: ignored('exchanges are not supported', 'block'),
  exchange: ignored('exchanges are not supported', 'block'),
  parquet: ignored('parquet files are not supported', 'block'),
  blf: ignored('BLF files are not supported', 'block'),
  cmd: needless('no effect', 'block'),
  license: needless('no licence is needed', 'block'),
};
