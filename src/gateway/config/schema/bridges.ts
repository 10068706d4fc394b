// The bridges section and its kinds. Data for schema.ts. The keys are in nng.ts (SP peers) and uplinks/keys/schema.ts
// (MQTT brokers).

import { MQTT_BRIDGE } from '../../../features/uplinks/keys/schema.ts';
import { HARMLESS } from './access.ts';
import { block, ignored, named, withAccess } from './blocks.ts';
import { NNG } from './nng.ts';

export const BRIDGES = block(
  {
    nng: NNG,
    mqtt: named(MQTT_BRIDGE, { example: 'name', text: 'Bridges to remote MQTT brokers.', access: HARMLESS }),
    aws: withAccess(HARMLESS, ignored('is read as bridges.mqtt with preset = aws-iot', 'block')),
  },
  { unknown: 'error', text: 'Bridges.' },
);
