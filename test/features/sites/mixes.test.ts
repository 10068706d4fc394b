// Boxes and desks of the last release together with those of today, and the way back that 0.4.0 has stored.

import { beforeAll, describe, test } from 'vitest';
import { checkOut, hasCommit } from '../../upgrade/checkout.ts';
import { MAIN } from './boxes.ts';
import { given, hubFor, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

const [LAST, FIRST] = ['08758f1a', '459f771d'];

/** The command of that release, once the tests of the calling suite run. */
function use(commit: string): { main: string } {
  const old = { main: '' };
  beforeAll(async () => {
    const { main, remove } = await checkOut(commit);
    old.main = main;
    return remove;
  }, SLOW.timeout);
  return old;
}

describe.skipIf(!hasCommit(LAST))('the last release (needs the history)', SLOW, () => {
  const old = use(LAST);

  test('at the desk lists and changes a new box, which still protects its devices', async (context) => {
    const { hub, box, expect } = await given(context);
    const run = (words: string) => hub.run(words, 'anna', old.main);
    expect((await run('sites')).text).toMatch(/^a +ok /m);
    expect((await run(`${ROLLOUT} --set mqtt.max_qos=1`)).text).toContain('done: 1 changed');
    expect(await run('ctl --site a set --keep bridges.mqtt.up.proto_ver=4')).toMatchObject({ code: 0 });
    for (const words of [
      'set log.level=info --confirm-within 1m',
      'set log.level=error --confirm-within 1m',
      'confirm',
    ])
      expect(await run(`ctl --site a ${words}`)).toMatchObject({ code: 0 });
    const { code, text } = await run(`${ROLLOUT} --set auth.allow_anonymous=false`);
    expect([code, text]).toEqual([1, expect.stringContaining('client "device" could not connect again')]);
    expect([await box.carries(), await valueAt(box, 'log.level')]).toEqual([true, 'error']);
  });

  test('in a box takes a roll-out', async (context) => {
    const { hub, box, expect } = await given(context);
    const early = await running((await hub.box('0', old.main)).configure());
    box.write('change', `bridges.mqtt.up.username = "of-"\${site.name}`);
    expect((await hub.run(`${ROLLOUT} ${box.folder}/change`)).text).toContain('done: 2 changed');
    expect([await valueAt(early, 'bridges.mqtt.up.username'), await valueAt(box, 'bridges.mqtt.up.username')]).toEqual([
      'of-0',
      'of-a',
    ]);
    for (const words of ['set log.level=info --confirm-within 1m', 'confirm', 'status'])
      expect(await early.ctl(words)).toMatchObject({ code: 0 });
    expect((await hub.run(`${ROLLOUT} --unset log.level`)).code).toBe(0);
  });
});

describe.skipIf(!hasCommit(FIRST))('0.4.0 (needs the history)', SLOW, () => {
  const old = use(FIRST);

  test.for([
    ['a kept change', 'set --keep log.level=info'],
    ['a reload', 'reload'],
  ])('that ends during the trial of %s is upgraded to its previous configuration', async ([, words], context) => {
    const hub = await hubFor(context);
    const box = await running((await hub.box('a', old.main)).configure());
    if (words === 'reload') box.configure('log.level = info');
    await box.ctl(`${words} --confirm-within 1h`);
    await box.stop('SIGKILL');
    box.main = MAIN;
    await running(box);
    context.expect([await valueAt(box, 'log.level'), keptBy(box)]).toEqual(['warn', '']);
  });
});
