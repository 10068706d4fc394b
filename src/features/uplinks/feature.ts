// Bridges to other MQTT brokers.
import type { Feature } from '../feature.ts';
import type { MqttBridgeOptions } from './options.ts';
import type { MQTT_BRIDGE_ROUTES } from './routes.ts';

const MESSAGES = {
  'MQB-RULES': 'rules of a bridge to a remote MQTT broker',
  'MQB-REFUSED': 'the remote broker refuses a subscription, the will or the state of the bridge',
  'MQB-UNMATCHED': 'message from the remote broker matches no rule',
  'MQB-DROPPED': 'bridge to a remote MQTT broker drops messages',
  'MQB-LOOP-PAUSED': 'messages sent by a bridge rule come back from the remote MQTT broker (loop); the rule is paused',
  'MQB-LOOP': 'a bridge to a remote MQTT broker forwards the same message repeatedly: check for a loop',
  'MQB-SPOOL': 'messages for a remote MQTT broker were found in the store',
  'MQB-STALLED': 'a bridge to a remote MQTT broker makes no progress',
  'MQB-DEFERRED': 'the remote broker keeps refusing a message; others go ahead while it is retried',
  'MQB-FALLBACK': 'the remote broker refuses MQTT 5, the bridge bit, a kept session or loop marks; going on without',
  'MQB-WINDOW': "the remote's Receive Maximum is too small; raise its max_inflight_messages, or write proto_ver = 4",
};

export const UPLINKS_FEATURE: Feature = {
  name: 'uplinks',
  uses: ['connection-test'],
  log: {
    texts: MESSAGES,
    repeated: ['MQB-UNMATCHED', 'MQB-LOOP'],
    events: { 'MQB-REFUSED': 'bridge', 'MQB-DROPPED': 'bridge', 'MQB-LOOP-PAUSED': 'bridge', 'MQB-LOOP': 'bridge' },
  },
  routes: { after: 'configuration', load: async () => (await import('./routes.ts')).MQTT_BRIDGE_ROUTES },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredBridges {
    readonly mqtt: MqttBridgeOptions;
  }
  interface DeclaredRoutes {
    readonly uplinks: typeof MQTT_BRIDGE_ROUTES;
  }
}
