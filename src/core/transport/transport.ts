// Byte streams over TCP, TLS, WebSocket and Unix sockets, which know nothing of MQTT or NNG. Begin with Connection
// below, then read tcp.ts for a listener, and dial.ts for outgoing connections. Every kind passes
// test/contract/transport.ts:
//  - onData gets each chunk once and in order, and may use it only until it returns. But tcp, tls and unix never write
//    to a chunk again, and proxy/ relies on that to pass it on without a copy.
//  - write() keeps order. The bytes must not change until done() is called, which happens exactly once, even if the
//    connection dies.
//  - onClose is called exactly once, after the last onData, whichever side has closed. No call throws.
//  - pause() stops onData, though a chunk that has been read may still come. resume() continues.
import type { Server, TLSSocket, TlsOptions } from 'node:tls';
import type { ByteSink } from '../base/bytes/writer.ts';
import type { Pace } from '../base/flow/pace.ts';
import type { Ports } from './ports.ts';
import type { TlsPeers } from './tls/peers.ts';

export type TransportKind = 'tcp' | 'tls' | 'ws' | 'wss' | 'unix' | 'memory';

/** A peer's verified certificate. */
export interface PeerCertificate {
  readonly commonName: string | null;
  /** RFC 2253 form, most specific attribute first. */
  readonly subject: string;
  /** SHA-256 of the certificate, hex. */
  readonly fingerprint: string;
  readonly pem: string;
}
export interface TlsInfo {
  readonly version: string;
  readonly cipher: string;
  readonly serverName: string | null;
  /** The negotiated application protocol; absent or null = none. */
  readonly alpn?: string | null;
  readonly peer: PeerCertificate | null;
  /** The identity of the pre-shared key, if one was used. */
  readonly pskIdentity?: string;
}

/**
 * How the TLS details in a PROXY header are used. told: they become `tls` of a connection without its own TLS.
 * required: the same, and a header without a verified certificate is rejected with "proxy-certificate".
 */
export type ProxyTls = 'ignored' | 'told' | 'required';

/** Why a connection ended. `error` is an errno name (ECONNRESET) or a TLS reason when the network ended it. */
export interface CloseReason {
  readonly by: 'peer' | 'us' | 'error';
  readonly error?: string;
}

/** Large buffers that connections share for reading: read-buffers.ts. */
export interface ReadBuffers {
  /** Many are lent out, so connections with little traffic should return theirs. */
  readonly scarce: boolean;
  /** Returns null if the limit has been reached. */
  take(): Buffer | null;
  /** `kept`: the contents are still in use, so the buffer must not be reused. */
  giveBack(buffer: Buffer, kept: boolean): void;
}

/** Receives a borrowed chunk. Return true to keep it; its buffer is then not reused. */
export type LentReader = (chunk: Buffer) => boolean;

/**
 * A reader that supplies its own buffers, to reuse them between reads or to assemble large packets in place. take()
 * gets buffer[0, bytes): the last buffer from place() or, for data buffered earlier, one of the carrier's.
 */
export interface Intake {
  /** Called before the first read and after each take(). Must not be empty; the carrier owns it until take(). */
  place(): Buffer;
  take(buffer: Buffer, bytes: number): void;
  /** Whether this buffer from place() is part of a single message, so that cutting it up would gain nothing. */
  isOneMessage?(buffer: Buffer): boolean;
}

/**
 * What a peer may send while it reads our last output. If that meets a closed socket, the connection is reset.
 * `close`: only its own close shows that it has finished.
 */
export type LateInput = 'nothing' | 'messages' | 'acknowledgements' | 'close';

