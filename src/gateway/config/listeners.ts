// Types of the effective listener and TLS configuration, as exported by config.ts. Made by config/build/listeners.ts
// and build/values.ts; read by the wiring (gateway/listeners.ts, gateway/transports.ts). Keys, their types and
// descriptions are in config/schema/listeners.ts; this file adds only derived fields.
import type { Position } from './problem.ts';
import type { Effective } from './schema/effective.ts';
import type { Checked, ValueOf } from './schema/key.ts';
import type { CERTIFICATES, LISTENER, LISTENERS, TLS_CLIENT, TLS_SERVER } from './schema/listeners.ts';

/** Excludes kinds that are recognised but unsupported. */
export type ListenerKind = Exclude<keyof ValueOf<typeof LISTENERS>, 'quic'>;

export type MinTlsVersion = 'TLSv1.2' | 'TLSv1.3';

/** Server-side TLS; usable as transport's TlsServerOptions. */
export type TlsServerConfig = Omit<Effective<Checked<typeof TLS_SERVER>>, 'keyfile' | 'certfile' | 'minVersion'> & {
  readonly minVersion: MinTlsVersion;
  readonly keyfile: string;
  readonly certfile: string;
  /** Pre-shared keys instead of certificates; keyfile and certfile are then "". */
  readonly psk?: { readonly file: string; readonly hint: string | null } | null;
};
/** Client-side TLS; usable as transport's TlsClientOptions. */
export type TlsClientConfig = Omit<Effective<Checked<typeof TLS_CLIENT>>, 'minVersion'> & {
  readonly minVersion: MinTlsVersion;
  /** A hex pre-shared key, instead of certificates. */
  readonly psk?: string | null;
  readonly pskIdentity?: string | null;
};

type CertificateKeys = Effective<Checked<typeof CERTIFICATES>>['certificates'][number];
/** Certificate for one server name, on a listener or proxy that has several. */
export type TlsNameConfig = Omit<CertificateKeys, 'serverName'> & { readonly name: string };

/** A listener's address and transport. */
interface Place {
  /** "tcp" for listeners.tcp, "tcp.second" for listeners.tcp.second. */
  readonly name: string;
  readonly kind: ListenerKind;
  /** As written, "127.0.0.1:1883", "127.0.0.1:8083/mqtt"; the path for unix. */
  readonly bind: string;
  /** Without brackets; "" for unix; "*" for IPv4 and IPv6. */
  readonly host: string;
  readonly ipv6Only: boolean;
  /** 0 = any free port; 0 for unix. */
  readonly port: number;
  /** The URL path of ws and wss, the socket path of unix, else "". */
  readonly path: string;
  /** Paths that ws and wss accept; null = any. */
  readonly paths: readonly string[] | null;
  /** Octal text such as "0660", unix only. */
  readonly mode: string | null;
  readonly group: string | null;
  /** Addresses and networks whose PROXY header is trusted; empty = any. */
  readonly proxyProtocolFrom: readonly string[];
  /** The PROXY header must describe a verified certificate of the client. */
  readonly proxyCertificate: boolean;
  /** Set for ssl and wss. */
  readonly tls: TlsServerConfig | null;
  readonly tlsNames: readonly TlsNameConfig[];
  /** The field of the verified client certificate used as username; null = none. */
  readonly identity: 'cn' | 'subject' | null;
  /** Origin headers that ws and wss accept; null = any. */
  readonly origins: readonly string[] | null;
  readonly source: Position;
}

/** An enabled listener; disabled ones are not listed. Keys common to all kinds are taken over unchanged. */
export type ListenerConfig = Place &
  Omit<Effective<Checked<typeof LISTENER>>, 'enable' | 'allowAnonymous'> & {
    /** Effective: the listener's own value, else that of auth, else the default rule. */
    readonly allowAnonymous: boolean;
    readonly trustedNetwork?: boolean;
  };
