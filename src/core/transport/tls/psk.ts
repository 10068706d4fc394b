// TLS pre-shared keys: parses a listener's identity file. Called by tls.ts. Fails closed: an
// unknown identity has no key, and any problem in the file is an error. Source: RFC 4279 (identities, keys),
// mosquitto.conf(5) psk_file.
import { constants } from 'node:crypto';
import { errorText, GatewayError } from '../../base/errors.ts';
import { pskBytes } from '../../base/net/ciphers.ts';
import { readRegularFile } from '../../base/system/regular-file.ts';
import { decodeFile } from '../../base/text/user-text.ts';

/** Satisfies RFC 4279 section 5.3; OpenSSL accepts nothing longer. */
const LONGEST_IDENTITY_BYTES = 128;

/** No tickets: a resumed session would not report its PSK identity. */
export const PSK_OPTIONS = constants.SSL_OP_NO_TICKET;

/** The keys of a file by identity: lines of `identity:key`, # begins a comment. Throws TRANSPORT-TLS with the line. */
export function readPskFile(file: string): ReadonlyMap<string, Buffer> {
  let text: string;
  try {
    text = decodeFile(readRegularFile(file), 'lines');
  } catch (error) {
    throw new GatewayError('TRANSPORT-TLS', `${file}: ${errorText(error)}`, error);
  }
  const keys = new Map<string, Buffer>();
  for (const [i, written] of text.split('\n').entries()) {
    const line = written.trim();
    if (line === '' || line.startsWith('#')) continue;
    // Split at the last colon: a key contains none.
    const at = line.lastIndexOf(':');
    const identity = at < 0 ? '' : line.slice(0, at).trim();
    const key = pskBytes(line.slice(at + 1).trim());
    const wrong =
      identity === '' || Buffer.byteLength(identity) > LONGEST_IDENTITY_BYTES
        ? `an identity of 1 to ${LONGEST_IDENTITY_BYTES} bytes and a key expected, with a colon between them`
        : keys.has(identity)
          ? 'duplicate identity'
          : key;
    if (typeof wrong === 'string') throw new GatewayError('TRANSPORT-TLS', `${file}:${i + 1}: ${wrong}`);
    keys.set(identity, wrong);
  }
  return keys;
}
