// Writes the type declarations of the package's entry points. Called by build.ts. Keeps only the files that the entry
// points reach: the others import bundled packages, whose types users do not have.
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { FEATURES } from '../../src/features/features.ts';

/** The `types` of package.json's `exports`, below dist/types. */
const ENTRIES = ['tools/library/library.d.ts', 'tools/library/aedes/aedes.d.ts', 'tools/library/nng/nng.d.ts'];
const RELATIVE_IMPORT = /((?:from|import\()\s*['"])(\.{1,2}\/[^'"]+)\.ts(['"])/g;
/** Since version 6, TypeScript does not load @types/node unless a file or tsconfig.json names it. */
const NODE_TYPES = '/// <reference types="node" />\n';

export function writeDeclarations(root: string, out: string): void {
  const all = `${out}.all`;
  const tsc = path.join(root, 'node_modules/.bin/tsc');
  // Type errors are for `make check` to report.
  const words = ['-p', 'tsconfig.build.json', '--noCheck', '--outDir', all];
  if (spawnSync(tsc, words, { cwd: root, stdio: 'inherit' }).status !== 0) throw new Error('tsc failed');
  const reached = new Set(ENTRIES);
  for (const name of reached) {
    const text = readFileSync(path.join(all, name), 'utf8').replace(RELATIVE_IMPORT, (_, before, target, after) => {
      reached.add(path.join(path.dirname(name), `${target}.d.ts`));
      return `${before}${target}.js${after}`;
    });
    mkdirSync(path.dirname(path.join(out, name)), { recursive: true });
    writeFileSync(path.join(out, name), ENTRIES.includes(name) ? NODE_TYPES + text : text);
  }
  // A program's `log` also gets the ids of the features, whose declarations no entry point reaches.
  const ids = FEATURES.flatMap(({ log }) => Object.keys(log?.texts ?? {})).map((id) => `    '${id}': string;\n`);
  appendFileSync(path.join(out, 'core/base/declared.d.ts'), `export interface DeclaredMessages {\n${ids.join('')}}\n`);
  rmSync(all, { recursive: true });
}
