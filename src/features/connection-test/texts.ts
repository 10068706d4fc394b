// Texts for connection test results: certificate errors, CONNACK, SUBACK and PUBACK codes. Tables and pure functions.
// Sources: MQTT 5.0 sections 3.2.2.2, 3.9.3, 3.4.2.1; 3.1.1 sections 3.2.2.3, 3.9.3; X509_verify_cert_error_string(3).

import { PHRASES, phrase } from '../../core/base/text/phrases.ts';
import {
  NO_MATCHING_SUBSCRIBERS,
  NOT_AUTHORIZED,
  QUOTA_EXCEEDED,
  reasonText,
  returnCode,
} from '../../core/mqtt/reason.ts';
import type { CertificateFacts } from '../../core/transport/transport.ts';
import type { ProbeStep } from '../../tools/admin/admin.ts';

/** JSON pointers to the keys that a finding refers to. */
export interface Keys {
  readonly place: string;
  readonly ca: string;
  readonly cert: string;
  readonly name: string;
}

interface Finding {
  readonly text: string;
  readonly pointer: string;
}

const UNKNOWN_AUTHORITY = new Set([
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
]);

function day(ms = Number.NaN): string {
  return Number.isNaN(ms) ? '?' : new Date(ms).toISOString().slice(0, 10);
}

/** Explains why a server certificate was rejected. */
export function tlsTrouble(code: string, certificate: CertificateFacts | null, wanted: string, keys: Keys): Finding {
  if (code === 'UNABLE_TO_VERIFY_LEAF_SIGNATURE') return { text: PHRASES.loneCertificate, pointer: keys.ca };
  if (UNKNOWN_AUTHORITY.has(code)) return { text: PHRASES.unknownAuthority, pointer: keys.ca };
  if (code === 'CERT_HAS_EXPIRED')
    return { text: phrase('expired', { date: day(certificate?.validTo) }), pointer: keys.place };
  if (code === 'CERT_NOT_YET_VALID')
    return { text: phrase('notYetValid', { date: day(certificate?.validFrom) }), pointer: keys.place };
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return { text: phrase('otherName', { name: wanted }), pointer: keys.name };
  return { text: phrase('distrusted', { code }), pointer: keys.ca };
}

/** 5.0 CONNACK reason codes (section 3.2.2.2): text and relevant key. */
const REASONS: ReadonlyMap<number, Finding> = new Map([
  [0x80, { text: 'refused without a reason', pointer: '/server' }],
  [0x81, { text: 'the broker cannot read CONNECT', pointer: '/proto_ver' }],
  [0x82, { text: 'the broker reports a protocol error in CONNECT', pointer: '/proto_ver' }],
  [0x84, { text: 'the broker does not speak this MQTT version', pointer: '/proto_ver' }],
  [0x85, { text: 'the broker does not accept this client id', pointer: '/clientid' }],
  [0x86, { text: 'wrong user name or password', pointer: '/username' }],
  [0x87, { text: 'not authorised: user name, password or a missing right', pointer: '/username' }],
  [0x88, { text: 'the broker is not available', pointer: '/server' }],
  [0x89, { text: 'the broker is busy', pointer: '/server' }],
  [0x8a, { text: 'this client is banned', pointer: '/clientid' }],
  [0x8c, { text: 'the broker requires another authentication method', pointer: '/username' }],
  [0x95, { text: 'CONNECT is too large for the broker', pointer: '/server' }],
  [0x97, { text: 'a quota of the broker is exceeded', pointer: '/server' }],
  [0x9c, { text: 'the broker asks to use another server', pointer: '/server' }],
  [0x9d, { text: 'the broker has moved to another server', pointer: '/server' }],
  [0x9f, { text: 'too many connections per second for the broker', pointer: '/server' }],
]);
/** Maps 3.1 and 3.1.1 return codes to 5.0 reason codes. */
const RETURN_CODES: ReadonlyMap<number, number> = new Map([
  [1, 0x84],
  [2, 0x85],
  [3, 0x88],
  [4, 0x86],
  [5, 0x87],
]);

/** Whether a CONNACK may mean that the broker has no room for one more stored session. */
export function lacksRoom(code: number, version: 3 | 4 | 5): boolean {
  return code === (version === 5 ? QUOTA_EXCEEDED : returnCode(QUOTA_EXCEEDED));
}

export function connackText(code: number, version: 3 | 4 | 5): Finding {
  if (code === 0) return { text: PHRASES.accepted, pointer: '' };
  const reason = version === 5 ? code : (RETURN_CODES.get(code) ?? 0x80);
  return REASONS.get(reason) ?? { text: reasonText(code), pointer: '/server' };
}

export function filterText(code: number, version: 3 | 4 | 5): string {
  if (code < 0x80) return phrase('granted', { n: code });
  if (code === NOT_AUTHORIZED || (version < 5 && code === 0x80)) return PHRASES.unauthorised;
  return reasonText(code);
}

/** Interprets a PUBACK; before 5.0 it has no reason code. */
export function publishText(code: number, version: 3 | 4 | 5): Pick<ProbeStep, 'outcome' | 'text'> {
  if (code === NOT_AUTHORIZED) return { outcome: 'failed', text: PHRASES.unauthorised };
  if (code >= 0x80) return { outcome: 'failed', text: reasonText(code) };
  if (version < 5) return { outcome: 'warning', text: PHRASES.blindAck };
  return { outcome: 'ok', text: code === NO_MATCHING_SUBSCRIBERS ? PHRASES.unheard : PHRASES.accepted };
}
