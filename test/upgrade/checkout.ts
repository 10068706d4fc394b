// The gateway of an earlier commit, bundled from the repository's history with today's packages.
import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { tempFolder } from '../harness/folders.ts';
import { type Program, sharedProgram } from '../harness/kill-gateway.ts';

const ROOT = path.resolve(import.meta.dirname, '../..');

/** False in a shallow clone or an archive. */
export function hasCommit(commit: string): boolean {
  return spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status === 0;
}

export async function checkOut<P extends Program = Program>(
  commit: string,
  bundle: (tree: string) => Promise<P> = (tree) => sharedProgram(commit, tree) as Promise<P>,
): Promise<P & { readonly tree: string }> {
  const tree = tempFolder();
  const files = ['src', 'docs', 'package.json'];
  const input = execFileSync('git', ['archive', commit, ...files], { cwd: ROOT, maxBuffer: 1 << 28 });
  execFileSync('tar', ['x', '-C', tree], { input });
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(tree, 'node_modules'));
  const program = await bundle(tree);
  const remove = (): void => {
    program.remove();
    rmSync(tree, { recursive: true });
  };
  return { ...program, tree, remove };
}