/** What the kernel tells about a peer (peer/state.ts). A number is an upper bound, and null means "unknown". */
export interface PeerState {
  /** Whether the peer has ended its output. */
  readonly hasClosed: boolean;
  /** How many of `sentBytes` its machine lacks. */
  unacknowledgedBytes(): number | null;
  /**
   * How many of `sentBytes` its program has not read. TLS reads a whole record, which may hold minutes of work.
   * @param isRough unless it has read all, the last answer may stand, which spares the costly question to the kernel
   */
  unreadBytes(isRough?: boolean): number | null;
  /** Whether unreadBytes() falls only when the peer has read the whole of a write. */
  showsOnlyWholeWrites(): boolean;
  /** Whether its machine answers TCP. One whose program has stopped reading does. */
  answers(): boolean | null;
  /** Like Connection.probeAfter(), but TCP gives up only after a week. Returns false where that cannot be set. */
  probePatiently(idleMs: number): boolean;
  /** Whether a close, or the end of this process, resets the connection and discards its output. */
  discardOnClose(discards: boolean): void;
  /**
   * Resolves once the kernel has delivered, or no longer sends, what an outage has left in closed connections to this
   * address, which may be those of an earlier process.
   */
  afterOrphans?(): Promise<void>;
}

export interface Connection extends ByteSink {
  readonly kind: TransportKind;
  /** For display: "127.0.0.1:50312", "[::1]:1", "unix:<pid or counter>". With the PROXY protocol, the real client. */
  readonly remote: string;
  /** The address without port, for limits and ACL rules; "" for unix and memory. */
  readonly remoteAddress: string;
  readonly local: string;
  readonly tls: TlsInfo | null;
  /** Bytes written but not yet accepted by the OS. */
  readonly queuedBytes: number;
  /**
   * Bytes that the OS has taken, TLS and WebSocket framing included. Also grows in the middle of a large write, so it
   * shows whether a slow peer makes progress. Absent without a socket.
   */
  readonly sentBytes?: number;
  /** Bytes that the OS has delivered, counted likewise. */
  readonly receivedBytes?: number;
  /**
   * Before onData() or fill(): costly input then arrives in small chunks, one for each slice. `source` names the peer.
   */
  paceInput?(pace: Pace, source: string): void;
  /** The first handler starts reading; a later one replaces it. */
  onData(handler: (chunk: Buffer) => void): void;
  /**
   * Replaces onData with reads into reusable buffers, for forwarding. A chunk is valid until `reader` returns, or
   * permanently if it returns true. Returns false, changing nothing, if unsupported; use onData then.
   */
  readInto?(buffers: ReadBuffers, reader: LentReader): boolean;
  /** Replaces onData with reads into the buffers of `intake`. Returns false, changing nothing, if unsupported. */
  fill?(intake: Intake): boolean;
  onClose(handler: (reason: CloseReason) => void): void;
  /** The peer has sent its last byte; writing is still possible. Without a handler the connection ends by itself. */
  onEnd(handler: () => void): void;
  /** After the peer's last byte and before end(): whether it has closed without reading all that it was sent. */
  discarded?(): boolean;
  /** Starts TCP keep-alive probes after this much silence; ten follow, a second apart. 0 = no probes. */
  probeAfter?(idleMs: number): void;
  /** Lets the kernel's send buffer grow while the peer keeps up, if messages of this size do not fit in it. */
  widenFor?(bytes: number): void;
  /**
   * Before an orderly end: lets the kernel take as much as it can, which it still delivers after this process. end()
   * then waits for as long as a close could lose some of that.
   */
  liftSendLimit?(input?: LateInput): void;
  /** Absent without a socket. */
  readonly peerState?: PeerState;
  /** From now on, writes that have to wait are not joined into one. */
  keepWritesApart?(): void;
  pause(): void;
  resume(): void;
  /**
   * Half close: flushes, then signals the end of output; reading continues. Later writes are discarded (done() gets an
   * error). Same as end() on carriers without half close (ws and wss as a byte stream).
   */
  shutdown(): void;
  /** Flushes, then closes; destroys the connection after `graceMs` (default 5000). Further input is discarded. */
  end(graceMs?: number): void;
  /** Closes at once; `reset` sends RST where the transport can. */
  destroy(reset?: boolean): void;
}

/** A bound address, as shown in the log line GW-READY and in REST. */
export interface Bound {
  readonly kind: TransportKind | 'udp';
  /** "127.0.0.1:1883", "/run/x.sock", "127.0.0.1:8083/mqtt". */
  readonly address: string;
  /** 0 where there is none. */
  readonly port: number;
}

