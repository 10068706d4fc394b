// Keys and certificates in the configuration: a path or inline PEM. Called by their readers
// (transport/tls/certificate.ts, webhook/webhook.ts) and by the schema, which never shows a private key. Source:
// RFC 7468.

/** Whether a value is inline PEM rather than a path. */
export function isPemText(value: string): boolean {
  return value.trimStart().startsWith('-----BEGIN ');
}

const PRIVATE = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----/;

/** Whether a PEM text holds a private key. */
export function holdsPrivateKey(value: string): boolean {
  return PRIVATE.test(value);
}
