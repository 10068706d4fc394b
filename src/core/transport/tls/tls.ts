// The TLS listener. The TLS server has no port of its own: acceptor.ts counts each socket, reads its PROXY header and
// passes it in. Renewed files therefore just mean another server for new sockets; existing connections keep theirs.
// Loaded only when TLS is configured. Source: RFC 8446, RFC 5246, RFC 6066 section 3 (SNI), RFC 7301 (ALPN).
import { X509Certificate } from 'node:crypto';
import { readSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { SecureContext, Server, TLSSocket, TlsOptions } from 'node:tls';
import { createSecureContext, createServer } from 'node:tls';
import { TlsSource } from '../../base/net/tls-source.ts';
import { weakChainHint } from '../../base/net/weak-keys.ts';
import { Acceptor } from '../acceptor.ts';
import type { Handshake } from '../handshake.ts';
import { descriptorOf, errorName } from '../socket.ts';
import { StreamConnection } from '../stream.ts';
import { bareHost, boundAs, type TcpListenerOptions } from '../tcp.ts';
import type { Bound, CertificateFacts, Listener, TlsInfo, TlsServerOptions } from '../transport.ts';
import { revocationsOf, serverMaterial, sessionContextOf, tlsInfo, verifiesPeers } from './certificate.ts';
import { certificateFacts } from './examine.ts';
import { HandshakePacer } from './handshake-pacer.ts';
import type { PeerJudge, PeerProof, TlsPeers } from './peers.ts';
import { readPskFile } from './psk.ts';
import { cipherHint, failureReason, pskHint, verifyReason } from './reason.ts';
import { chainOf, type Revocations } from './revocations.ts';
import { staplerOf } from './staple.ts';

export interface TlsListenerOptions extends TcpListenerOptions {
  readonly tls: TlsServerOptions;
  /** Additional certificates by server name; the * in "*.example.org" matches one label. They use the CAs of `tls`. */
  readonly names?: Names;
}

type UsedKey = Extract<PeerProof, { readonly key: Buffer }>;
type Names = ReadonlyMap<string, TlsServerOptions>;

const NO_NAMES: Names = new Map();
/** From this descriptor on, memory matters more than speed. A new socket gets the lowest free number. */
export const CROWD = 128;
/** The first byte of a record with a ClientHello. */
const HANDSHAKE_RECORD = 22;

/** Performs server handshakes on already accepted sockets. Also used under WebSockets. */
export class TlsDoor {
  private readonly server: TlsSource<Server>;
  private readonly timeoutMs: number;
  private readonly next: (handshake: Handshake, socket: TLSSocket, info: TlsInfo) => void;
  private readonly peers: TlsPeers | undefined;
  /** Pending handshakes, by underlying socket. */
  private readonly under = new WeakMap<object, Handshake>();
  /** The certificates of peers whose sockets Node.js closes itself; see noteCertificate(). */
  private readonly shown = new WeakMap<TLSSocket, X509Certificate | undefined>();
  private readonly hints = new WeakMap<TLSSocket, string>();
  private readonly pacer = new HandshakePacer();

  /** Throws TRANSPORT-TLS when the files cannot be used. */
  constructor(
    tls: TlsServerOptions,
    names: Names,
    timeoutMs: number,
    next: (handshake: Handshake, socket: TLSSocket, info: TlsInfo) => void,
    peers?: TlsPeers,
  ) {
    this.peers = peers;
    this.timeoutMs = timeoutMs;
    this.next = next;
    this.server = new TlsSource([tls, ...names.values()], () => this.build(tls, names));
    this.server.current();
  }

  begin(handshake: Handshake): void {
    const { socket } = handshake;
    handshake.stage = 'tls';
    this.under.set(socket, handshake);
    // During the handshake, a half close is a disconnect; half-open is allowed again afterwards. The TLS socket
    // inherits this setting.
    socket.allowHalfOpen = false;
    this.pacer.enter(socket);
    if (descriptorOf(socket) < CROWD) this.server.current().emit('connection', socket);
    else this.awaitHello(handshake);
  }

  /**
   * Node.js sizes a connection's input buffer by the first piece it is given, and at 64 KB if it reads that itself.
   * The small one halves the memory of a connection, and makes bulk input about a tenth dearer.
   */
  private awaitHello(handshake: Handshake): void {
    const { socket } = handshake;
    socket.resume().once('data', (first: Buffer) => {
      socket.pause();
      // Devices that gave up in the listen queue would otherwise take the time of their own next attempts.
      if (first[0] === HANDSHAKE_RECORD && hasLeft(socket)) handshake.fail(handshake.reasonOfClose());
      else {
        socket.unshift(first);
        this.server.current().emit('connection', socket);
      }
    });
  }

  private build(tls: TlsServerOptions, names: Names): Server {
    const revocations = revocationsOf(tls);
    const sessionIdContext = sessionContextOf(tls, revocations);
    const contexts = new Map<string, SecureContext>();
    const named: unknown[] = [];
    for (const [name, other] of names) {
      const { keyfile, certfile, keyPassword } = other;
      const material = serverMaterial({ ...tls, keyfile, certfile, keyPassword });
      named.push(material.cert);
      contexts.set(name.toLowerCase(), createSecureContext({ ...material, sessionIdContext }));
    }
    const identities = tls.psk ? new WeakMap<object, UsedKey>() : null;
    const own = serverMaterial(tls, named);
    const keyType = tls.psk ? undefined : new X509Certificate(String(own.cert)).publicKey.asymmetricKeyType;
    const server = createServer({
      ...(tls.psk && identities !== null ? pskServer(tls.psk, identities) : {}),
      ...own,
      sessionIdContext,
      requestCert: verifiesPeers(tls),
      rejectUnauthorized: tls.failIfNoPeerCert,
      // The handshake's own deadline comes first.
      handshakeTimeout: this.timeoutMs + 1000,
      ALPNProtocols: tls.alpn.length > 0 ? [...tls.alpn] : undefined,
      SNICallback: (name, done) => done(null, contextFor(name, contexts)),
    });
    const staple = staplerOf(tls);
    if (staple !== null) server.on('OCSPRequest', staple);
    if (tls.failIfNoPeerCert) server.on('keylog', (_line, socket) => this.noteCertificate(socket));
    server.on('secureConnection', (socket) => this.secured(socket, tls, revocations, identities));
    server.on('tlsClientError', (error, socket) => this.failed(error, socket, keyType));
    return server;
  }

  /**
   * Node.js reports a certificate that it refuses only after closing the socket, when it can no longer be read. The
   * event `keylog` is the only one that shows the socket earlier.
   */
  private noteCertificate(socket: TLSSocket): void {
    if (this.shown.has(socket)) return;
    this.shown.set(socket, undefined);
    socket.prependOnceListener('secure', () => {
      this.shown.set(socket, socket.getPeerX509Certificate());
      const hint = weakChainHint(socket, this.shown.get(socket));
      if (hint !== undefined) this.hints.set(socket, hint);
    });
  }

  private secured(
    socket: TLSSocket,
    tls: TlsServerOptions,
    revocations: Revocations | null,
    identities: WeakMap<object, UsedKey> | null,
  ): void {
    const handshake = this.handshakeOf(socket);
    if (handshake === undefined || handshake.over) {
      socket.destroy();
      return;
    }
    this.under.delete(handshake.socket);
    this.pacer.leave(handshake.socket);
    socket.allowHalfOpen = true;
    // Not earlier: many small TLS libraries cannot join a handshake message that is split over records.
    if (tls.maxRecordSize) socket.setMaxSendFragment(tls.maxRecordSize);
    if (identities !== null) {
      const used = identities.get(socket);
      if (used === undefined) handshake.fail('tls-psk');
      else {
        this.peers?.add(socket, tls, used);
        this.next(handshake, socket, { ...tlsInfo(socket, null, false), pskIdentity: used.identity });
      }
      return;
    }
    const peer = verifiesPeers(tls) ? (this.shown.get(socket) ?? socket.getPeerX509Certificate()) : undefined;
    this.shown.delete(socket);
    const shown = peer !== undefined;
    const good = peer !== undefined && socket.authorized;
    const refusal = good ? revocations?.refusal(peer, socket.isSessionReused(), Date.now()) : null;
    if (tls.failIfNoPeerCert && !shown) handshake.fail('tls-no-certificate');
    else if (shown && !socket.authorized)
      handshake.fail(verifyReason(String(socket.authorizationError)), factsOf(peer), weakChainHint(socket, peer));
    else if (typeof refusal === 'string') handshake.fail(refusal, factsOf(peer));
    else {
      if (peer !== undefined) this.peers?.add(socket, tls, { chain: chainOf(peer) });
      const name: unknown = Reflect.get(socket, 'servername');
      this.next(handshake, socket, tlsInfo(socket, typeof name === 'string' && name !== '' ? name : null, shown));
    }
  }

  private failed(error: Error, socket: TLSSocket, keyType: string | undefined): void {
    // The first error is handled here; ignore any later ones.
    socket.on('error', ignore);
    const handshake = this.handshakeOf(socket);
    const verdict: unknown = socket.authorizationError;
    if (handshake === undefined) socket.destroy();
    else if (verdict !== undefined && verdict !== null)
      handshake.fail(verifyReason(String(verdict)), factsOf(this.shown.get(socket)), this.hints.get(socket));
    else if (errorName(error) === 'ECONNRESET' && 'syscall' in error) handshake.fail('reset');
    else if (errorName(error) === 'ECONNRESET') handshake.fail(handshake.reasonOfClose());
    else {
      const code = errorName(error);
      const hint = keyType === undefined ? pskHint(code) : cipherHint(code, keyType, socket.getSharedSigalgs() ?? []);
      handshake.fail(failureReason(code), undefined, hint);
    }
  }

  /**
   * Node keeps the underlying socket in `_parent`. If that is missing, the peer is dropped, never accepted unchecked.
   */
  private handshakeOf(socket: TLSSocket): Handshake | undefined {
    const below: unknown = Reflect.get(socket, '_parent');
    return typeof below === 'object' && below !== null ? this.under.get(below) : undefined;
  }
}

/** Judges connected peers by the files of a server as they are now. Throws TRANSPORT-TLS if those are unusable. */
export function peerJudge(tls: TlsServerOptions): PeerJudge {
  const keys = tls.psk ? readPskFile(tls.psk.file) : null;
  const revocations = revocationsOf(tls);
  const revokes = (proof: PeerProof): boolean =>
    'key' in proof ? keys?.get(proof.identity)?.equals(proof.key) !== true : revocations?.revokes(proof.chain) === true;
  return { tls, revokes };
}

/** Server options that look up the key for an identity. Throws TRANSPORT-TLS if the file is unusable. */
function pskServer(psk: NonNullable<TlsServerOptions['psk']>, identities: WeakMap<object, UsedKey>): TlsOptions {
  const keys = readPskFile(psk.file);
  return {
    pskIdentityHint: psk.hint ?? undefined,
    pskCallback: (socket, identity) => {
      const key = keys.get(identity);
      if (key === undefined) return null;
      identities.set(socket, { identity, key });
      return key;
    },
  };
}

function factsOf(certificate: X509Certificate | undefined): CertificateFacts | undefined {
  return certificate && certificateFacts(certificate);
}

function ignore(): void {}

/** Whether the input of a paused socket has ended. Node.js would tell only in the next round of the event loop. */
function hasLeft(socket: Socket): boolean {
  if (socket.readableLength > 0) return false;
  const next = Buffer.alloc(1);
  try {
    if (readSync(descriptorOf(socket), next) === 0) return true;
    socket.unshift(next);
    return false;
  } catch (error) {
    return errorName(error as Error) === 'ECONNRESET';
  }
}

function contextFor(name: string, contexts: ReadonlyMap<string, SecureContext>): SecureContext | undefined {
  const lower = name.toLowerCase();
  const exact = contexts.get(lower);
  if (exact !== undefined) return exact;
  const dot = lower.indexOf('.');
  return dot < 0 ? undefined : contexts.get(`*${lower.slice(dot)}`);
}

class TlsListener implements Listener {
  private readonly options: TlsListenerOptions;
  private readonly acceptor: Acceptor;
  private door: TlsDoor | null = null;

  constructor(options: TlsListenerOptions) {
    this.options = options;
    this.acceptor = new Acceptor({
      ...options,
      onSocket: (socket) => socket.destroy(),
      onHandshake: (handshake) => this.door?.begin(handshake),
    });
  }

  async start(): Promise<Bound[]> {
    const { tls, names = NO_NAMES, handshakeTimeoutMs, host, port } = this.options;
    this.door = new TlsDoor(
      tls,
      names,
      handshakeTimeoutMs,
      (handshake, socket, info) => this.take(handshake, socket, info),
      this.options.tlsPeers,
    );
    return boundAs('tls', await this.acceptor.bindHost(bareHost(host), port));
  }

  stop(): Promise<void> {
    return this.acceptor.close();
  }

  private take(handshake: Handshake, socket: TLSSocket, info: TlsInfo): void {
    if (!handshake.finish()) return;
    this.options.accept(new StreamConnection('tls', socket, handshake.peer, info, handshake.socket));
  }
}

/** A listener for TLS over TCP. Files are read by start(), which throws TRANSPORT-TLS when they cannot be used. */
export function listenTls(options: TlsListenerOptions): Listener {
  return new TlsListener(options);
}