/** Accepts connections. A failed start() throws GatewayError TRANSPORT-BIND and leaves nothing behind. */
export interface Listener {
  /** Returns one entry per bound address; a name may resolve to several. */
  start(): Promise<Bound[]>;
  /** Stops accepting. Existing connections stay open; their users own them. */
  stop(): Promise<void>;
}

/**
 * Called for each connection once its TLS, WebSocket and PROXY handshakes are done. `arrivedMs` is the
 * performance.now() from which its peer could send, if that was earlier.
 */
export type Accept = (connection: Connection, arrivedMs?: number) => void;

/**
 * Called for each peer that fails before becoming a connection, with a stable reason for metrics: tls-unknown-ca,
 * tls-no-shared-cipher, plain-on-tls, ws-path, ws-subprotocol, proxy-header, handshake-timeout, full, descriptors (the
 * process is nearly out of them), etc. `certificate` is the peer's, if that is what was refused.
 */
export type Reject = (reason: string, remote: string, certificate?: CertificateFacts, hint?: string) => void;

/** Accepted connections that are still open. */
export interface Occupancy {
  open: number;
}

/** Limits enforced before a peer reaches the listener's user. */
export interface ListenerOptions {
  readonly accept: Accept;
  readonly reject: Reject;
  /** Maximum concurrent connections, 0 = no limit. Further ones are closed and rejected with "full". */
  readonly maxConnections: number;
  /** What `maxConnections` is compared with, if the count is shared with other listeners or outlives this one. */
  readonly occupancy?: Occupancy;
  /** For TLS, WebSocket and PROXY protocol handshakes. */
  readonly handshakeTimeoutMs: number;
  /** A PROXY protocol header (v1 or v2) is required and read first. */
  readonly proxyProtocol: boolean;
  /**
   * Addresses and networks whose header is trusted; other peers are rejected with "proxy-untrusted" before anything is
   * read. Empty or omitted = any. Not for Unix sockets, whose peers have no address.
   */
  readonly proxyProtocolFrom?: readonly string[];
  /** How the TLS details in a version 2 header are used; ignored by default. */
  readonly proxyTls?: ProxyTls;
  /**
   * Called before a TLS or WebSocket handshake, after any PROXY header. Returns a reason to reject, or null. It may set
   * `onOver` to learn when the handshake has ended, before accept or reject is called.
   */
  readonly admit?: (remoteAddress: string, handshake: { onOver: (() => void) | null }) => string | null;
  /**
   * Whether the whole input of a peer that has hung up is still to be served; `overtaken`: later connections may have
   * been served before it. In a storm, the others are rejected with "gave-up". Absent: all are served, in order.
   */
  readonly isWanted?: (sent: Buffer, overtaken: boolean) => boolean;
  /** Where a change of the configuration may have reserved the address; absent: the listener binds it. */
  readonly ports?: Ports;
  /** Takes the connections that a certificate or a pre-shared key has let in. */
  readonly tlsPeers?: TlsPeers;
  /** Whether peers must log in after the handshake. If not, a WebSocket listener guards against DNS rebinding. */
  readonly needsLogin?: () => boolean;
  /** Called when a started listener can no longer be reached (its socket file is gone), and with null once it can. */
  readonly changed?: (problem: string | null) => void;
}

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

export interface TlsServerOptions {
  readonly keyfile: string;
  readonly certfile: string;
  readonly cacertfile: string | null;
  readonly crlfile: string | null;
  /** An OCSP response for `certfile`, in DER; absent or null: none is stapled. */
  readonly ocspFile?: string | null;
  readonly keyPassword: string | null;
  readonly verifyPeer: boolean;
  readonly failIfNoPeerCert: boolean;
  readonly alpn: readonly string[];
  /** Absent: TLS 1.2. */
  readonly minVersion?: TlsVersion;
  readonly ciphers?: string | null;
  /** Plain bytes in one record after the handshake, 512 to 16,384. Absent or null: the most that TLS allows. */
  readonly maxRecordSize?: number | null;
  /** Groups for the key exchange in OpenSSL notation; absent or null: those of Node.js. */
  readonly curves?: string | null;
  /** false disables session resumption. */
  readonly sessionTickets?: boolean;
  /** A file of 48 random bytes. Lets sessions resume after a restart, and on other servers with the same file. */
  readonly ticketKeys?: string | null;
  /** Keys instead of certificates: a file of identities and keys, and the hint for clients. */
  readonly psk?: { readonly file: string; readonly hint: string | null } | null;
}
/** The fields of a certificate as plain values. */
export interface CertificateFacts {
  readonly subject: string;
  readonly issuer: string;
  /** The host names and addresses it is valid for. */
  readonly names: readonly string[];
  /** Milliseconds since the epoch. */
  readonly validFrom: number;
  readonly validTo: number;
  /** SHA-256, hexadecimal. */
  readonly fingerprint: string;
}

