// TLS for the HTTPS server of the console, by the same rules as for listeners: files checked, revocation lists over
// chains, OCSP stapling. Loaded by gateway/console.ts when http_server has a tls block.
import type { TLSSocket } from 'node:tls';
import { revocationsOf, serverMaterial, sessionContextOf } from './certificate.ts';
import { paceHandshakes } from './handshaketurns.ts';
import { staplerOf } from './staple.ts';
import type { HttpsContext, TlsServerOptions } from './transport.ts';

/** Reads all files. Throws TRANSPORT-TLS. */
export function httpsContext(given: TlsServerOptions): HttpsContext {
  const tls = { ...given, failIfNoPeerCert: given.verifyPeer && given.failIfNoPeerCert };
  const revocations = revocationsOf(tls);
  // A certificate that is shown must be good, also where showing none is allowed.
  const admits = (socket: TLSSocket): boolean => {
    const peer = socket.getPeerX509Certificate();
    if (peer === undefined) return !tls.failIfNoPeerCert;
    return socket.authorized && (revocations?.refusal(peer, socket.isSessionReused(), Date.now()) ?? null) === null;
  };
  const peers = { requestCert: tls.verifyPeer, rejectUnauthorized: tls.failIfNoPeerCert };
  const options = { ...serverMaterial(tls), sessionIdContext: sessionContextOf(tls), ...peers };
  return {
    options,
    admits,
    paceHandshakes,
    staple: staplerOf(tls) ?? ((_certificate, _issuer, done) => done(null, null)),
  };
}
