// Types of the effective proxy configuration: proxy.<name>, routes, filters, upstreams.<name>. Made by
// build.ts; read by its part, which passes it on. Keys, their types and
// descriptions are in schema.ts; this file adds only names and derived fields.
import type { AddressTest } from '../../../core/base/net/networks.ts';
import type { TlsClientConfig, TlsNameConfig, TlsServerConfig } from '../../../gateway/config/listeners.ts';
import type { Position } from '../../../gateway/config/problem.ts';
import type { Effective } from '../../../gateway/config/schema/effective.ts';
import type { Checked, ValueOf } from '../../../gateway/config/schema/key.ts';
import type { TLS_SESSIONS } from '../../../gateway/config/schema/listeners.ts';
import type { RouteCondition } from './match.ts';
import type { PROXY } from './schema.ts';
import type { UPSTREAMS } from './upstreams.ts';

type ProxyKeys = Effective<ValueOf<typeof PROXY.item>>;
type UpstreamKeys = Effective<ValueOf<typeof UPSTREAMS.item>>;

/** Carries a source position. */
interface Placed {
  readonly source: Position;
}

export type ProxyFilterConfig = ProxyKeys['filter'];

export type RouteConfig = Omit<ProxyKeys['routes'][number], 'match'> &
  Placed & {
    /** All must match. */
    readonly match: readonly RouteCondition[];
  };

type MapTest =
  /** A mask has its text without the star. */
  | { readonly kind: 'text' | 'suffix' | 'prefix'; readonly text: string }
  | { readonly kind: 'network'; readonly bits: number; readonly has: AddressTest }
  | { readonly kind: 'pattern'; readonly pattern: RegExp };

export type MapEntry = MapTest & {
  /** As written. null for the text "example.org" that the mask ".example.org" also stands for. */
  readonly key: string | null;
  readonly upstream: string;
};

/** Values are in the order in which they decide. */
export type ProxyMapConfig = Omit<NonNullable<ProxyKeys['map']>, 'values' | 'hostnames'> & {
  readonly values: readonly MapEntry[];
};

export type ProxyConfig = Omit<
  ProxyKeys,
  'tls' | 'websocket' | 'routes' | 'map' | 'deny' | 'allow' | 'filter' | 'inspect'
> &
  Placed & {
    readonly name: string;
    readonly host: string;
    readonly port: number;
    /** Addresses besides the first. */
    readonly otherBinds: readonly { readonly host: string; readonly port: number }[];
    readonly tls: (TlsServerConfig & Partial<Effective<Checked<typeof TLS_SESSIONS>>>) | null;
    readonly tlsNames: readonly TlsNameConfig[];
    readonly useIdentityAsUsername: boolean;
    /** null = no WebSocket. */
    readonly web: {
      /** null = any. */
      readonly paths: readonly string[] | null;
      /** null = any. */
      readonly origins: readonly string[] | null;
      readonly maxMessageBytes: number;
    } | null;
    readonly routes: readonly RouteConfig[];
    readonly map: ProxyMapConfig | null;
    /** Each entry is a list of conditions that must all match. */
    readonly deny: readonly (readonly RouteCondition[])[];
    readonly allow: readonly (readonly RouteCondition[])[];
    /** Set with inspect = true. */
    readonly filter: ProxyFilterConfig | null;
  };

/** addr is as written: it is hashed in this form. */
export type UpstreamServer = UpstreamKeys['servers'][number] &
  Placed & {
    readonly host: string;
    readonly port: number;
    /** Path of a Unix socket (addr "unix:/path"), else null. */
    readonly path: string | null;
  };

type Discovery = Omit<NonNullable<UpstreamKeys['discover']>, 'tls'> & { readonly tls: TlsClientConfig | null };

export type UpstreamConfig = Omit<UpstreamKeys, 'servers' | 'discover' | 'tls'> &
  Placed & {
    readonly name: string;
    readonly servers: readonly UpstreamServer[];
    readonly discover: Discovery | null;
    readonly tls: TlsClientConfig | null;
  };
