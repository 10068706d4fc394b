// The transport interface that SP sockets depend on. Injected by gateway/gateway.ts from transport/, or faked by tests.
// Used by native.ts through endpoint.ts. The returned objects follow transport/transport.ts. Over ws and wss a
// Connection is message-based: each write() and each onData is one whole binary message.
import type { Connection, DialTarget, Listener, ListenerOptions, TlsServerOptions } from '../transport/transport.ts';

/** A host may be an address, a name (all its addresses) or "*" (all local addresses). */
interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly ipv6Only?: boolean;
}

/** Where to listen. */
export type ListenTarget =
  | (ListenAddress & { readonly kind: 'tcp' })
  | (ListenAddress & { readonly kind: 'tls'; readonly tls: TlsServerOptions })
  | (ListenAddress & {
      readonly kind: 'ws' | 'wss';
      readonly path: string;
      readonly subprotocol: string;
      readonly subprotocolHint?: (offered: readonly string[]) => string | undefined;
      readonly origins?: readonly string[] | null;
      /** Largest message accepted, in bytes; 0 = no limit. */
      readonly maxMessage: number;
      readonly tls?: TlsServerOptions;
    })
  /** A path (only a stale socket there is replaced), or an abstract name with a leading NUL. */
  | { readonly kind: 'unix'; readonly path: string; readonly mode: string | null; readonly group: string | null }
  | { readonly kind: 'memory'; readonly name: string }
  | ProgramTarget;

/** A transport supplied by the embedding program, for dialling or listening. */
export interface ProgramTarget {
  readonly kind: 'program';
  readonly name: string;
}

export interface Transports {
  listen(target: ListenTarget, options: ListenerOptions): Listener;
  /** Connects once; rejects on failure or after `timeoutMs`. `maxMessage`: bytes, for ws and wss; 0 = no limit. */
  dial(target: DialTarget | ProgramTarget, timeoutMs: number, maxMessage: number): Promise<Connection>;
}
