// The size of the TLS records that a device gets, read from their headers on the wire.
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { connectAsync } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { testGateway } from '../harness/gateway.ts';
import { onLoopback } from '../harness/loopback.ts';
import { HEAD } from '../harness/nng-gateway.ts';
import { freePort } from '../harness/port.ts';

const VALUES = 60;
/** The nonce and the tag of AES-GCM in TLS 1.2; TLS 1.3 adds less. */
const OVERHEAD_BYTES = 24;

/** The largest record with which the retained values arrive. `server` makes a block from its bind and its TLS keys. */
async function largestRecord(
  scheme: string,
  maxVersion: string,
  server: (bind: string, tls: string) => string,
): Promise<number> {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const { cert, key } = authority.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] });
  const port = await freePort();
  const gateway = await testGateway(
    HEAD + server(`bind = "127.0.0.1:${port}"`, `certfile = "${cert}", keyfile = "${key}"`),
  );
  onTestFinished(gateway.stop);
  const chunks: Buffer[] = [];
  const tap = createServer((near) => {
    const far = connect(port, '127.0.0.1').on('data', (chunk: Buffer) => chunks.push(chunk));
    for (const socket of [near, far]) socket.on('error', () => {});
    near.pipe(far).pipe(near);
  });
  const options = { ca: readFileSync(authority.ca), maxVersion, reconnectPeriod: 0 };
  const device = await connectAsync(`${scheme}://127.0.0.1:${await onLoopback(tap)}/mqtt`, options);
  onTestFinished(() => device.endAsync(true));
  await Promise.all(
    Array.from({ length: VALUES }, (_, i) => device.publishAsync(`v/${i}`, 'x'.repeat(100), { qos: 1, retain: true })),
  );
  chunks.length = 0;
  let received = 0;
  await device.on('message', () => received++).subscribeAsync('v/#');
  await expect.poll(() => received).toBe(VALUES);
  const wire = Buffer.concat(chunks);
  const sizes: number[] = [];
  for (let at = 0; at < wire.length; at += 5 + sizes[sizes.length - 1]) sizes.push(wire.readUInt16BE(at + 3));
  return Math.max(...sizes);
}

describe.skipIf(!hasOpenssl())('retained values over TLS (needs openssl)', () => {
  const CAP = 'max_record_size = 512';

  test('share a record by default', async () => {
    expect(await largestRecord('mqtts', 'TLSv1.3', (bind, tls) => `listeners.ssl { ${bind}, ${tls} }`)).toBeGreaterThan(
      6000,
    );
  });

  test.each<[string, ...Parameters<typeof largestRecord>]>([
    ['a listener', 'mqtts', 'TLSv1.2', (bind, tls) => `listeners.ssl { ${bind}, ${tls}, ${CAP} }`],
    ['a listener', 'mqtts', 'TLSv1.3', (bind, tls) => `listeners.ssl { ${bind}, ${tls}, ${CAP} }`],
    ['a listener', 'wss', 'TLSv1.3', (bind, tls) => `listeners.wss { ${bind}, ${tls}, ${CAP} }`],
    ['a proxy', 'mqtts', 'TLSv1.3', (bind, tls) => `proxy.p { ${bind}, default = local, tls { ${tls}, ${CAP} } }`],
  ])('keep within the max_record_size of %s: %s, %s', async (_, ...setup) => {
    expect(await largestRecord(...setup)).toBeLessThanOrEqual(512 + OVERHEAD_BYTES);
  });
});
