// The client side of a TLS handshake, on a socket that socket.ts has opened. Tells a cut connection, which is worth
// another attempt, from a peer that is not trusted. Source: RFC 8446, RFC 6066 section 3 (SNI), RFC 7301 (ALPN).

import { isIP, type Socket } from 'node:net';
import { type ConnectionOptions, checkServerIdentity, connect, type SecureContext, type TLSSocket } from 'node:tls';
import { errorCode, errorText, GatewayError } from '../base/errors.ts';
import { pskBytes } from '../base/net/ciphers.ts';
import { UntrustedPeer } from '../base/net/system-tls.ts';
import { type ClientTls, clientContext } from '../base/net/tls-files.ts';
import { TlsSource } from '../base/net/tls-source.ts';
import { weakChainHint } from '../base/net/weak-keys.ts';
import { PHRASES } from '../base/text/phrases.ts';

export interface SecureOptions {
  /** The dialed host, which the certificate must match unless serverName is set. */
  readonly host: string;
  readonly alpn?: readonly string[];
  /** From contextSource(); absent: the files are read now. */
  readonly context?: SecureContext;
}

/** For clients that connect often: builds the context once, and again when its files change. */
export function contextSource(tls: ClientTls): TlsSource<SecureContext> {
  return new TlsSource(tls, () => clientContext(tls));
}

/**
 * Rejects with TRANSPORT-DIAL if the connection ends during the handshake, with UntrustedPeer if the certificate fails
 * verification, otherwise with TRANSPORT-TLS. To time out, the caller destroys `socket`.
 */
export function secure(socket: Socket, tls: ClientTls, options: SecureOptions): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const psk = pskClient(tls);
    const verifies = tls.verify || psk !== null;
    const name = tls.serverName ?? options.host;
    const secured = connect({
      socket,
      secureContext: options.context ?? clientContext(tls),
      rejectUnauthorized: verifies,
      // SNI carries names, never addresses (RFC 6066 section 3); both are checked against the certificate.
      servername: isIP(name) === 0 ? name : undefined,
      checkServerIdentity: (_, certificate) =>
        tls.verifyName === false ? undefined : checkServerIdentity(name, certificate),
      ALPNProtocols: options.alpn === undefined ? undefined : [...options.alpn],
      ...psk,
    });
    let hint: string | undefined;
    secured.prependOnceListener('secure', () => {
      hint = weakChainHint(secured);
    });
    const fail = (error: Error): void => {
      secured.destroy();
      if (secured.authorizationError)
        reject(new UntrustedPeer(`${name}: ${hint ?? errorText(error) + chainHint(error)}`, error));
      else reject(isCut(error) ? cut(name, error) : handshakeError(name, error));
    };
    const onClose = (): void => reject(cut(name));
    secured.on('error', () => {});
    secured.once('error', fail).once('close', onClose);
    secured.once('secureConnect', () => {
      if (verifies && !secured.authorized) {
        fail(new Error('the certificate was not verified'));
        return;
      }
      secured.removeListener('error', fail).removeListener('close', onClose);
      resolve(secured);
    });
  });
}

/** Whether the network, and not TLS, ended a handshake. */
export function isCut(error: NodeJS.ErrnoException): boolean {
  return /^E[A-Z]+$/.test(error.code ?? '') && error.code !== 'EPROTO';
}

export function cut(name: string, cause?: Error): GatewayError {
  return new GatewayError('TRANSPORT-DIAL', `${name}: the connection was closed during the TLS handshake`, cause);
}

/** What to add to the error if the server has sent only its own certificate, and its issuer is unknown; else "". */
export function chainHint(error: Error): string {
  return errorCode(error) === 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' ? `; ${PHRASES.loneCertificate}` : '';
}

/** Explains a handshake that has failed for another reason than trust. */
export function handshakeText(error: NodeJS.ErrnoException): string {
  if (!/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/.test(error.code ?? '')) return errorText(error);
  return `${errorText(error).trimEnd()}; the server does not seem to speak TLS on this port`;
}

function handshakeError(name: string, error: Error): GatewayError {
  return new GatewayError('TRANSPORT-TLS', `${name}: ${handshakeText(error)}`, error);
}

/** A server that presents a certificate has not used the pre-shared key and is refused. */
function pskClient({ psk, pskIdentity }: ClientTls): ConnectionOptions | null {
  if (!psk) return null;
  const key = pskBytes(psk);
  if (typeof key === 'string') throw new GatewayError('TRANSPORT-TLS', key);
  return {
    pskCallback: () => ({ psk: key, identity: pskIdentity ?? '' }),
    checkServerIdentity: (_, certificate) =>
      Object.keys(certificate ?? {}).length === 0 ? undefined : new Error('the server did not use the key'),
  };
}
