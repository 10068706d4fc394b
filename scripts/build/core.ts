// The bundle for `tidegate start`: one file with everything that every start loads, plus files for lazy features. With
// chunks shared by all commands, a start read 77 files, and resolving a file takes longer than reading it. Used by
// build.ts for the entry src/tools/cli/run.ts. Each lazy feature imports that entry, which is already loaded by then;
// so all its modules have the same importers and esbuild keeps them together.
// Source: https://esbuild.github.io/api/#splitting.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { Plugin } from 'esbuild';

const src = path.join(import.meta.dirname, '../../src');
export const CORE = path.join(src, 'tools/cli/run.ts');
const COMMANDS = path.join(src, 'tools/cli/cli.ts');

/** For the main bundle: `start` lives in a separate bundle, `name`. */
export function coreApart(name: string): Plugin {
  return {
    name: 'core-apart',
    setup(build) {
      build.onResolve({ filter: /\/run\.ts$/ }, ({ kind, importer }) =>
        kind === 'dynamic-import' && importer === path.join(src, 'main.ts') ? { path: name, external: true } : null,
      );
    },
  };
}

function lazyImports(file: string): string[] {
  const found = readFileSync(file, 'utf8').matchAll(/(?<!typeof )\bimport\(\s*'(\.[^']+\.ts)'\s*\)/g);
  return Array.from(found, ([, wanted]) => wanted);
}

function anyOf(texts: readonly string[]): RegExp {
  return new RegExp(`^(?:${texts.map((text) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('|')})$`);
}

function sources(): string[] {
  const names = readdirSync(src, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith('.ts')).map((name) => path.join(src, name));
}

/** Found before the build: esbuild loads files in no fixed order, and a module may be imported in both ways. */
function lazyModules(): Set<string> {
  const lazy = new Set<string>();
  for (const file of sources())
    for (const wanted of lazyImports(file))
      if (!isOtherCommand(file, wanted)) lazy.add(path.join(path.dirname(file), wanted));
  lazy.delete(CORE);
  return lazy;
}

function isOtherCommand(importer: string, wanted: string): boolean {
  if (importer === COMMANDS) return wanted !== './start.ts' && wanted !== './check.ts';
  // What a feature declares besides its parts and routes belongs to commands.
  return path.basename(importer) === 'feature.ts' && !/^\.\/(?:part|routes)\b/.test(wanted);
}

/** For the `start` bundle: lazy modules import the core, and the other commands are left out. */
export const oneCore: Plugin = {
  name: 'one-core',
  setup(build) {
    // Each match of a filter is a call from esbuild's process to this one, so the filters are narrow.
    const importers = [COMMANDS, ...sources().filter((file) => path.basename(file) === 'feature.ts')];
    build.onResolve({ filter: anyOf(importers.flatMap(lazyImports)) }, ({ path: wanted, kind, importer }) =>
      kind === 'dynamic-import' && isOtherCommand(importer, wanted) ? { path: './main.js', external: true } : null,
    );
    build.onLoad({ filter: anyOf([...lazyModules()]) }, ({ path: file }) => ({
      contents: `import ${JSON.stringify(CORE)};${readFileSync(file, 'utf8')}`,
      loader: 'ts',
    }));
  },
};
