// The generated reference matches the schema and loads to the defaults, and every file in etc/ is a valid
// configuration.
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { referenceHocon, referenceMarkdown, referenceToml } from '../../../scripts/docs/reference.ts';
import { diffConfig } from '../../../src/gateway/config/reload.ts';
import { FOREIGN } from '../../../src/gateway/config/schema/foreign.ts';
import type { BlockKeys, Key } from '../../../src/gateway/config/schema/key.ts';
import { SECTIONS } from '../../../src/gateway/config/schema/schema.ts';
import { config, load, warnings } from '../../harness/config-files.ts';

/** Repeatedly strips the "#" before keys; "##" stays. */
function switchedOn(text: string): string {
  let before = '';
  while (before !== text) {
    before = text;
    text = text.replace(/^(\s*)#(?!#)/gm, '$1').replace(/^(\s*)##.*\n/gm, '');
  }
  return text;
}

function every(fields: BlockKeys, path: string, see: (key: Key<unknown>, path: string) => void): void {
  for (const [name, key] of Object.entries(fields)) {
    see(key, `${path}${name}`);
    const inside = key.inside?.kind === 'list' || key.inside?.kind === 'named' ? key.inside.item.inside : key.inside;
    if (inside?.kind === 'fields') every(inside.fields, `${path}${name}.`, see);
  }
}

describe('the reference', () => {
  for (const [ext, make] of [
    ['conf', referenceHocon],
    ['toml', referenceToml],
  ] as const) {
    test(`as .${ext} loads to exactly the defaults`, () => {
      expect(load(make(), { ext }).tree).toEqual(load('').tree);
      expect(diffConfig(load(make(), { ext }), load(''))).toEqual([]);
      expect(warnings(make(), { ext })).toEqual([]);
    });

    test(`as .${ext} knows every key it names, those that are off too`, () => {
      // Enabled persistence needs a path, which has no default.
      const text = switchedOn(make()).replace('path = ""', 'path = "x"');
      const found = told(text, ext);
      expect(found.filter((m) => /unknown|expected|is missing|syntax/.test(m))).toEqual([]);
    });
  }

  test('every key has a description and no secret shows a default', () => {
    every(SECTIONS, '', (key, path) => {
      expect(key.doc.text, path).toMatch(key.doc.ignored ? /./ : /^\S.*[.)]$/);
      if (key.doc.secret) expect(key.doc.default ?? null, path).toBeNull();
    });
  });

  test('keys read only at startup are marked as requiring a restart; reloadable keys are not', () => {
    const again =
      /^(log\.level|broker\.coalesce|http_server\.(username|password|users|jwt|last_values)\b.*|log\.uds_addr)/;
    for (const part of ['persistence', 'http_server', 'metrics', 'broker', 'log'] as const) {
      every({ [part]: SECTIONS[part] }, '', (key, path) => {
        if (key.inside?.kind === 'fields' || key.doc.ignored) return;
        expect([path, key.doc.restart ?? false]).toEqual([path, !again.test(path)]);
      });
    }
  });

  test('every key appears in the Markdown tables', () => {
    const rows = referenceMarkdown(FOREIGN).matchAll(/^\| `([^`]+)` \|/gm);
    const listed = new Set(Array.from(rows, ([, key]) => key.replaceAll(/\.<name>|\[\]/g, '')));
    const unlisted: string[] = [];
    every(SECTIONS, '', (_key, path) => {
      // A section is a heading.
      if (path.includes('.') && !listed.has(path)) unlisted.push(path);
    });
    expect(unlisted).toEqual([]);
  });
});

function told(text: string, ext: string): string[] {
  try {
    return load(text, { ext }).warnings.map((w) => `${w.key}: ${w.message}`);
  } catch (error) {
    return String(error).split('\n');
  }
}

describe('files in etc', () => {
  const etc = new URL('../../../etc/', import.meta.url);

  test('tidegate.conf opens loopback ports only and needs no warning', () => {
    const text = readFileSync(new URL('tidegate.conf', etc), 'utf8');
    const c = config(text);
    expect(warnings(text)).toEqual([]);
    expect(c.listeners.map((l) => l.bind)).toEqual(['127.0.0.1:1883']);
    expect([...c.bridges.nng.pub, ...c.bridges.nng.sub].map((b) => [b.enable, b.urls.length])).toEqual([
      [true, 2],
      [true, 2],
    ]);
  });

  const examples = readdirSync(new URL('examples/', etc), { recursive: true, encoding: 'utf8' });
  for (const name of examples.filter((one) => /\.(conf|toml)$/.test(one))) {
    test(`examples/${name} is valid and needs no warning`, () => {
      const ext = name.endsWith('.toml') ? 'toml' : 'conf';
      // The site's installer gives its console a user.
      const set = name.startsWith('site/') ? ['http_server.users.admin.password=long-enough'] : [];
      expect(warnings(readFileSync(new URL(`examples/${name}`, etc), 'utf8'), { ext, set })).toEqual([]);
    });
  }
});
