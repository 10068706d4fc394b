// RSA keys below 2,048 bits, and weak signatures. Node.js 24 runs OpenSSL at security level 2, which refuses such keys
// anywhere in a chain; earlier versions run it at level 1. Both levels refuse signatures made with SHA-1 or MD5.
// Source: SSL_CTX_set_security_level(3).
import { X509Certificate } from 'node:crypto';
import tls, { type TLSSocket } from 'node:tls';

export const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;

/** The size of the first weak key among the certificates in these PEM texts. */
export function weakBits(...texts: readonly unknown[]): number | undefined {
  return texts
    .join('')
    .match(PEM_CERTIFICATE)
    ?.map(bitsOf)
    .find((bits) => bits < 2048);
}

function bitsOf(pem: string): number {
  try {
    return new X509Certificate(pem).publicKey.asymmetricKeyDetails?.modulusLength ?? Number.NaN;
  } catch {
    // OpenSSL reports an unusable certificate when it needs it.
    return Number.NaN;
  }
}

/** Lowers the security level of `ciphers` to 1 if a configured certificate needs that. A given level stays. */
export function ciphersFor(ciphers: string | undefined, ...texts: readonly unknown[]): string | undefined {
  if (ciphers?.includes('@SECLEVEL') || weakBits(...texts) === undefined) return ciphers;
  // OpenSSL takes a level only beside a suite of TLS 1.2. This one cannot be chosen without a pre-shared key.
  return `${ciphers ?? tls.DEFAULT_CIPHERS}:PSK-AES128-GCM-SHA256:@SECLEVEL=1`;
}

/** What helps if the peer's chain has failed over a weak key or signature. Call while the socket is open. */
export function weakChainHint(socket: TLSSocket, peer?: X509Certificate): string | undefined {
  // The public error code is only UNSPECIFIED.
  const reason: string = Reflect.get(socket, '_handle')?.verifyError()?.message ?? '';
  if (reason.includes('digest algorithm too weak'))
    return `the peer's chain has a signature made with SHA-1 or MD5; renew it with SHA-256, or set ${ciphersAt(0)}`;
  if (!reason.includes('key too weak')) return undefined;
  const chain: X509Certificate[] = [];
  for (let one = peer ?? socket.getPeerX509Certificate(); one !== undefined; one = one.issuerCertificate)
    chain.push(one);
  const bits = weakBits(...chain);
  if (bits === undefined) return undefined;
  const setting = ciphersAt(bits < 1024 ? 0 : 1);
  return `the peer's chain has an RSA key of ${bits} bits; renew it with 2048 bits, or set ${setting}`;
}

function ciphersAt(level: number): string {
  return `ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20:@SECLEVEL=${level}"`;
}
