// Maps OpenSSL and Node handshake errors to stable reasons for metrics and logs. Called by tls.ts. Pure. Source:
// OpenSSL's reason names as Node reports them (ERR_SSL_...), X509_verify_cert_error_string(3).

/** Substrings of OpenSSL error codes and their reasons; the first match wins. */
const CODES: readonly (readonly [part: string, reason: string])[] = [
  ['ERR_TLS_HANDSHAKE_TIMEOUT', 'handshake-timeout'],
  ['UNKNOWN_CA', 'tls-alert-unknown-ca'],
  ['ALERT_PROTOCOL_VERSION', 'tls-old-version'],
  ['ALERT_BAD_CERTIFICATE', 'tls-alert-certificate'],
  ['ALERT_CERTIFICATE', 'tls-alert-certificate'],
  ['ALERT', 'tls-alert'],
  ['UNSUPPORTED_PROTOCOL', 'tls-old-version'],
  ['VERSION_TOO_LOW', 'tls-old-version'],
  ['NO_PROTOCOLS_AVAILABLE', 'tls-old-version'],
  ['WRONG_VERSION_NUMBER', 'plain-on-tls'],
  ['HTTP_REQUEST', 'plain-on-tls'],
  ['HTTPS_PROXY_REQUEST', 'plain-on-tls'],
  ['PACKET_LENGTH_TOO_LONG', 'plain-on-tls'],
  ['NO_SHARED_CIPHER', 'tls-no-shared-cipher'],
  ['NO_SUITABLE', 'tls-no-shared-cipher'],
  ['NO_SHARED_GROUP', 'tls-no-shared-cipher'],
  ['PEER_DID_NOT_RETURN_A_CERTIFICATE', 'tls-no-certificate'],
  ['NO_APPLICATION_PROTOCOL', 'tls-alpn'],
];

/** The reason for a handshake error code; "tls-handshake" if the code is unknown. */
export function failureReason(code: string): string {
  for (const [part, reason] of CODES) if (code.includes(part)) return reason;
  return 'tls-handshake';
}

/**
 * Why a peer shares no suite with a certificate's kind of key. Node.js shows the signatures that the peer accepts, but
 * not its suites, so weaker ones are advised only if the key is of the kind that it most likely speaks.
 */
export function cipherHint(code: string, keyType: string, signatures: readonly string[]): string | undefined {
  if (!/NO_SHARED_CIPHER|NO_SUITABLE_SIGNATURE/.test(code)) return undefined;
  const [rsa, ecdsa] = ['RSA', 'ECDSA'].map((kind) => signatures.some((one) => one.startsWith(kind)));
  if (code.endsWith('CIPHER') && keyType === (ecdsa && !rsa ? 'ec' : 'rsa'))
    return 'ciphers = "DEFAULT" on the listener also offers CBC and RSA key exchange';
  const other = keyType === 'rsa' ? 'ECDSA' : 'RSA';
  const cause = `the device offers none of the listener's ciphers for its ${keyType.toUpperCase()} certificate`;
  return `${cause}; if it speaks only ${other}, it needs an ${other} certificate`;
}

/** Keeps every default suite, so that no other device is shut out. */
const WITH_CCM8 = 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:PSK:!eNULL:@SECLEVEL=0';

/** The same for a listener with pre-shared keys. OpenSSL 3.5, in Node.js 24, allows CCM8 only at security level 0. */
export function pskHint(code: string): string | undefined {
  // In TLS 1.3 an unknown identity makes OpenSSL look for a certificate instead.
  if (/PSK_IDENTITY_NOT_FOUND|NO_SUITABLE_SIGNATURE/.test(code)) return "psk_file does not have the device's identity";
  if (/BAD_RECORD_MAC|CIPHER_OPERATION_FAILED|BINDER_DOES_NOT_VERIFY/.test(code))
    return "the device's key differs from the one in psk_file";
  if (!code.includes('NO_SHARED_CIPHER')) return undefined;
  const cause = "the device offers none of the listener's ciphers for pre-shared keys";
  return `${cause}; on Node.js 24, PSK-AES128-CCM8 needs ciphers = "${WITH_CCM8}"`;
}

const VERIFY: ReadonlyMap<string, string> = new Map([
  ['UNABLE_TO_GET_ISSUER_CERT', 'tls-unknown-ca'],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', 'tls-unknown-ca'],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'tls-unknown-ca'],
  ['SELF_SIGNED_CERT_IN_CHAIN', 'tls-unknown-ca'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'tls-unknown-ca'],
  ['CERT_UNTRUSTED', 'tls-unknown-ca'],
  ['CERT_HAS_EXPIRED', 'tls-expired'],
  ['CERT_NOT_YET_VALID', 'tls-not-yet-valid'],
  ['CERT_REVOKED', 'tls-revoked'],
  ['INVALID_PURPOSE', 'tls-purpose'],
  ['UNABLE_TO_GET_CRL', 'tls-crl'],
  ['CRL_HAS_EXPIRED', 'tls-crl'],
  ['CRL_NOT_YET_VALID', 'tls-crl'],
  ['CRL_SIGNATURE_FAILURE', 'tls-crl'],
]);

/** The reason for a peer certificate that failed verification. */
export function verifyReason(code: string): string {
  return VERIFY.get(code) ?? 'tls-bad-certificate';
}
