// Derives a user name from a TLS certificate. Called by authenticator.ts for listeners with use_identity_as_username.
// transport/ has already verified the certificate. A missing certificate or field yields no name.
import type { TlsInfo } from '../transport/transport.ts';

/** 'cn': the subject's common name; 'subject': the whole subject in RFC 2253 form. */
export type CertificateField = 'cn' | 'subject';

/** Maximum length of an MQTT string (MQTT 5.0 section 1.5.4). */
const LONGEST_BYTES = 65535;

/** Returns the name, or null if the certificate or the field is missing, or the name is not valid in MQTT. */
export function certificateName(tls: TlsInfo | null, field: CertificateField): string | null {
  const peer = tls?.peer ?? null;
  const psk = tls?.pskIdentity;
  if (peer === null && psk === undefined) return null;
  const name = psk ?? (field === 'cn' ? (peer?.commonName ?? null) : (peer?.subject ?? null));
  // Control characters would let a subject imitate another line of a log or rule file.
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  if (name === null || name === '' || /[\u0000-\u001f\u007f-\u009f]/.test(name)) return null;
  return Buffer.byteLength(name) > LONGEST_BYTES ? null : name;
}
