// A disabled console is not loaded: the static imports of gateway/gateway.ts reach neither admin/ nor the HTTP
// router.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';

const SRC = path.join(import.meta.dirname, '../../../src');

/** A file's static imports, excluding types and `await import()`. */
function imports(file: string): string[] {
  const text = readFileSync(file, 'utf8');
  const found = text.matchAll(/^import (?!type )(?:[^'";]* from )?'([^']+)';$/gm);
  return [...found].map(([, from]) => from);
}

/** All files below src/ and all packages that a file loads transitively. */
function closure(start: string): Set<string> {
  const seen = new Set<string>();
  const waiting = [start];
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (seen.has(file)) continue;
    seen.add(file);
    if (!file.endsWith('.ts')) continue;
    for (const from of imports(path.join(SRC, file)))
      waiting.push(from.startsWith('.') ? path.join(path.dirname(file), from) : from);
  }
  return seen;
}

test('the gateway and its command load nothing of the console', () => {
  for (const start of ['gateway/gateway.ts', 'tools/cli/start.ts']) {
    const loaded = [...closure(start)];
    expect(loaded).toContain('core/base/errors.ts');
    expect(
      loaded.filter((file) =>
        /^tools\/admin\/|^features\/[\w-]+\/routes\b|^features\/sites\/(?!feature)[\w-]+\.ts|^hono|^jose/.test(file),
      ),
    ).toEqual([]);
  }
});

test('the console is found by the same search', () => {
  expect([...closure('tools/admin/http/server.ts')]).toContain('tools/admin/access/access.ts');
});
