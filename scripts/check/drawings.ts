// Checks that the source paths in a Graphviz drawing exist. A path is a word with a slash in a quoted label. It names a
// folder or a file below src/, with or without ".ts". Called by layers.ts. Pure.
import { TOP_FOLDERS } from './heads.ts';
import type { LineViolation } from './width.ts';

const QUOTED = /"(?:[^"\\]|\\.)*"/g;
/** Graphviz's line breaks, whose letter would otherwise join the next word. */
const LINE_BREAK = /\\[nlr]/g;
const PATH = /[\w-]+(?:\/[\w-]+)+(?:\.tsx?)?/g;

function pathsIn(line: string): string[] {
  const labels = line.match(QUOTED) ?? [];
  return labels.flatMap((label) => label.replaceAll(LINE_BREAK, ' ').match(PATH) ?? []);
}

/** The paths in a drawing that name nothing among `sources`, which are the files below src/. */
export function checkDrawing(file: string, drawing: string, sources: readonly string[]): LineViolation[] {
  const exists = (name: string): boolean =>
    [name, ...TOP_FOLDERS.map((top) => `${top}/${name}`)].some((whole) =>
      sources.some((source) => source === whole || source === `${whole}.ts` || source.startsWith(`${whole}/`)),
    );
  return drawing.split('\n').flatMap((line, i) =>
    pathsIn(line)
      .filter((name) => !exists(name))
      .map((name) => ({ file, line: i + 1, text: `names ${name}, which does not exist in src` })),
  );
}
