// The Sites page in a real browser, in both languages, with 300 sites.
import { expect, onTestFinished, test } from 'vitest';
import { Fleet, reportOf } from '../features/sites/fleet.ts';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';

const MARKUP = '<img src=x onerror=alert(1)>';

test.skipIf(missing !== null)(
  'the Sites page lists the worst first, and shows texts as text (chromium)',
  { timeout: 240_000 },
  async () => {
    await buildPages();
    const fleet = await Fleet.start();
    await fleet.simulate({
      ...Object.fromEntries(Array.from({ length: 297 }, (_, i) => [`plant-${i}`, reportOf()])),
      harbour: reportOf({ queued: 81_234, oldest_age_ms: 7_200_000, dead_letters: 3 }),
      quarry: reportOf({ version: MARKUP, degraded: [{ part: 'store', problem: `${MARKUP} ${'x'.repeat(300)}` }] }),
      offshore: reportOf(),
    });
    const browser = await launch();
    onTestFinished(() => browser.close());
    const http = fleet.hub.logged.find(({ id }) => id === 'GW-READY')?.fields?.http;
    for (const [locale, offline, backlog] of [
      ['en-US', 'offline', 'backing up'],
      ['zh-CN', '离线', '积压'],
    ]) {
      const { page, complaints } = await open(browser, `http://${http}/#/sites`, { locale });
      await page.locator('button', { hasText: 'offshore' }).waitFor();
      const rows = await page.locator('tbody tr').allTextContents();
      expect(rows).toHaveLength(300);
      expect(rows.slice(0, 3)).toEqual([offline, MARKUP, backlog].map((text) => expect.stringContaining(text)));
      await picture(page, `sites-${locale}`);
      await page.locator('input[type=search]').fill('QUAR');
      await page.locator('button', { hasText: 'offshore' }).waitFor({ state: 'detached' });
      expect(await faults(page)).toEqual([]);
      await page.getByRole('button', { name: 'quarry' }).click();
      expect(await page.getByRole('dialog').textContent()).toContain(MARKUP);
      expect(await page.locator('img').count()).toBe(0);
      await picture(page, `sites-report-${locale}`);
      await page.setViewportSize({ width: 390, height: 844 });
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390);
      expect(complaints).toEqual([]);
    }
  },
);
