// Fuzz targets for binary formats around MQTT: connection preambles and files. Each checks that only the decoder's own
// error is thrown, plus the invariants in its comment.
import assert from 'node:assert/strict';
import { isIP } from 'node:net';
import { GatewayError } from '../../../src/core/base/errors.ts';
import { unpackArrival } from '../../../src/core/mqtt/arrival.ts';
import { unpackProperties } from '../../../src/core/mqtt/codec/property.ts';
import { CONNACK } from '../../../src/core/mqtt/packet-type.ts';
import { unpackOrigin } from '../../../src/core/store/format/frame.ts';
import { decodeSpooled } from '../../../src/core/store/format/old-spool.ts';
import { damageOf } from '../../../src/core/store/sqlite/header.ts';
import { encodeProxyHeader, PROXY_HEADER_LONGEST, parseProxyHeader } from '../../../src/core/transport/proxy-line.ts';
import { Revocations } from '../../../src/core/transport/tls/revocations.ts';
import { readFirstPacket } from '../../../src/features/aedes/first-packet.ts';
import { PacketGuard } from '../../../src/features/aedes/guard.ts';
import { helloName } from '../../../src/features/proxy/connect/client-hello.ts';
import { ConnackWatch } from '../../../src/features/proxy/connect/connack.ts';
import { readLayout } from '../../../src/features/proxy/connect/layout.ts';
import { Preread } from '../../../src/features/proxy/connect/preread.ts';
import { readMosquittoDb } from '../../../src/tools/cli/store/mosquitto-db.ts';
import { type ByteTarget, unless } from '../../harness/fuzz.ts';
import { encodeSpooled } from '../../harness/old-spool.ts';
import { decodeAny, bytes as hex, loadVectors, type PacketVector } from '../../harness/packets.ts';

const PEER = { commonName: 'dev', subject: '', fingerprint: '', pem: '' };
const TLS = { version: 'TLSv1.3', cipher: 'AES', serverName: 'a.example', alpn: 'mqtt', peer: PEER };

/** No verdict before the last byte of a header, none changed by later bytes; addresses survive being passed on. */
export const proxyheader: ByteTarget = {
  seeds: () =>
    ['10.0.0.1', '2001:db8::1', 'name'].flatMap((host) => {
      const end = { host, port: 1883, path: null };
      return [encodeProxyHeader(1, end, end), encodeProxyHeader(2, end, end, TLS)];
    }),
  read(bytes) {
    const header = parseProxyHeader(bytes);
    if (header === 'more') assert(bytes.length < PROXY_HEADER_LONGEST);
    if (typeof header === 'string') return;
    assert.equal(parseProxyHeader(bytes.subarray(0, header.bytes - 1)), 'more');
    assert.deepEqual(parseProxyHeader(bytes.subarray(0, header.bytes)), header);
    assert(header.source === null || isIP(header.source.host));
    for (const version of [1, 2] as const) {
      const again = parseProxyHeader(encodeProxyHeader(version, header.source, header.destination, header.tls));
      assert(typeof again !== 'string');
      assert.deepEqual([again.source, again.destination], [header.source, header.destination]);
    }
  },
};

/** A name is safe to log and does not depend on how much of the record has arrived. */
export const clienthello: ByteTarget = {
  seeds: () => [hex(`160301003b 01000037 0303 ${'00'.repeat(32)} 00 00021301 0100 000c 00000008 0006 00 0003 612e62`)],
  read(bytes) {
    const [half, whole] = [helloName(bytes.subarray(0, bytes.length >> 1)), helloName(bytes)];
    if (half !== 'more') assert.deepEqual(whole, half);
    if (whole !== 'more' && whole.name !== null) assert.match(whole.name, /^[a-z0-9*._-]+$/);
  },
};

/** The corpus has grown from lists that openssl wrote. */
export const revocations: ByteTarget = {
  seeds: () => [hex('3006 3000 3000 0300')],
  read(bytes) {
    const pem = `-----BEGIN X509 CRL-----\n${bytes.toString('base64')}\n-----END X509 CRL-----`;
    unless(Error, () => new Revocations(pem, ''));
  },
};

/** Proxy and broker read the same CONNECT; a CONNACK stays valid when the proxy adds the client id. */
export const greeting: ByteTarget = {
  seeds: () =>
    ['connect.json', 'connack.json'].flatMap((file) => loadVectors<PacketVector>(file).map((v) => hex(v.hex))),
  read(bytes) {
    const first = readFirstPacket(bytes, 4096);
    if (first.kind === 'connect') {
      const preread = new Preread(4096);
      assert.equal(preread.push(bytes), 'complete');
      assert.equal(preread.end, first.end);
      assert.deepEqual(readLayout(bytes, 4096).packet, first.packet);
    }
    new PacketGuard().check(bytes, 1000);
    const seen = new ConnackWatch(5, 'given').push(bytes);
    if (seen?.reasonCode !== 0 || bytes[0] >> 4 !== CONNACK || bytes[1] !== bytes.length - 2) return;
    const connack = decodeAny(5, seen.bytes, 'server');
    assert(connack.type === CONNACK && connack.properties?.assignedClientIdentifier !== undefined);
  },
};

/** Columns and header of a damaged store. A spooled message that is read can be sent. */
export const stored: ByteTarget = {
  seeds: () => [
    encodeSpooled({
      topic: 'a/b',
      payload: hex('01'),
      qos: 1,
      retain: true,
      properties: { contentType: 'x', userProperties: [['a', 'b']] },
      expiresAt: 5,
    }),
    hex('00 01000000 61 ffffffff 01000000 62'),
    hex('03 0001 78 26 0001 61 0001 62'),
    Buffer.concat([Buffer.from('SQLite format 3\0'), hex('1000 0202 00 402020')], 100),
    '["tcp","10.0.0.1","realm",{"sub":"a"}]',
  ],
  read(bytes) {
    unpackOrigin(bytes);
    unpackProperties(bytes);
    unpackArrival(bytes.toString());
    damageOf(bytes);
    const message = decodeSpooled('mqtt:a', bytes);
    if (message !== null) assert.deepEqual(decodeSpooled('mqtt:a', encodeSpooled(message)), message);
  },
};

/** The corpus has grown from a database that mosquitto 2.0 wrote. */
export const mosquittodb: ByteTarget = {
  seeds: () => [Buffer.from('\0\xb5\0mosquitto db\0\0\0\0\0\0\0\x06', 'latin1')],
  read(bytes) {
    unless(GatewayError, () => readMosquittoDb(bytes, { wallMs: 1e12, steadyMs: 0 }));
  },
};
