// Brings dist/ up to date before a run, but only if one of its test files uses the build. This is vitest's global
// setup, so it holds for `make test`, `make watch` and vitest itself.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { TestProject } from 'vitest/node';

/** A path that begins with the folder dist, or goes up to it. Another package's dist/ does not count. */
const NAMES_BUILD = /(?:['"`]|\.\.\/|\}\/)dist['"`/]/;
/** Imports, and helpers that are started as programs. */
const HELPER = /(?<=['"])[\w./-]+\.ts(?=['"])/g;

/** Whether one of these test files, or a helper below `folder` that it leads to, names a path in the build. */
export function usesBuild(files: readonly string[], folder: string): boolean {
  const reached = new Set(files);
  for (const file of reached) {
    const text = readFileSync(file, 'utf8');
    if (NAMES_BUILD.test(text)) return true;
    for (const name of text.match(HELPER) ?? [])
      for (const base of [path.dirname(file), path.dirname(folder)]) {
        const helper = path.resolve(base, name);
        if (helper.startsWith(folder + path.sep) && existsSync(helper)) reached.add(helper);
      }
  }
  return false;
}

export function setup(project: TestProject): void {
  // Every project inherits this setup.
  if (!project.isRootProject()) return;
  const { root } = project.config;
  const buildFor = (files: readonly string[]): void => {
    if (usesBuild(files, path.join(root, 'test')))
      execFileSync('make', ['--silent', 'build'], { cwd: root, stdio: ['ignore', 2, 2] });
  };
  buildFor(project.vitest.state.getPaths());
  project.onTestsRerun((specifications) => buildFor(specifications.map(({ moduleId }) => moduleId)));
}
