// The layer check finds upward imports, imports that bypass a seam, cycles and import-time side effects.
import { describe, expect, it } from 'vitest';
import { unusedEntries } from '../../scripts/check/features.ts';
import { read } from '../../scripts/check/modules.ts';
import { checkLayers } from '../../scripts/layers.ts';

/** file:line of each violation in these sources. */
function breaches(files: Record<string, string>): string[] {
  return checkLayers(new Map(Object.entries(files))).map(({ file, line, text }) => `${file}:${line} ${text}`);
}

function one(files: Record<string, string>): string {
  const found = breaches(files);
  expect(found).toHaveLength(1);
  return found[0];
}

const FN = 'export function f(): number {\n  return 1;\n}\n';

describe('layers', () => {
  it('allow values from the folders below', () => {
    expect(
      breaches({
        'core/base/a.ts': FN,
        'core/mqtt/b.ts': FN,
        'core/store/c.ts':
          "import { f } from '../base/a.ts';\nimport { f as g } from '../mqtt/b.ts';\nexport const h = () => f() + g();\n",
      }),
    ).toEqual([]);
  });

  it('let pages use types of the gateway, but not its code', () => {
    const page = (words: string) => ({
      'tools/admin/a.ts': FN,
      'tools/console/b.ts': `${words} { f } from '../admin/a.ts';\n`,
    });
    expect(breaches(page('import type'))).toEqual([]);
    expect(one(page('import'))).toContain('pages may use its types only');
  });

  it('refuse an import upwards, with file and line', () => {
    expect(
      one({ 'core/base/a.ts': "// top\n\nimport { f } from '../mqtt/codec/c.ts';\nexport const g = () => f();\n" }),
    ).toMatch(/^core\/base\/a\.ts:3 base\/ may not depend on codec\//);
  });

  it('refuse types upwards as well', () => {
    expect(
      one({ 'core/mqtt/a.ts': "import type { F } from '../broker/router/router.ts';\nexport type G = F;\n" }),
    ).toContain('mqtt/ may not depend on router/');
  });

  it('allow types of a seam and refuse its values', () => {
    expect(breaches({ 'core/sp/a.ts': "import type { S } from '../store/store.ts';\nexport type T = S;\n" })).toEqual(
      [],
    );
    expect(one({ 'core/sp/a.ts': "import { s } from '../store/store.ts';\nexport const t = () => s;\n" })).toContain(
      'may use types of core/store/store.ts only',
    );
  });

  it('treat inline type specifiers as types', () => {
    expect(breaches({ 'core/sp/a.ts': "import { type S } from '../store/store.ts';\nexport type T = S;\n" })).toEqual(
      [],
    );
    expect(
      breaches({
        'core/sp/a.ts': "import { type S, s } from '../store/store.ts';\nexport const t = (x: S) => s(x);\n",
      }),
    ).toHaveLength(1);
  });

  it('refuse types from behind a seam', () => {
    expect(one({ 'core/sp/a.ts': "import type { S } from '../store/sqlite.ts';\nexport type T = S;\n" })).toContain(
      'only the seam core/store/store.ts is open',
    );
  });

  it('see lazy imports, import types and re-exports', () => {
    expect(one({ 'core/broker/router/a.ts': "export const f = async () => import('../session/x.ts');\n" })).toContain(
      'session',
    );
    expect(one({ 'core/broker/router/a.ts': "export type T = import('../session/session.ts').S;\n" })).toContain(
      'session',
    );
    expect(breaches({ 'core/broker/router/a.ts': "export { f } from '../session/x.ts';\n" })).toHaveLength(2);
  });

  it('refuse files outside src and folders without a row', () => {
    expect(one({ 'core/base/a.ts': "import { x } from '../../../test/x.ts';\nexport const y = () => x;\n" })).toContain(
      'outside src/',
    );
    expect(one({ 'stuff/a.ts': FN })).toContain('no row');
  });

  it('treat a layer inside another folder as a layer of its own', () => {
    const uses = (from: string) => `import { f } from '${from}';\nexport const g = () => f();\n`;
    expect(one({ 'core/mqtt/a.ts': uses('./codec/c.ts') })).toContain('mqtt/ may not depend on codec/');
    expect(breaches({ 'features/rules/a.ts': uses('../webhook/b.ts') })[0]).toContain(
      'rules/ may not depend on webhook/',
    );
    expect(breaches({ 'tools/cli/store/a.ts': uses('../cli.ts'), 'core/broker/a.ts': uses('./router/b.ts') })).toEqual(
      [],
    );
  });

  it('let only the top use the gateway', () => {
    expect(
      breaches({ 'tools/cli/a.ts': "export const f = async () => import('../../gateway/gateway.ts');\n" }),
    ).toEqual([]);
    expect(
      breaches({ 'core/broker/a.ts': "import type { G } from '../../gateway/gateway.ts';\nexport type H = G;\n" })[0],
    ).toContain('may not depend on gateway/');
  });
});

describe('borders', () => {
  const uses = (from: string) => `import { f } from '${from}';\nexport const g = () => f();\n`;

  it('keep the core from importing a feature, or more than types of the configuration', () => {
    const found = (source: string): string => breaches({ 'core/auth/a.ts': source }).join();
    expect(found(uses('../../features/logins/ldap/directory.ts'))).toContain('the core may not import features/logins');
    expect(found(uses('../../gateway/config/config.ts'))).toContain('the core may not import gateway/config');
    expect(found("import type { C } from '../../gateway/config/config.ts';\nexport type D = C;\n")).toBe('');
  });

  it('hold the gateway and the tools to the listed files of features', () => {
    const source = uses('../../features/logins/ldap/directory.ts');
    expect(breaches({ 'gateway/logins/realms.ts': source })).toEqual([]);
    expect(one({ 'gateway/logins/a.ts': source })).toContain('does not allow it to import features/logins');
    expect(one({ 'tools/cli/a.ts': source })).toContain('does not allow it to import features/logins');
    expect(unusedEntries([])).toContain('gateway/logins/realms.ts -> logins/ldap/directory.ts');
  });

  it('let a feature import another only if it declares that', () => {
    expect(one({ 'features/logins/a.ts': uses('../accounts/b.ts') })).toContain(
      'logins does not declare that it uses accounts',
    );
    expect(breaches({ 'features/tables/part.ts': uses('../rules/b.ts') })).toEqual([]);
  });

  it('give the keys and the part of a feature the rules of their layers', () => {
    const source = uses('../../gateway/lifecycle.ts');
    expect(breaches({ 'features/proxy/part.ts': source })).toEqual([]);
    expect(one({ 'features/proxy/keys.ts': source })).toContain('config/ may not depend on gateway/');
    expect(one({ 'features/proxy/a.ts': source })).toContain('proxy/ may not depend on gateway/');
    expect(one({ 'features/unknown/a.ts': FN })).toContain('no row');
  });

  it('let a declaration load only its keys with it', () => {
    const lazy = "export const f = () => import('./part.ts');\n";
    expect(breaches({ 'features/proxy/feature.ts': uses('./keys.ts') })).toEqual([]);
    expect(breaches({ 'features/proxy/feature.ts': lazy })).toEqual([]);
    expect(one({ 'features/proxy/feature.ts': uses('./part.ts') })).toContain('may not depend on gateway/');
  });

  it('keep the core from reading the list of features', () => {
    expect(one({ 'core/auth/a.ts': uses('../../features/features.ts') })).toContain('the core may not import');
  });

  it('name an entry that no import needs', () => {
    const modules = [read('features/tables/part.ts', uses('../rules/b.ts'))];
    expect(unusedEntries([])).toContain('tables -> rules');
    expect(unusedEntries(modules)).not.toContain('tables -> rules');
  });
});

describe('cycles', () => {
  it('of values are refused', () => {
    const found = one({
      'core/base/a.ts': "import { b } from './b.ts';\nexport const a = () => b;\n",
      'core/base/b.ts': "import { a } from './a.ts';\nexport const b = () => a;\n",
    });
    expect(found).toContain('cycle: core/base/a.ts -> core/base/b.ts -> core/base/a.ts');
  });

  it('of types are allowed', () => {
    expect(
      breaches({
        'core/base/a.ts': "import type { B } from './b.ts';\nexport type A = B;\n",
        'core/base/b.ts': "import type { A } from './a.ts';\nexport type B = A;\n",
      }),
    ).toEqual([]);
  });
});

describe('a file', () => {
  it('may not re-export other files or have a default export', () => {
    expect(one({ 'core/base/a.ts': "export * from './b.ts';\n" })).toContain('re-exports');
    expect(one({ 'core/base/a.ts': "export type { B } from './b.ts';\n" })).toContain('re-exports');
    expect(one({ 'core/base/a.ts': 'export default function f() {}\n' })).toContain('default export');
  });

  it('that is the seam may re-export from its own folder', () => {
    expect(breaches({ 'core/store/store.ts': "export type { B } from './b.ts';\n" })).toEqual([]);
    expect(one({ 'core/store/store.ts': "export * from './b.ts';\n" })).toContain('re-exports');
    expect(one({ 'core/store/store.ts': "export type { B } from '../base/b.ts';\n" })).toContain('re-exports');
  });

  it.each([
    ['a call', 'start();\n'],
    ['a loop', 'for (const x of [1]) f(x);\n'],
    ['an import for its effect', "import './b.ts';\n"],
    [
      'a read of a file',
      "import { readFileSync } from 'node:fs';\nconst text = readFileSync('/x');\nexport const f = () => text;\n",
    ],
    [
      'a read through a namespace',
      "import fs from 'node:fs';\nconst text = { a: fs.readFileSync('/x') };\nexport const f = () => text;\n",
    ],
    ['a timer', 'const t = setInterval(() => {}, 5);\nexport const f = () => t;\n'],
    ['a wait', "const t = await import('ws');\nexport const f = () => t;\n"],
  ])('may not do %s at import time', (_name, source) => {
    expect(one({ 'core/base/a.ts': source })).toMatch(/import time|side effect/);
  });

  it('may hold constants, functions, classes and lazy calls', () => {
    const source =
      "import { readFileSync } from 'node:fs';\nexport const A = new Map([[1, 2]]);\nconst EMPTY: ReadonlySet<string> = new Set();\ntype R = ReadonlyMap<string, string>;\nconst NONE: R = new Map();\nexport const N = () => NONE;\nexport const f = () => readFileSync('/x');\nexport class C {\n  x = Buffer.alloc(1);\n}\nexport const E = () => EMPTY;\n";
    expect(breaches({ 'core/base/a.ts': source })).toEqual([]);
  });

  it('may hold no state', () => {
    expect(one({ 'core/base/a.ts': 'let n = 0;\nexport const f = () => n++;\n' })).toContain('module state');
    expect(
      one({ 'core/base/a.ts': 'const seen = new Map<string, string>();\nexport const f = () => seen;\n' }),
    ).toContain('module state');
  });

  it('that starts the program or a thread may have side effects', () => {
    expect(breaches({ 'main.ts': 'run();\n', 'core/store/worker.ts': 'listen();\n' })).toEqual([]);
  });
});

it('a line wider than 120 columns is refused, except in the tables that translate descriptions', () => {
  const wide = `export const a = '${'x'.repeat(101)}';\n`;
  expect(one({ 'core/base/a.ts': `// top\n/** ${'x'.repeat(120)} */\n` })).toMatch(
    /^core\/base\/a\.ts:2 a line of 127 columns/,
  );
  expect(one({ 'tools/console/a.tsx': wide })).toContain('121 columns');
  expect(breaches({ 'core/base/a.ts': wide.replace('xx', 'x'), 'tools/console/chinese/keys/keys.ts': wide })).toEqual(
    [],
  );
});

it('a cycle of types may span three files, not four', () => {
  const ring = (size: number) =>
    Object.fromEntries(
      Array.from({ length: size }, (_, i) => [
        `core/base/f${i}.ts`,
        `import type { T } from './f${(i + 1) % size}.ts';\n`,
      ]),
    );
  expect(breaches(ring(3))).toEqual([]);
  expect(one(ring(4))).toContain('cycle of types over 4 files');
});

describe('the name of an exported type', () => {
  it.each(['class A {}', 'interface A {}', 'type A = 1;'])('is refused in a second file: %s', (declared) => {
    expect(one({ 'core/base/a.ts': 'export class A {}\n', 'tools/console/b.tsx': `\nexport ${declared}\n` })).toMatch(
      /^tools\/console\/b\.tsx:2 A is also exported by core\/base\/a\.ts/,
    );
  });

  it('may be re-exported by the seam and used privately elsewhere', () => {
    expect(
      breaches({
        'core/sp/a.ts': 'export class A {}\n',
        'core/sp/sp.ts': "export type { A } from './a.ts';\n",
        'core/base/b.ts': 'type A = 1;\n',
      }),
    ).toEqual([]);
  });
});

it('a file may be as long as its job', () => {
  expect(breaches({ 'core/base/a.ts': '// x\n'.repeat(1000) })).toEqual([]);
});
