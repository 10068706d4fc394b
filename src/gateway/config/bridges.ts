// Types of the effective bridges.nng settings. Exported by config.ts. Keys, their types and descriptions are in
// config/schema/nng.ts; this file adds only names and derived fields.

import type { MqttBridgeConfig } from '../../features/uplinks/keys/config.ts';
import type { TlsClientConfig, TlsServerConfig } from './listeners.ts';
import type { Position } from './problem.ts';
import type { Effective } from './schema/effective.ts';
import type { ValueOf } from './schema/key.ts';
import type {
  FORWARD,
  NNG_PAIR,
  NNG_PULL,
  NNG_PUSH,
  NNG_REP,
  NNG_REQ,
  NNG_SUB,
  REQUEST,
  SUBSCRIPTION,
  WORK,
} from './schema/nng.ts';

export type NngCompat = 'documented' | '0.25.5' | '0.25.6';

/** Carries a source position. */
interface Placed {
  readonly source: Position;
}

/** A rule of forwards, in file order; nngDelimiter is never empty. */
export type ForwardRuleConfig = Omit<Effective<ValueOf<typeof FORWARD>>, 'qos'> &
  Placed & { readonly qos: 0 | 1 | 2; readonly asPublished: boolean };
/** A rule of subscription, in file order; nngDelimiter is never empty. */
export type SubscriptionRule = Effective<ValueOf<typeof SUBSCRIPTION>> & Placed;

/** Bridge fields that do not map to a single key: the name and derived values. */
interface NngMade extends Placed {
  readonly name: string;
  readonly enable: boolean;
  /** Checked URLs, at least one when enabled. */
  readonly urls: readonly string[];
  readonly compat: NngCompat;
  /** Set with mode listen and a tls block. */
  readonly tlsServer: TlsServerConfig | null;
  /** Set with mode dial and a TLS URL or a tls block. */
  readonly tlsClient: TlsClientConfig | null;
}

/** The bridge keys that are taken over unchanged. */
type Own<K> = Omit<
  Effective<ValueOf<K>>,
  'enable' | 'tls' | 'forwards' | 'subscription' | 'requests' | 'work' | `${NngBridgeType}Url`
>;

interface Sending {
  readonly forwards: readonly ForwardRuleConfig[];
}
interface Receiving {
  readonly subscription: readonly SubscriptionRule[];
}

export type NngPubConfig = NngMade &
  Sending &
  Own<typeof NNG_PUSH> & { readonly type: 'pub' | 'push'; readonly replayRate?: number | null };
export type NngSubConfig = NngMade &
  Receiving &
  Own<typeof NNG_SUB | typeof NNG_PULL> & { readonly type: 'sub' | 'pull' };
export type NngPairConfig = NngMade & Sending & Receiving & Own<typeof NNG_PAIR> & { readonly type: 'pair' };
/** A rule of bridges.nng.req.<name>.requests; nngDelimiter is never empty. */
export type RequestRule = Effective<ValueOf<typeof REQUEST>> & Placed;
/** A rule of bridges.nng.req.<name>.work; nngDelimiter is never empty. */
export type WorkRule = Effective<ValueOf<typeof WORK>> & Placed;
export type NngReqConfig = NngMade &
  Own<typeof NNG_REQ> & {
    readonly type: 'req';
    readonly requests: readonly RequestRule[];
    readonly work: readonly WorkRule[];
  };
export type NngRepConfig = NngMade & Own<typeof NNG_REP> & { readonly type: 'rep' };
export type NngBridgeConfig = NngPubConfig | NngSubConfig | NngPairConfig | NngReqConfig | NngRepConfig;
export const NNG_TYPES = ['pub', 'sub', 'push', 'pull', 'pair', 'req', 'rep'] as const;
export type NngBridgeType = (typeof NNG_TYPES)[number];

export interface NngConfig {
  readonly compat: NngCompat;
  readonly pub: readonly NngPubConfig[];
  readonly sub: readonly NngSubConfig[];
  readonly push: readonly NngPubConfig[];
  readonly pull: readonly NngSubConfig[];
  readonly pair: readonly NngPairConfig[];
  readonly req: readonly NngReqConfig[];
  readonly rep: readonly NngRepConfig[];
}

export interface BridgesConfig {
  readonly nng: NngConfig;
  readonly mqtt: readonly MqttBridgeConfig[];
}