export interface TlsClientOptions {
  readonly ca: string | null;
  readonly cert: string | null;
  readonly key: string | null;
  readonly keyPassword: string | null;
  readonly verify: boolean;
  /** false: accept any certificate from a trusted CA, regardless of its name. */
  readonly verifyName?: boolean;
  readonly serverName: string | null;
  /** Absent: TLS 1.2. */
  readonly minVersion?: TlsVersion;
  readonly ciphers?: string | null;
  /** A pre-shared key in hexadecimal and the identity it belongs to, instead of certificates. */
  readonly psk?: string | null;
  readonly pskIdentity?: string | null;
}

/** Where to dial. `interface` and `proxy` are those of outbound/'s Destination. */
export type DialTarget =
  | {
      readonly kind: 'tcp';
      readonly host: string;
      readonly port: number;
      readonly interface?: string;
      readonly proxy?: string | null;
    }
  | {
      readonly kind: 'tls';
      readonly host: string;
      readonly port: number;
      readonly tls: TlsClientOptions;
      readonly alpn?: readonly string[];
      readonly interface?: string;
      readonly proxy?: string | null;
    }
  | {
      readonly kind: 'ws' | 'wss';
      readonly url: string;
      readonly subprotocol: string;
      readonly tls?: TlsClientOptions;
      /** Dialed instead of the URL's host, which is still used for the Host header and TLS. */
      readonly address?: string;
      readonly interface?: string;
      readonly proxy?: string | null;
    }
  /** A path, or an abstract name with a leading NUL. */
  | { readonly kind: 'unix'; readonly path: string }
  | { readonly kind: 'memory'; readonly name: string };

/** A datagram socket, either bound or connected to one address (udp.ts). A datagram that cannot be sent is lost. */
export interface DatagramSocket {
  /** "127.0.0.1:1883". */
  readonly local: string;
  readonly port: number;
  /** Sends to `address`, or to the peer of a connected socket. The bytes must not change afterwards. */
  send(bytes: Buffer, port?: number, address?: string): void;
  onMessage(handler: (bytes: Buffer, address: string, port: number) => void): void;
  onError(handler: (error: Error) => void): void;
  /** Called for each datagram that send() could not hand to the system. */
  onUnsent?(handler: () => void): void;
  close(): void;
}

export type DnsRecord =
  | { readonly type: 'A' | 'AAAA'; readonly ttl: number; readonly address: string }
  | {
      readonly type: 'SRV';
      readonly ttl: number;
      readonly priority: number;
      readonly weight: number;
      readonly port: number;
      readonly target: string;
    };

export interface DnsQuery {
  /** "host:port"; null = the name servers of the system. */
  readonly server: string | null;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** The TLS setup of an HTTPS server (tls/https.ts). */
export interface HttpsContext {
  readonly options: TlsOptions;
  /** Whether to accept a peer after its handshake. */
  admits(socket: TLSSocket): boolean;
  readonly staple: Stapler;
  /** The context of the files as they are now: this one, unless they have changed. */
  renewed(): HttpsContext;
  /** To be called once for a server: its handshakes take turns. */
  paceHandshakes(server: Server): void;
}

export interface HttpQuery {
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly maxBytes: number;
  readonly tls: TlsClientOptions | null;
  readonly proxyUrl?: string | null;
  readonly signal: AbortSignal;
}

/** A handler for a TLS server's OCSPRequest event. */
export type Stapler = (
  certificate: Buffer,
  issuer: Buffer,
  done: (error: null, response: Buffer | null) => void,
) => void;
