// The documentation served by the console, in a browser: no external requests, search, both languages, the content
// security policy, and path traversal.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { loadPages } from '../../src/tools/admin/http/pages.ts';
import { launch, missing, type Opened, open, picture } from '../harness/browser.ts';
import { ask } from '../tools/admin/request.ts';
import { ConsoleStage } from '../tools/admin/stand-ins.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const DOCS = path.join(ROOT, 'dist/docs');
if (!existsSync(DOCS)) execFileSync('npx', ['tsx', 'scripts/site/site.ts'], { cwd: ROOT, stdio: 'inherit' });
const listed = JSON.parse(readFileSync(path.join(DOCS, 'pages.json'), 'utf8')) as { file: string }[];
let stage: ConsoleStage;
beforeAll(async () => {
  stage = await new ConsoleStage({ pages: await loadPages() }).start();
});
afterAll(() => stage.stop());
const get = (target: string, headers: Record<string, string> = {}) =>
  ask(stage.server.port, 'GET', target, { user: null, headers });

describe('pages of the documentation', () => {
  test('have the policy of the console, a type and a tag', async () => {
    const { status, headers } = await get('/docs/operation/tls.html');
    expect([status, headers['content-type'], headers['cache-control']]).toEqual([
      200,
      'text/html; charset=utf-8',
      'no-cache',
    ]);
    expect(headers['content-security-policy']).toBe((await get('/')).headers['content-security-policy']);
    expect((await get('/docs/operation/tls.html', { 'if-none-match': String(headers.etag) })).status).toBe(304);
  });

  test('/docs leads to the folder, the folder shows its first page', async () => {
    const { status, headers } = await get('/docs');
    expect([status, headers.location]).toEqual([308, 'docs/']);
    expect((await get('/docs/')).text).toBe((await get('/docs/index.html')).text);
  });

  test.each([
    '/docs/pages.json',
    '/docs/../main.js',
    '/docs/%2e%2e/main.js',
    '/docs/..%2fmain.js',
    '/docs/operation/tls.html.gz',
    '/docs/operation/tls',
    '/docs//operation/tls.html',
    '/docs/zh',
    '/docs/nothing.html',
  ])('%s is not one of them', async (target) => {
    // Refused as a malformed path, or left to the console, which asks for a login.
    expect([400, 401]).toContain((await get(target)).status);
  });

  test('have no inline scripts or styles, and load nothing from other hosts', () => {
    for (const { file } of listed.filter(({ file }) => file.endsWith('.html'))) {
      const text = readFileSync(path.join(DOCS, file), 'utf8');
      expect(
        text.match(/<script(?! src="(?:\.\.\/)?(?:search|dialects)\.js" defer><)[^>]*>|<style|\son\w+=|\sstyle=/),
        file,
      ).toBe(null);
      expect(text.match(/<(?:script|link|img)[^>]*(?:src|href)="(?:https?:)?\/\//), file).toBe(null);
    }
  });

  test('have a text under a heading, the first pages too', () => {
    const pages = listed.map(({ file }) => file).filter((file) => file.endsWith('.html'));
    expect(pages).toEqual(expect.arrayContaining(['index.html', 'zh/index.html']));
    expect(pages.filter((file) => !readFileSync(path.join(DOCS, file), 'utf8').includes('</h1>'))).toEqual([]);
  });

  test('link to existing pages and headings', () => {
    const files = new Map(listed.map(({ file }) => [file, readFileSync(path.join(DOCS, file), 'utf8')]));
    const broken: string[] = [];
    for (const [file, text] of files) {
      if (!file.endsWith('.html')) continue;
      for (const [, href] of text.matchAll(/<a[^>]*\shref="([^"]+)"/g)) {
        if (/^(?:https?:|mailto:)/.test(href)) continue;
        const url = new URL(href.replaceAll('&amp;', '&'), `http://x/${file}`);
        const target = files.get(url.pathname.slice(1));
        const anchor = decodeURIComponent(url.hash.slice(1));
        if (target === undefined || (anchor !== '' && !target.includes(`id="${anchor}"`)))
          broken.push(`${file}: ${href}`);
      }
    }
    expect(broken).toEqual([]);
  });
});

describe.skipIf(missing !== null)(`in a browser${missing === null ? '' : ` (${missing})`}`, () => {
  let browser: Browser;
  let opened: Opened | null = null;
  beforeAll(async () => {
    browser = await launch();
  });
  afterAll(() => browser.close());
  afterEach(async () => {
    expect(opened?.complaints ?? []).toEqual([]);
    await opened?.page.context().close();
    opened = null;
  });
  const openDocs = async (target: string): Promise<Opened['page']> => {
    opened = await open(browser, `http://127.0.0.1:${stage.server.port}${target}`);
    return opened.page;
  };

  test('a search finds a section and leads to it', async () => {
    const page = await openDocs('/docs');
    await page.keyboard.press('/');
    await page.keyboard.type('nng_delimiter');
    await page.locator('#found a').first().waitFor();
    await page.getByRole('searchbox').fill('certificate authority');
    const link = page.locator('#found a[href*="operation/tls.html"]').first();
    await link.waitFor();
    await link.click();
    await page.waitForURL(/operation\/tls\.html/);
    await page.getByRole('heading', { level: 1 }).waitFor();
  });

  test('a search in Chinese finds Chinese pages, from a folder below', async () => {
    const page = await openDocs('/docs/zh/index.html');
    await page.getByRole('searchbox').fill('证书');
    const link = page.locator('#found a[href*="/docs/zh/"]').first();
    await link.waitFor();
    await link.click();
    await page.waitForURL(/\/docs\/zh\/[\w-]+\.html/);
    expect(await page.evaluate('document.documentElement.lang')).toBe('zh-CN');
  });

  test('the choice of TOML holds for every example, also on the next page', async () => {
    const page = await openDocs('/docs/start/getting-started.html');
    const shown = (dialect: string) => page.locator(`.dialects .language-${dialect}:visible`).count();
    expect([await shown('hocon'), await shown('toml')]).toEqual([2, 0]);
    await page.getByLabel('TOML').first().check();
    expect([await shown('hocon'), await shown('toml')]).toEqual([0, 2]);
    await picture(page, 'docs-toml');
    await page.goto(new URL('../operation/tls.html', page.url()).href);
    expect(await shown('hocon')).toBe(0);
  });

  test('pictures are shown', async () => {
    const page = await openDocs('/docs/features/console.html');
    await page.locator('main img').first().waitFor();
    const isShown = 'document.querySelector("main img").naturalWidth > 0';
    await expect.poll(() => page.evaluate(isShown)).toBe(true);
  });
});
