// Checks that every file named in a head comment of src/ exists. A head is the block of // lines a file opens with.
import path from 'node:path';

/** A path may leave these out. */
export const TOP_FOLDERS = ['core', 'gateway', 'features', 'tools'] as const;

/** One file of src/, as the check sees it. */
export interface Headed {
  /** Path below src/. */
  readonly file: string;
  readonly source: string;
}

export interface HeadBreach {
  readonly file: string;
  readonly line: number;
  readonly text: string;
}

function headOf(source: string): { readonly line: number; readonly text: string }[] {
  const lines = source.split('\n');
  const head: { line: number; text: string }[] = [];
  for (let i = lines[0]?.startsWith('#!') ? 1 : 0; lines[i]?.startsWith('//'); i++)
    head.push({ line: i + 1, text: lines[i].slice(2).trim() });
  return head;
}

/** Resolves a name in the head of `from` to a file of src/, or null. */
export function fileNamed(name: string, from: string, files: ReadonlySet<string>): string | null {
  for (let folder = path.posix.dirname(from); ; folder = path.posix.dirname(folder)) {
    const candidate = path.posix.join(folder, name);
    if (files.has(candidate)) return candidate;
    if (folder === '.') break;
  }
  return TOP_FOLDERS.map((top) => `${top}/${name}`).find((candidate) => files.has(candidate)) ?? null;
}

/**
 * All violations in `modules`. `others` are files outside src/ that heads may name (tests, scripts), relative to the
 * project root.
 */
export function checkHeads(modules: readonly Headed[], others: ReadonlySet<string> = new Set()): HeadBreach[] {
  const files = new Set(modules.map((m) => m.file));
  const found: HeadBreach[] = [];
  for (const { file, source } of modules) {
    for (const { line, text } of headOf(source)) {
      for (const [name] of text.matchAll(/(?<![\w./*-])(?:[a-z0-9-]+\/)*[a-z0-9-]+\.ts\b/g)) {
        if (fileNamed(name, file, files) === null && !others.has(name))
          found.push({ file, line, text: `names ${name}, which does not exist` });
      }
    }
  }
  return found;
}
