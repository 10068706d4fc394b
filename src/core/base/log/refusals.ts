// Logs a refused connection with what helps against it. The hint goes into the log, never to the peer.
import type { Fields, Log } from './log.ts';

const CHAIN = 'certfile must also hold any intermediate certificates';
const DISTRUST = `the peer may not trust the listener's certificate: check authority, host name and clock; ${CHAIN}`;

const HINTS: ReadonlyMap<unknown, string> = new Map([
  ['bad-password', 'the password is wrong: correct it on the device, or set a new one for this user'],
  ['unknown-user', "the listener's users do not include this name: add it, and reload after editing a password file"],
  ['no-password', 'the client sends a user name without a password'],
  ['anonymous', 'the client sends no user name: give it one, or set allow_anonymous = true'],
  ['no-source', 'the listener has no users to check this name against: set password_file'],
  ['locked', 'too many logins have failed, so even the right password is refused for a while: see auth.limits'],
  ['certificate', "the listener takes the user name from the client's certificate, which does not provide one"],
  ['token-no-expiry', 'auth.jwt.require_expiry = false admits tokens without exp'],
  ['token-audience', 'the token names an audience; if that is this gateway, set auth.jwt.audience to its claim aud'],
  ['token-expired', "renew the token, or set the gateway's clock"],
  ['empty client id', 'give the client an id'],
  [
    'the session of this client id belongs to another user',
    'auth.session_owner = "client_id" lets any user continue it',
  ],
  ['too many sessions', 'raise mqtt.max_sessions'],
  ['too many connections per second', 'raise mqtt.max_connect_rate'],
  ['too many unauthenticated connections', 'raise mqtt.max_pending_connections'],
  ['no CONNECT in time', 'if this is a device on a slow line, raise connect_timeout of the listener'],
  ['plain-on-tls', 'the peer connects without TLS, but this port requires it'],
  ['tls-no-certificate', 'the listener requires a client certificate (fail_if_no_peer_cert)'],
  [
    'tls-unknown-ca',
    "add the authority of the peer's certificate to cacertfile, or let the peer send its intermediate",
  ],
  ['tls-crl', "crlfile needs a current list of the authority of the peer's certificate"],
  ['tls-expired', "renew the peer's certificate, or set the gateway's clock"],
  ['tls-not-yet-valid', "the peer's certificate is not valid yet: check the gateway's clock"],
  ['tls-purpose', "the peer's certificate needs the extended key usage clientAuth"],
  ['tls-old-version', 'the peer speaks only an older version of TLS than the listener allows'],
  [
    'tls-alert-unknown-ca',
    `the peer does not know the authority of the listener's certificate: install it there; ${CHAIN}`,
  ],
  ['tls-alert-certificate', DISTRUST],
  ['tls-alert', DISTRUST],
  ['tls-truncated', DISTRUST],
  ['ws-http', 'this port expects WebSocket, but the peer does not use it, or only one side uses TLS'],
  ['ws-subprotocol', 'the peer must ask for a WebSocket subprotocol that the listener speaks, such as mqtt'],
  ['ws-origin', 'add the page to origins, or let a web server send X-Forwarded-For; origins = "*" admits every page'],
  ['proxy-header', 'the listener has proxy_protocol, but the peer sends no valid header'],
  ['proxy-untrusted', 'add the address of the load balancer to proxy_protocol_from'],
]);

/** These are nobody's mistake: a load balancer has tested the port, or a device has given up and tried again. */
const ROUTINE: ReadonlySet<unknown> = new Set([
  'silent',
  'reset',
  'gone',
  'gave-up',
  'overtaken by a later connection',
  'disconnected while authenticating',
]);

export function refusalHint(reason: unknown): string | undefined {
  return HINTS.get(reason);
}

/** Writes CON-REFUSED. If `fields` have no `hint`, it adds the one for their `reason`. */
export function logRefusal(log: Log, { hint, ...fields }: Fields): void {
  hint ??= refusalHint(fields.reason);
  log(ROUTINE.has(fields.reason) ? 'info' : 'warn', 'CON-REFUSED', hint === undefined ? fields : { ...fields, hint });
}
