// Builds an older commit of this repository beside the working tree. Used by check.ts and queue.ts.
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { tempFolder } from '../harness/folders.ts';

const root = path.resolve(import.meta.dirname, '../..');

/** Builds `commit` in its own worktree; returns the folder and a cleanup function. Takes a built tree as it is. */
export function checkout(commit: string): { folder: string; remove: () => void } {
  if (existsSync(path.join(commit, 'dist/main.js'))) return { folder: path.resolve(commit), remove: () => {} };
  const parent = tempFolder();
  const folder = path.join(parent, 'tree');
  const git = (...args: string[]): void => void execFileSync('git', ['-C', root, ...args], { stdio: 'inherit' });
  const remove = (): void => {
    git('worktree', 'remove', '--force', folder);
    rmSync(parent, { recursive: true, force: true });
  };
  git('worktree', 'add', '--detach', '--quiet', folder, commit);
  try {
    // Uses the current packages; if the commit needs others, its build fails and says so.
    symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'));
    // A benchmark needs no type declarations, and those of old sources fail with the types of newer packages.
    const declarations = path.join(folder, 'scripts/build/declarations.ts');
    if (existsSync(declarations)) writeFileSync(declarations, 'export function writeDeclarations() {}\n');
    execFileSync('npx', ['tsx', 'scripts/build.ts'], { cwd: folder, stdio: 'inherit' });
  } catch (error) {
    remove();
    throw error;
  }
  return { folder, remove };
}
