// Changes from the desk that would lock out the desk itself. Nobody could then take them back, so the box must.
import { describe, test } from 'vitest';
import { comes } from './boxes.ts';
import { given, keptBy, SLOW } from './given.ts';

describe('a change over the uplink', SLOW, () => {
  test('by the role operator that disables the uplink is taken back', async (context) => {
    const { box, expect } = await given(context);
    const { text } = await box.ctl('bridge disable up --allow-lockout', 'otto');
    expect([text, await box.carries()]).toEqual([expect.stringContaining('switches off the uplink'), true]);
  });

  test.for(['site.operators.anna.role=viewer', 'site.name=other', 'bridges.mqtt.up.server=mqtt-tcp://127.0.0.1:1'])(
    'that cuts off its author, as %s does, is taken back',
    async (setting, context) => {
      const { box, expect } = await given(context, '', '4s');
      // Another name also changes the topics, which would be refused before any trial.
      await box.ctl(`set --keep ${setting}${setting.startsWith('site.name') ? ' --allow-lockout' : ''}`);
      expect(await comes(async () => (await box.ctl('audit')).code === 0)).toBe(true);
      expect([keptBy(box), (await box.ctl('status')).text]).toEqual(['', expect.stringContaining('did not answer')]);
    },
  );
});
