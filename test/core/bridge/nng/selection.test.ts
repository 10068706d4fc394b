// The rule tester, the dry run of a change and the running bridge agree on what a rule takes.
import { expect, test } from 'vitest';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { bridgeOutlet } from '../../../../src/gateway/dry-runs/outlets.ts';
import { startedBox } from '../../../mistakes/box.ts';

const MESSAGES = [
  { topic: 'a', retain: false },
  { topic: 'a', retain: true },
  { topic: 'b', retain: false },
];
/** Keys of a rule for the topic "a", and which of the messages it takes. */
const RULES: [object, boolean[]][] = [
  [{}, [true, true, false]],
  [{ enable: false }, [false, false, false]],
  [{ retain: 'live' }, [true, false, false]],
  [{ retain: 'retained', from: 'mqtt' }, [true, true, false]],
];

test.each(RULES)('a rule with %j', async (keys, wanted) => {
  const rule = { local_topic: 'a', ...keys };
  const box = await startedBox(`bridges.nng.pub.out.forwards = [${JSON.stringify(rule)}]`);
  const device = await box.device();
  const outlet = bridgeOutlet(loadConfig({ file: box.file, env: {} }).config.bridges.nng.pub[0], '');
  const matched = (): number => box.gateway.bridges.get('pub', 'out')?.rules[0]?.matched ?? 0;
  for (const [i, message] of MESSAGES.entries()) {
    const body = JSON.stringify({ type: 'pub', rule, ...message });
    const reply = await box.http('/api/v4/nng/test', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    });
    const before = matched();
    await device.publishAsync(message.topic, '21', { qos: 1, retain: message.retain });
    expect({
      tester: JSON.parse(await reply.text()).data.matched,
      dryRun: outlet({ ...message, source: 'client:meter' }).length > 0,
      bridge: matched() > before,
    }).toEqual({ tester: wanted[i], dryRun: wanted[i], bridge: wanted[i] });
  }
});
