// Requests of MQTT clients to SP peers, over a stub broker.
import { expect, test } from 'vitest';
import type { ReqBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { NngAsk } from '../../../../src/core/bridge/nng/ask.ts';
import { BridgeBench, COMMON, forward, REQ_DEFAULTS } from '../../../harness/bridges.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

test('a request that finds no room to wait for its permission is counted, and gets no reply', () => {
  const { broker, parts } = new BridgeBench();
  const rule = {
    ...forward('ask', ''),
    frame: 'payload' as const,
    tag: '',
    timeoutMs: 1000,
    responseTopic: '',
    responseFilter: null,
  };
  const options: ReqBridgeOptions = {
    ...COMMON,
    ...REQ_DEFAULTS,
    type: 'req',
    name: 'r',
    urls: [],
    sendBuffer: 1,
    requests: [rule],
  };
  const ask = new NngAsk(options, { ...parts, mayChooseResponseTopic: () => new Promise(() => {}) });
  ask.start(broker.attach({ clientId: 'r', username: null, kind: 'bridge', bridge: 'nng:r', trusted: false }));
  for (const body of ['waits', 'has no room']) broker.publish('ask', body, 0, false, CLIENT, { responseTopic: 'mine' });
  expect([ask.views()[0].dropped, broker.seen()]).toEqual([{ 'queue-full': 1 }, []]);
});
