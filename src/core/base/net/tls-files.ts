// Reads and checks certificates, keys and CA folders, and builds the TLS context of a client.
// Shared by transport/ and outbound/. Errors are TRANSPORT-TLS and name the file at fault. Source: RFC 7468.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, type SecureContext, type SecureVersion } from 'node:tls';
import { errorText, GatewayError } from '../errors.ts';
import { readRegularFile } from '../system/regular-file.ts';
import { PHRASES, phrase } from '../text/phrases.ts';
import { decodeText } from '../text/user-text.ts';
import { PSK_CIPHERS } from './ciphers.ts';
import { isPemText } from './pem.ts';
import { HASHED_NAME, systemAuthorities } from './system-cas.ts';
import { ciphersFor } from './weak-keys.ts';

/** TLS client settings; keys and certificates are paths or inline PEM. */
export interface ClientTls {
  readonly ca: string | null;
  readonly cert: string | null;
  readonly key: string | null;
  readonly keyPassword: string | null;
  readonly verify: boolean;
  readonly serverName: string | null;
  readonly verifyName?: boolean;
  readonly minVersion?: SecureVersion | null;
  readonly ciphers?: string | null;
  readonly psk?: string | null;
  readonly pskIdentity?: string | null;
}

const CERTIFICATE = '-----BEGIN CERTIFICATE-----';
const CERTIFICATE_END = '-----END CERTIFICATE-----';

/** Inline PEM may contain a private key, so it must never appear in an error. */
export function failure(file: string, what: string, cause?: unknown): GatewayError {
  return new GatewayError('TRANSPORT-TLS', `${nameOf(file)}: ${what}`, cause);
}

export function nameOf(file: string): string {
  return isPemText(file) ? 'PEM text' : file;
}

export function readText(file: string, wanted: string, what: string): string {
  let text: string;
  try {
    text = isPemText(file) ? file : decodeText(readRegularFile(file));
  } catch (error) {
    throw failure(file, errorText(error), error);
  }
  if (!text.includes(wanted)) throw failure(file, phrase('holdsNo', { what }));
  return text;
}

/** Reads a PEM file and checks that each certificate parses. */
export function readCertificates(file: string): string {
  const text = readText(file, CERTIFICATE, PHRASES.certificate);
  for (let at = text.indexOf(CERTIFICATE); at >= 0; at = text.indexOf(CERTIFICATE, at + 1)) {
    const end = text.indexOf(CERTIFICATE_END, at);
    if (end < 0) throw failure(file, 'a certificate is cut off');
    try {
      new X509Certificate(text.slice(at, end + CERTIFICATE_END.length));
    } catch (error) {
      throw failure(file, `a certificate cannot be read: ${errorText(error)}`, error);
    }
  }
  return text;
}

/** Reads CA certificates from a PEM file or a folder of hashed names. */
export function readAuthorities(path: string): string {
  if (isPemText(path)) return readCertificates(path);
  let names: string[];
  try {
    if (!statSync(path).isDirectory()) return readCertificates(path);
    names = readdirSync(path);
  } catch (error) {
    if (error instanceof GatewayError) throw error;
    throw failure(path, errorText(error), error);
  }
  const hashed = names.filter((name) => HASHED_NAME.test(name)).sort();
  if (hashed.length === 0) throw failure(path, 'holds no certificate under a hashed name; `openssl rehash` makes them');
  return hashed.map((name) => readCertificates(join(path, name))).join('\n');
}

/**
 * Whether a server takes an intermediate certificate from `authorities`, as OpenSSL does for a `certfile` without a
 * chain. False if the files cannot be read.
 */
export function completesChain(authorities: string, certfile: string): boolean {
  const parse = (text: string): X509Certificate[] =>
    text
      .split(CERTIFICATE)
      .slice(1)
      .map((rest) => new X509Certificate(CERTIFICATE + rest));
  try {
    const [own, ...chain] = parse(readCertificates(certfile));
    const isIntermediate = (one: X509Certificate): boolean => own.checkIssued(one) && !one.checkIssued(one);
    return chain.length === 0 && parse(readAuthorities(authorities)).some(isIntermediate);
  } catch {
    return false;
  }
}

export function readKey(file: string, passphrase: string | null): string {
  const text = readText(file, 'PRIVATE KEY-----', PHRASES.privateKey);
  try {
    createPrivateKey(passphrase === null ? { key: text } : { key: text, passphrase });
  } catch (error) {
    throw failure(file, `the private key cannot be read: ${errorText(error)}`, error);
  }
  return text;
}

/** A client's context; without a CA file, it trusts the CAs of the system and of Node.js. Throws TRANSPORT-TLS. */
export function clientContext(options: ClientTls): SecureContext {
  const ca = options.ca === null ? undefined : readAuthorities(options.ca);
  if ((options.cert === null) !== (options.key === null))
    throw failure(options.cert ?? options.key ?? '', 'a client certificate needs both cert and key');
  const cert = options.cert === null ? undefined : readCertificates(options.cert);
  const key = options.key === null ? undefined : readKey(options.key, options.keyPassword);
  try {
    const context = createSecureContext({
      cert,
      key,
      ca,
      passphrase: options.keyPassword ?? undefined,
      minVersion: options.minVersion ?? 'TLSv1.2',
      ciphers: ciphersFor(options.ciphers ?? (options.psk ? PSK_CIPHERS : undefined), cert, ca),
    });
    if (ca === undefined && options.verify && !options.psk)
      for (const pem of systemAuthorities()) context.context.addCACert(pem);
    return context;
  } catch (error) {
    throw failure(options.cert ?? options.ca ?? '', errorText(error), error);
  }
}
