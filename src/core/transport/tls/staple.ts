// OCSP stapling from a file: the response is sent to clients that ask for the status of the server's certificate. Used
// by tls.ts and https.ts. Its signature is for the client to verify; here it is only matched with the certificate.
// Sources: RFC 6066 section 8, RFC 6960 section 4.2.1.
import { X509Certificate } from 'node:crypto';
import { errorText, GatewayError } from '../../base/errors.ts';
import { readCertificates } from '../../base/net/tls-files.ts';
import { readRegularFile } from '../../base/system/regular-file.ts';
import type { Stapler, TlsServerOptions } from '../transport.ts';
import { children, type Der, readDer, readTime } from './der.ts';

const SEQUENCE = 0x30;
const NEXT_UPDATE = 0xa0;
/** Fits in a TLS 1.3 extension. */
const LARGEST_BYTES = 65_000;

/** Each SingleResponse by its serial number, with its nextUpdate in Unix milliseconds. */
function answersOf(response: Buffer): Map<bigint, number> {
  try {
    const [, wrapped] = children(readDer(response, 0));
    const [, basic] = children(children(wrapped)[0]);
    const [data] = children(readDer(basic.body, 0));
    const [answers] = children(data).filter(({ tag }) => tag === SEQUENCE);
    return new Map(children(answers).map(answerOf));
  } catch (cause) {
    throw new Error('not a successful OCSP response in DER', { cause });
  }
}

function answerOf(single: Der): [bigint, number] {
  const [id, , , next] = children(single);
  const untilMs = next?.tag === NEXT_UPDATE ? readTime(children(next)[0]) : Number.POSITIVE_INFINITY;
  return [BigInt(`0x${children(id)[3].body.toString('hex')}`), untilMs];
}

/** Returns null if no file is configured. Throws TRANSPORT-TLS if it is invalid or for another certificate. */
export function staplerOf({ ocspFile, certfile }: TlsServerOptions): Stapler | null {
  if (!ocspFile) return null;
  const { raw, serialNumber } = new X509Certificate(readCertificates(certfile));
  try {
    const response = readRegularFile(ocspFile, LARGEST_BYTES);
    const untilMs = answersOf(response).get(BigInt(`0x${serialNumber}`));
    if (untilMs === undefined) throw new Error('the OCSP response is for another certificate');
    // Never staple an expired response: even clients that need none would refuse it.
    return (certificate, _, done) => done(null, raw.equals(certificate) && Date.now() < untilMs ? response : null);
  } catch (error) {
    throw new GatewayError('TRANSPORT-TLS', `${ocspFile}: ${errorText(error)}`, error);
  }
}
