// Types of the effective bridges.mqtt. The keys are in schema.ts; this file adds only names and derived fields.
import type { TlsClientConfig } from '../../../gateway/config/listeners.ts';
import type { Position } from '../../../gateway/config/problem.ts';
import type { Effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { MQTT_BRIDGE, MQTT_FORWARD, MQTT_SUBSCRIPTION } from './schema.ts';

type Placed = { readonly source: Position };
type MqttKeys = Effective<ValueOf<typeof MQTT_BRIDGE>>;
type WillKeys = NonNullable<MqttKeys['will']>;
/** A rule of bridges.mqtt.<name>.forwards. */
export type MqttForwardRule = Effective<ValueOf<typeof MQTT_FORWARD>> & Placed;
/** A rule of bridges.mqtt.<name>.subscription. */
export type MqttSubscriptionRule = Effective<ValueOf<typeof MQTT_SUBSCRIPTION>> & Placed;

export type MqttBridgeConfig = Omit<MqttKeys, 'will' | 'ssl' | 'forwards' | 'subscription'> &
  Placed & {
    readonly name: string;
    /** Set if the session at the remote is kept only because the bridge has a `clientid`. */
    readonly impliedSession?: true;
    readonly will: (Omit<WillKeys, 'properties'> & WillKeys['properties']) | null;
    /** null if the server URL does not use TLS. */
    readonly tls: TlsClientConfig | null;
    /** ALPN protocol names to offer. */
    readonly alpn: readonly string[];
    readonly forwards: readonly MqttForwardRule[];
    readonly subscription: readonly MqttSubscriptionRule[];
  };
