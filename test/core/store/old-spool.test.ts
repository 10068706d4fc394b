// The byte format of an MQTT bridge's spooled messages in earlier store formats.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeSpooled } from '../../../src/core/store/format/old-spool.ts';
import { encodeSpooled } from '../../harness/old-spool.ts';

test('a spooled message survives a round trip', () => {
  const message = {
    topic: 'a/b',
    payload: Buffer.from('payload'),
    qos: 2,
    retain: true,
    properties: { contentType: 'text/plain', userProperties: [['k', 'v']] as [string, string][] },
    expiresAt: 1_700_000_000_123,
  } as const;
  expect(decodeSpooled('mqtt:a', encodeSpooled(message))).toMatchObject(message);
});

test('invalid bytes give null and never throw', () => {
  const whole = encodeSpooled({
    topic: 'a',
    payload: Buffer.from('x'),
    qos: 1,
    retain: false,
    properties: null,
    expiresAt: 0,
  });
  for (let cut = 0; cut < whole.length - 1; cut++) expect(decodeSpooled('mqtt:a', whole.subarray(0, cut))).toBeNull();
  fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => decodeSpooled('mqtt:a', bytes) !== undefined));
});
