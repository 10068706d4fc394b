// The subject or issuer of a certificate as one line. Source: RFC 2253.

/**
 * OpenSSL escapes values per RFC 2253 and writes one RDN per line, least specific first. An empty name is undefined,
 * despite its declared type.
 */
export function distinguishedName(lines: string | undefined, separator = ','): string {
  return (lines ?? '').split('\n').filter(Boolean).reverse().join(separator);
}
