// Finds the certificate authorities that the operating system trusts. Node.js trusts only the list it was built with,
// which lacks a company's own CA. Source: openssl-env(7), update-ca-certificates(8).

import { delimiter, join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { namesOrEmpty, textOrEmpty } from '../system/optional-files.ts';

/** The bundles of Debian and Alpine, Red Hat, SUSE, and of macOS and the BSDs. */
const BUNDLES: readonly string[] = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
const FOLDER = '/etc/ssl/certs';
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** OpenSSL's file names in a CA folder: the hash of the subject name. */
export const HASHED_NAME = /^[0-9a-f]{8}\.\d{1,4}$/;

/**
 * The system's CAs that Node.js does not know, one PEM text each; parsing all of them would take several times as
 * long. Includes NODE_EXTRA_CA_CERTS, which Node.js 20 forgets once a context has further CAs. Never throws.
 */
export function systemAuthorities(env: Readonly<Record<string, string | undefined>> = process.env): string[] {
  const texts = [
    ...(env.SSL_CERT_FILE ? [env.SSL_CERT_FILE] : BUNDLES),
    ...(env.SSL_CERT_DIR || FOLDER).split(delimiter).flatMap(hashedFiles),
    ...(env.NODE_EXTRA_CA_CERTS ? [env.NODE_EXTRA_CA_CERTS] : []),
  ].map(textOrEmpty);
  const found = new Map(texts.flatMap((text) => text.match(CERTIFICATE) ?? []).map((pem) => [unwrapped(pem), pem]));
  for (const pem of rootCertificates) found.delete(unwrapped(pem));
  return [...found.values()];
}

function unwrapped(pem: string): string {
  return pem.replace(/\s+/g, '');
}

function hashedFiles(folder: string): string[] {
  return namesOrEmpty(folder).flatMap((name) => (HASHED_NAME.test(name) ? [join(folder, name)] : []));
}
