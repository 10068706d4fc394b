// Inspects a TLS server's certificate: names, validity and whether it would be trusted. Uses a separate connection that
// sends nothing after the handshake, so an untrusted server learns nothing. Source: RFC 5280, Node's verification
// codes.
import type { X509Certificate } from 'node:crypto';
import { isIP, type Socket } from 'node:net';
import { checkServerIdentity, connect } from 'node:tls';
import { GatewayError } from '../../base/errors.ts';
import { clientContext } from '../../base/net/tls-files.ts';
import { cutText } from '../../base/text/cut.ts';
import { distinguishedName } from '../../credentials/distinguished-name.ts';
import { cut, handshakeText, isCut } from '../../outbound/tls.ts';
import type { CertificateFacts, TlsClientOptions } from '../transport.ts';

export interface TlsLook {
  readonly version: string;
  readonly cipher: string;
  /** null if the server presented none. */
  readonly certificate: CertificateFacts | null;
  /** null if trusted, otherwise Node's code, such as CERT_HAS_EXPIRED. */
  readonly distrust: string | null;
}

const WRONG_NAME = 'ERR_TLS_CERT_ALTNAME_INVALID';
/** Maximum length of a displayed name. */
const MAX_TEXT = 300;
const MAX_NAMES = 20;

export function certificateFacts(certificate: X509Certificate): CertificateFacts {
  const alternatives = certificate.subjectAltName ?? '';
  // "DNS:a, IP Address:10.0.0.1"; others are of no use for a host.
  const names = [...alternatives.matchAll(/(?:DNS|IP Address):([^,"\s]{1,253})/g)].map((found) => found[1]);
  return {
    subject: cutText(distinguishedName(certificate.subject, ', '), MAX_TEXT),
    issuer: cutText(distinguishedName(certificate.issuer, ', '), MAX_TEXT),
    names: names.slice(0, MAX_NAMES),
    validFrom: Date.parse(certificate.validFrom),
    validTo: Date.parse(certificate.validTo),
    fingerprint: certificate.fingerprint256.replaceAll(':', '').toLowerCase(),
  };
}

function codeOf(error: unknown): string {
  if (error instanceof Error && 'code' in error) return String(error.code);
  return String(error ?? '');
}

/**
 * Performs a handshake on a connected socket, then closes it. Rejects with TRANSPORT-TLS if local files are unusable or
 * the handshake fails for a reason other than trust.
 */
export function lookAtTls(socket: Socket, tls: TlsClientOptions, host: string, alpn?: readonly string[]) {
  return new Promise<TlsLook>((resolve, reject) => {
    const name = tls.serverName ?? host;
    let isNamed = true;
    const secured = connect({
      socket,
      secureContext: clientContext(tls),
      rejectUnauthorized: false,
      servername: isIP(name) === 0 ? name : undefined,
      // Record a name mismatch for the result instead of failing the handshake.
      checkServerIdentity: (_, shown) => {
        isNamed = tls.verifyName === false || checkServerIdentity(name, shown) === undefined;
        return undefined;
      },
      ALPNProtocols: alpn === undefined ? undefined : [...alpn],
    });
    const fail = (error: Error): void =>
      reject(isCut(error) ? cut(name, error) : new GatewayError('TRANSPORT-TLS', handshakeText(error), error));
    secured.on('error', fail);
    secured.once('close', () => reject(cut(name)));
    secured.once('secureConnect', () => {
      const certificate = secured.getPeerX509Certificate();
      resolve({
        version: secured.getProtocol() ?? '',
        cipher: secured.getCipher().name,
        certificate: certificate === undefined ? null : certificateFacts(certificate),
        distrust: secured.authorized ? (isNamed ? null : WRONG_NAME) : codeOf(secured.authorizationError),
      });
      secured.destroy();
    });
  });
}
