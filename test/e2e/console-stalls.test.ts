// A stalled bridge in a real browser, and the same pages once it moves.
import { onTestFinished, test } from 'vitest';
import { echo, StallRig, WORK } from '../gateway/stalls/cases.ts';
import { buildPages, launch, missing, open, picture } from '../harness/browser.ts';
import { HELLO } from '../harness/raw-sp.ts';

test.skipIf(missing !== null)('the console shows a stall and its end (chromium)', { timeout: 240_000 }, async () => {
  await buildPages();
  const rig = new StallRig();
  await rig.start(WORK);
  const model = await rig.peer(HELLO.rep);
  rig.publish(100);
  await rig.pass(65);
  const ticking = setInterval(() => rig.clock.advance(200), 200);
  onTestFinished(() => clearInterval(ticking));
  const browser = await launch();
  onTestFinished(() => browser.close());
  const { page } = await open(browser, rig.http, { locale: 'en-US' });
  for (const [badge, state] of [
    ['stalled', 'visible'],
    ['connected', 'hidden'],
  ] as const) {
    for (const [name, text] of [
      ['overview', 'it is stalled'],
      ['bridges', 'The oldest message has waited'],
    ]) {
      await page.goto(`${rig.http}/#/${name}`);
      await page.locator('main .badge', { hasText: badge }).first().waitFor();
      await page.getByText(text).waitFor({ state });
      await picture(page, `stall-${name}-${badge}`);
    }
    if (badge === 'stalled') echo(model);
  }
});
