// TLS for the console's HTTPS server, with the same rules as listeners. Validates files, checks chains against
// revocation lists and staples OCSP. Loaded by web/console.ts when http_server has a tls block.
import type { TLSSocket } from 'node:tls';
import { TlsSource } from '../../base/net/tls-source.ts';
import type { HttpsContext, TlsServerOptions } from '../transport.ts';
import { revocationsOf, serverMaterial, sessionContextOf } from './certificate.ts';
import { paceHandshakes } from './handshake-pacer.ts';
import type { TlsPeers } from './peers.ts';
import { chainOf } from './revocations.ts';
import { staplerOf } from './staple.ts';

/** Reads all files. Throws TRANSPORT-TLS. */
export function httpsContext(tls: TlsServerOptions, peers?: TlsPeers): HttpsContext {
  const source: TlsSource<HttpsContext> = new TlsSource(tls, () => ({
    ...read(tls, peers),
    renewed: () => source.current(),
  }));
  return source.current();
}

function read(given: TlsServerOptions, connected?: TlsPeers): Omit<HttpsContext, 'renewed'> {
  const tls = { ...given, failIfNoPeerCert: given.verifyPeer && given.failIfNoPeerCert };
  const revocations = revocationsOf(tls);
  // A presented certificate must be valid, even if certificates are optional.
  const admits = (socket: TLSSocket): boolean => {
    const peer = socket.getPeerX509Certificate();
    if (peer === undefined) return !tls.failIfNoPeerCert;
    if (!socket.authorized || revocations?.refusal(peer, socket.isSessionReused(), Date.now())) return false;
    connected?.add(socket, tls, { chain: chainOf(peer) });
    return true;
  };
  const peers = { requestCert: tls.verifyPeer, rejectUnauthorized: tls.failIfNoPeerCert };
  const options = { ...serverMaterial(tls), sessionIdContext: sessionContextOf(tls, revocations), ...peers };
  return {
    options,
    admits,
    paceHandshakes,
    staple: staplerOf(tls) ?? ((_certificate, _issuer, done) => done(null, null)),
  };
}
