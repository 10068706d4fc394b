// Recognizes the refusals that last until a person acts: a wrong password, or a certificate that is not accepted.
// Sources: MQTT 5.0 section 3.2.2.2, 3.1.1 section 3.2.2.3; RFC 8446 section 4.4.2.4.
//
// With TLS 1.3 the client's handshake is over before the server has looked at the client's certificate. Its refusal
// therefore looks like a connection that is closed before CONNACK, and not every server sends an alert first.
import { X509Certificate } from 'node:crypto';
import { isPemText } from '../../../core/base/net/pem.ts';
import { readRegularFile } from '../../../core/base/system/regular-file.ts';
import { decodeText } from '../../../core/base/text/user-text.ts';
import * as codes from '../../../core/mqtt/reason.ts';
import type { DialTarget } from '../../../core/transport/transport.ts';

const LOCKOUT_CODES: ReadonlySet<number> = new Set([
  // Before 5.0: identifier rejected, bad user name or password, not authorized.
  ...[2, 4, 5],
  codes.CLIENT_IDENTIFIER_NOT_VALID,
  codes.BAD_USER_NAME_OR_PASSWORD,
  codes.NOT_AUTHORIZED,
  codes.BANNED,
  codes.BAD_AUTHENTICATION_METHOD,
]);

/** OpenSSL's codes for the alerts by which a server refuses a certificate, or asks for one. */
const CERTIFICATE_ALERT = /ALERT_\w*(CERTIFICATE|UNKNOWN_CA|ACCESS_DENIED)/;

/** Whether the code of a CONNACK refuses who the bridge is, rather than saying that the server is unavailable. */
export function isLockout(reasonCode: number): boolean {
  return LOCKOUT_CODES.has(reasonCode);
}

export interface CertificateDoubt {
  readonly text: string;
  /** False if the remote may have had another reason. */
  readonly certain: boolean;
}

/** What the client certificate has to do with a connection that ended for `reason` before CONNACK; null = nothing. */
export function certificateDoubt(target: DialTarget | null, reason: string, nowMs: number): CertificateDoubt | null {
  const tls = target !== null && 'tls' in target ? target.tls : null;
  if (!tls || tls.psk) return null;
  const certain = CERTIFICATE_ALERT.test(reason);
  const perhaps = certain ? '' : 'perhaps ';
  if (tls.cert === null)
    return { text: `${perhaps}it requires a client certificate: set ssl.certfile and ssl.keyfile`, certain };
  const name = `the client certificate ${isPemText(tls.cert) ? 'in ssl.certfile' : tls.cert}`;
  const invalidity = invalidityOf(tls.cert, nowMs);
  if (invalidity !== null) return { text: `${name} ${invalidity}`, certain: true };
  return { text: `${perhaps}it does not accept ${name}`, certain };
}

function invalidityOf(cert: string, nowMs: number): string | null {
  try {
    const { validFrom, validTo } = new X509Certificate(isPemText(cert) ? cert : decodeText(readRegularFile(cert)));
    if (Date.parse(validTo) <= nowMs) return `expired on ${new Date(validTo).toISOString()}`;
    return Date.parse(validFrom) > nowMs ? `is not valid before ${new Date(validFrom).toISOString()}` : null;
  } catch {
    // The file is being replaced. If it stays unreadable, the next attempt says so.
    return null;
  }
}
