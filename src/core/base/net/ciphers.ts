// Default cipher suites of the gateway's servers. Ephemeral key exchange and authenticated encryption only: no RSA key
// exchange, no CBC. Used by transport/tls/certificate.ts. Sources: RFC 9325 sections 4.1 and 4.2, RFC 8446 appendix
// B.4.

/** In OpenSSL notation. Includes ChaCha20 for embedded clients without hardware AES. */
export const SERVER_CIPHERS: string = [
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'TLS_AES_128_GCM_SHA256',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
].join(':');

/**
 * Suites for pre-shared keys (RFC 4279, 5487, 5489; RFC 8446 section 2.2), forward secrecy first. Small devices support
 * only the last ones. TLS 1.3 keys use SHA-256.
 */
export const PSK_CIPHERS: string = [
  'TLS_AES_128_GCM_SHA256',
  'TLS_CHACHA20_POLY1305_SHA256',
  'ECDHE-PSK-CHACHA20-POLY1305',
  'ECDHE-PSK-AES128-CBC-SHA256',
  'ECDHE-PSK-AES256-CBC-SHA384',
  'PSK-AES128-GCM-SHA256',
  'PSK-AES256-GCM-SHA384',
  'PSK-CHACHA20-POLY1305',
  'PSK-AES128-CCM',
  'PSK-AES128-CCM8',
  'PSK-AES128-CBC-SHA256',
  'PSK-AES256-CBC-SHA384',
  'PSK-AES128-CBC-SHA',
  'PSK-AES256-CBC-SHA',
].join(':');

/** Satisfies RFC 4279 section 5.3; OpenSSL accepts nothing longer. */
const LONGEST_KEY_BYTES = 256;

/** Decodes a hexadecimal pre-shared key. Returns an error message if it is invalid. */
export function pskBytes(text: string): Buffer | string {
  if (!/^(?:[0-9a-f]{2})+$/i.test(text)) return 'a key of an even number of hexadecimal digits expected';
  const key = Buffer.from(text, 'hex');
  return key.length > LONGEST_KEY_BYTES ? `a key has at most ${LONGEST_KEY_BYTES} bytes` : key;
}
