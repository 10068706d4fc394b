// The connections that a client certificate or a pre-shared key has let in, so that revoking one ends them. One
// register serves all of a gateway's servers, and outlives each, as their connections do. It loads no TLS code.
import type { Socket } from 'node:net';
import type { TlsServerOptions } from '../transport.ts';

/** A certificate as a revocation list names it, in hex. */
export interface CertificateId {
  readonly issuer: string;
  readonly serial: string;
}

export type PeerProof =
  /** The peer's certificate, and those that it has sent with it. */
  { readonly chain: readonly CertificateId[] } | { readonly identity: string; readonly key: Buffer };

/** What the files of one server say now. */
export interface PeerJudge {
  readonly tls: TlsServerOptions;
  revokes(proof: PeerProof): boolean;
}

interface ProvenPeer {
  readonly tls: TlsServerOptions;
  readonly proof: PeerProof;
}

export class TlsPeers {
  private readonly peers = new Map<Socket, ProvenPeer>();

  get isEmpty(): boolean {
    return this.peers.size === 0;
  }

  add(socket: Socket, tls: TlsServerOptions, proof: PeerProof): void {
    if (socket.destroyed) return;
    if (!this.peers.has(socket)) socket.once('close', () => this.peers.delete(socket));
    this.peers.set(socket, { tls, proof });
  }

  /** A peer is judged by the server that let it in. If a reload has given that one other files, by its successors. */
  revoked(judges: readonly PeerJudge[]): Socket[] {
    return [...this.peers].flatMap(([socket, { tls, proof }]) => {
      const own = judges.filter((judge) => hasSameFiles(judge.tls, tls));
      if (own.length > 0) return own[0].revokes(proof) ? [socket] : [];
      // A list names a certificate wherever it is used, but a file of keys lacks the keys of all other servers.
      const others = judges.filter((judge) => Boolean(judge.tls.psk) === 'key' in proof);
      const isRevoked = (judge: PeerJudge): boolean => judge.revokes(proof);
      return ('key' in proof ? others.every(isRevoked) : others.some(isRevoked)) ? [socket] : [];
    });
  }
}

function hasSameFiles(a: TlsServerOptions, b: TlsServerOptions): boolean {
  return a.cacertfile === b.cacertfile && a.crlfile === b.crlfile && a.psk?.file === b.psk?.file;
}
