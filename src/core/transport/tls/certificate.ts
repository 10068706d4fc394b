// TLS contexts and peer certificates. Reads and validates keys and certificates (files or inline PEM), builds contexts
// from them, and extracts a peer certificate's fields. Fails closed: a file without the expected certificate, key or
// CRL is an error, because TLS would silently take empty text to mean "none" or "the system CAs". Source: RFC 2253
// (subject), RFC 7468 (PEM), Node's tls.createSecureContext.
import { constants, createHash, randomBytes, type X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { errorText } from '../../base/errors.ts';
import { PSK_CIPHERS, SERVER_CIPHERS } from '../../base/net/ciphers.ts';
import { failure, nameOf, readAuthorities, readCertificates, readKey, readText } from '../../base/net/tls-files.ts';
import { ciphersFor } from '../../base/net/weak-keys.ts';
import { readRegularFile } from '../../base/system/regular-file.ts';
import { PHRASES } from '../../base/text/phrases.ts';
import { distinguishedName } from '../../credentials/distinguished-name.ts';
import type { PeerCertificate, TlsInfo, TlsServerOptions } from '../transport.ts';
import { PSK_OPTIONS } from './psk.ts';
import { Revocations } from './revocations.ts';

const LIST = '-----BEGIN X509 CRL-----';

/**
 * Reads a server's context options and checks that they work together. Throws TRANSPORT-TLS naming the file.
 * @param named its other certificates, which run at the security level of this context
 */
export function serverMaterial(options: TlsServerOptions, named: readonly unknown[] = []): SecureContextOptions {
  const { cacertfile, keyPassword, psk } = options;
  const versions = { minVersion: options.minVersion ?? 'TLSv1.2' } as const;
  if (psk)
    return checked(psk.file, { ...versions, ciphers: options.ciphers ?? PSK_CIPHERS, secureOptions: PSK_OPTIONS });
  const verify = verifiesPeers(options);
  if (verify && cacertfile === null)
    throw failure(options.certfile, 'verifying client certificates requires cacertfile');
  const cert = readCertificates(options.certfile);
  const key = readKey(options.keyfile, keyPassword);
  const ca = cacertfile === null ? undefined : readAuthorities(cacertfile);
  const material: SecureContextOptions = {
    cert,
    key,
    ca,
    passphrase: keyPassword ?? undefined,
    ...versions,
    ciphers: ciphersFor(options.ciphers ?? SERVER_CIPHERS, cert, ca, ...named),
    ...(options.curves ? { ecdhCurve: options.curves } : {}),
    ...(options.sessionTickets === false ? { secureOptions: constants.SSL_OP_NO_TICKET } : {}),
    ...(options.ticketKeys ? { ticketKeys: readTicketKeys(options.ticketKeys) } : {}),
  };
  return checked(options.certfile, material, ` (with ${nameOf(options.keyfile)})`);
}

const TICKET_KEYS_BYTES = 48;

/** Reads the name, HMAC key and AES key for session tickets. Throws TRANSPORT-TLS on an invalid file. */
function readTicketKeys(file: string): Buffer {
  let keys: Buffer;
  try {
    keys = readRegularFile(file);
  } catch (error) {
    throw failure(file, errorText(error), error);
  }
  if (keys.length !== TICKET_KEYS_BYTES)
    throw failure(
      file,
      `ticket keys are ${TICKET_KEYS_BYTES} bytes, as \`openssl rand ${TICKET_KEYS_BYTES}\` makes them`,
    );
  return keys;
}

/**
 * The session id context; sessions from another context are not resumed. With ticket keys, it is stable until they or
 * the verification settings change: a ticket must not bypass a new CRL. A resumed session has no chain, so where a list
 * can be verified only with one, sessions of other processes get a full handshake.
 */
export function sessionContextOf(options: TlsServerOptions, revocations: Revocations | null): string {
  const { cacertfile, crlfile, ticketKeys, verifyPeer, failIfNoPeerCert } = options;
  if (!ticketKeys || revocations?.needsChains() === true) return randomBytes(16).toString('hex');
  const hash = createHash('sha256').update(readTicketKeys(ticketKeys));
  hash.update(JSON.stringify([verifyPeer, failIfNoPeerCert, cacertfile === null ? null : readAuthorities(cacertfile)]));
  if (crlfile !== null) hash.update(readText(crlfile, LIST, PHRASES.revocationList));
  return hash.digest('hex').slice(0, 32);
}

function checked(file: string, material: SecureContextOptions, more = ''): SecureContextOptions {
  try {
    createSecureContext(material);
  } catch (error) {
    throw failure(file, `${errorText(error)}${more}`, error);
  }
  return material;
}

/** The revocation lists of the options, or null without any. Throws TRANSPORT-TLS when they cannot be used. */
export function revocationsOf(options: TlsServerOptions): Revocations | null {
  const { cacertfile, crlfile } = options;
  if (crlfile === null) return null;
  const lists = readText(crlfile, LIST, PHRASES.revocationList);
  const authorities = cacertfile === null ? '' : readAuthorities(cacertfile);
  try {
    return new Revocations(lists, authorities);
  } catch (error) {
    throw failure(crlfile, errorText(error), error);
  }
}

/** Requiring a certificate implies verifying it. */
export function verifiesPeers(options: TlsServerOptions): boolean {
  return options.verifyPeer || options.failIfNoPeerCert;
}

/** Details of a completed handshake. The peer certificate is included only if `verified`. */
export function tlsInfo(socket: TLSSocket, serverName: string | null, verified: boolean): TlsInfo {
  const certificate = verified ? socket.getPeerX509Certificate() : undefined;
  return {
    version: socket.getProtocol() ?? '',
    cipher: socket.getCipher().name,
    serverName,
    // false and null both mean that none was negotiated.
    alpn: socket.alpnProtocol || null,
    peer: certificate === undefined ? null : peerCertificate(certificate),
  };
}

function peerCertificate(certificate: X509Certificate): PeerCertificate {
  return {
    commonName: commonName(certificate),
    subject: distinguishedName(certificate.subject),
    fingerprint: certificate.fingerprint256.replaceAll(':', '').toLowerCase(),
    pem: certificate.toString(),
  };
}

/** The first common name; null if it is missing, empty, or contains a NUL (crafted to be ambiguous). */
function commonName(certificate: X509Certificate): string | null {
  const subject: unknown = certificate.toLegacyObject().subject;
  if (typeof subject !== 'object' || subject === null) return null;
  const names: unknown = Object.hasOwn(subject, 'CN') ? (subject as Record<string, unknown>).CN : undefined;
  const name: unknown = Array.isArray(names) ? names[0] : names;
  return typeof name === 'string' && name !== '' && !name.includes('\0') ? name : null;
}
