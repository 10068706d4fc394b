// Headless Chromium for console tests: locates the program, opens pages, collects their errors and takes screenshots.
// A test fails if a script of its page throws, or if the page sends a change without its dry run.
// Without Chromium, tests are skipped with `missing` as the reason.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { type Browser, type BrowserContextOptions, chromium, type Page, type Request } from 'playwright-core';
import { expect } from 'vitest';
import { allRoutes } from '../../src/tools/admin/api/routes.ts';
import { loadPages } from '../../src/tools/admin/http/pages.ts';

const ROUTES = await allRoutes();
const PROGRAM = '/usr/bin/chromium';

/** Why browser tests cannot run here, null when they can. */
export const missing = existsSync(PROGRAM) ? null : `${PROGRAM} is not installed (apt-get install chromium)`;

/** The folder for screenshots. */
export const PICTURES = path.join(os.tmpdir(), `tidegate-console-pictures-${os.userInfo().uid}`);

const root = path.join(import.meta.dirname, '../..');

/** Builds the pages if they are missing. */
export async function buildPages(): Promise<void> {
  if ((await loadPages()) !== null) return;
  execFileSync(path.join(root, 'node_modules/.bin/tsx'), ['scripts/build/web.ts'], { cwd: root, stdio: 'inherit' });
}

export function launch(flags: readonly string[] = []): Promise<Browser> {
  mkdirSync(PICTURES, { recursive: true });
  return chromium.launch({ executablePath: PROGRAM, args: ['--no-sandbox', '--disable-gpu', ...flags] });
}

/** A page in its own session, with the errors and warnings from its console. */
export interface Opened {
  readonly page: Page;
  readonly complaints: string[];
}

export async function open(browser: Browser, url: string, more: BrowserContextOptions = {}): Promise<Opened> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 860 }, locale: 'en-US', ...more });
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  const complaints: string[] = [];
  page.on('pageerror', (error) => expect.soft(error.stack, 'an error of the page').toBeNull());
  demandDryRuns(page);
  page.on('console', (message) => {
    if (message.type() === 'error' || message.type() === 'warning') complaints.push(message.text());
  });
  await page.goto(url);
  return { page, complaints };
}

/** The operation that a request calls, as in "PUT /rules/{name}", and whether it has a dry run. */
export function operationOf(request: Request): { readonly id: string; readonly hasDryRun: boolean } | undefined {
  const { pathname } = new URL(request.url());
  const route = ROUTES.find(
    ({ method, path }) =>
      method === request.method() && new RegExp(`${path.replace(/\{\w+\}/g, '[^/]+')}$`).test(pathname),
  );
  return (
    route && { id: `${route.method} ${route.path.replace('/api/v4', '')}`, hasDryRun: 'dry_run' in (route.query ?? {}) }
  );
}

function demandDryRuns(page: Page): void {
  const tried = new Set<string>();
  page.on('request', (request) => {
    if (request.method() === 'GET' || operationOf(request)?.hasDryRun !== true) return;
    const url = new URL(request.url());
    const isDry = url.searchParams.has('dry_run');
    url.searchParams.delete('dry_run');
    const change = `${request.method()} ${url} ${request.postData()}`;
    if (isDry) tried.add(change);
    else expect.soft(tried.delete(change), `a dry run before ${change}`).toBe(true);
  });
}

export async function picture(page: Page, name: string): Promise<void> {
  await page.screenshot({ path: path.join(PICTURES, `${name}.png`) });
}

interface Finding {
  readonly id: string;
  readonly impact: string | null;
  readonly help: string;
  readonly nodes: readonly { readonly html: string; readonly failureSummary: string }[];
}

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** The serious and critical accessibility violations that axe finds, one per line. */
export async function faults(page: Page): Promise<string[]> {
  await page.evaluate(axe);
  const found = (await page.evaluate('axe.run(document, { resultTypes: ["violations"] })')) as {
    violations: readonly Finding[];
  };
  return found.violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`));
}
