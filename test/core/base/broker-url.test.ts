// One grammar for broker URLs: valid ones are dialled as written, invalid ones are never dialled.
import { describe, expect, test } from 'vitest';
import { parseBrokerUrl } from '../../../src/core/base/net/broker-url.ts';
import { remoteTarget } from '../../../src/features/uplinks/line/connect.ts';
import { BROKER_URLS } from '../../harness/broker-urls.ts';
import { benchLimit } from '../../harness/timing.ts';

const OPTIONS = { tls: null, tcp: { bindInterface: null } };

describe('the URL of a broker', () => {
  test.each([...BROKER_URLS.taken])('%s names a kind, a host and a port, and is dialled there', (url, place) => {
    expect(parseBrokerUrl(url)).toEqual(place);
    const { kind, host, port } = place;
    const where = kind === 'tcp' || kind === 'tls' ? { kind, host, port } : { kind, url, subprotocol: 'mqtt' };
    expect(remoteTarget(url, OPTIONS)).toMatchObject(where);
  });

  test.each([...BROKER_URLS.refused])('%s is refused with an explanation, and not dialled', (url) => {
    expect(parseBrokerUrl(url)).toEqual(expect.any(String));
    expect(remoteTarget(url, OPTIONS)).toBeNull();
  });

  test('of QUIC is known but not dialled', () => {
    expect(parseBrokerUrl('mqtt-quic://h')).toEqual({ kind: 'quic', host: 'h', port: 14567 });
    expect(remoteTarget('mqtt-quic://h', OPTIONS)).toBeNull();
  });

  test('of the maximum length is parsed quickly', () => {
    const begun = performance.now();
    for (const url of [
      `mqtt://${'a'.repeat(1 << 20)}`,
      `ws://h/${'/'.repeat(1 << 20)}`,
      `mqtt://[${':'.repeat(1 << 20)}]`,
    ])
      expect(parseBrokerUrl(url)).toEqual(expect.any(String));
    benchLimit(performance.now() - begun, 1000);
  });
});
