// The files that releases take from dist/, docs/ and etc/. People keep passwords and keys there, so a file ships only
// if its folder's list names it. Each list is the folder's .npmignore, so that a plain `npm pack` obeys it too. The
// build writes that of dist/, and scripts/file-lists.ts the others.
import { cpSync, readFileSync } from 'node:fs';
import path from 'node:path';

export const LIST = '.npmignore';

/** The text of a list that excludes everything but `names`. */
export function listText(names: readonly string[], target: string): string {
  // Other characters have a meaning in the patterns of npm or Docker.
  const odd = names.find((name) => !/^[\w.@/-]+$/.test(name));
  if (odd !== undefined)
    throw new Error(`${odd}: name a shipped file with letters, digits, ".", "_", "@" and "-" only`);
  const head = `# Only these files are shipped. Written by \`make ${target}\`.`;
  return `${[head, '*', '!*/', ...names.toSorted().map((name) => `!/${name}`)].join('\n')}\n`;
}

/** The paths below `folder` that its list names. */
export function shippedFiles(folder: string): string[] {
  return readFileSync(path.join(folder, LIST), 'utf8').match(/(?<=^!\/).+/gm) ?? [];
}

export function copyShipped(folder: string, to: string, isWanted: (name: string) => boolean = () => true): void {
  for (const name of shippedFiles(folder).filter(isWanted)) cpSync(path.join(folder, name), path.join(to, name));
}
