// From the configuration to the options of each stage: src/gateway/options.ts.
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { sessionLimits } from '../../src/gateway/options.ts';

it('a CONNECT with the longest client id that MQTT can carry is not too large [MQTT-3.1.3-5]', () => {
  const { config } = loadConfig({ set: [], env: {}, cwd: '/nonexistent' });
  // Fixed header, MQTT, level, flags, keep alive, then the client id with its length.
  const bytes = 4 + 10 + 2 + 65_535;
  expect(sessionLimits(config).maxConnectSize).toBeGreaterThan(bytes);
});

it('outbound topic aliases are off until their own key enables them, regardless of inbound aliases', () => {
  const outgoing = (...set: string[]): number =>
    sessionLimits(loadConfig({ set, env: {}, cwd: '/nonexistent' }).config).outbox.topicAliases;
  expect(outgoing('mqtt.max_topic_alias=100')).toBe(0);
  expect(outgoing('mqtt.max_topic_alias=0', 'mqtt.max_topic_alias_out=7')).toBe(7);
});
