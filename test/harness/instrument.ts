// Bundles a program with a counter in every block and branch of src/, for coverage or to measure work. Lines keep their
// numbers, so stack traces point at the sources.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { parseAst } from 'rolldown/parseAst';

const ROOT = path.resolve(import.meta.dirname, '../..');
/** Longer string literals are messages, not syntax. */
const LONGEST_WORD = 32;

export interface SourceFile {
  /** Relative to the project. */
  readonly name: string;
  /** Its counters are [first, end). */
  readonly first: number;
  readonly end: number;
  /** Its string literals, which its parsers compare with their input. */
  readonly words: readonly string[];
}

interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
}

/** Children that run only sometimes, by the type of their parent. */
const BRANCHES: Readonly<Record<string, readonly string[]>> = {
  IfStatement: ['consequent', 'alternate'],
  ConditionalExpression: ['consequent', 'alternate'],
  LogicalExpression: ['right'],
  ArrowFunctionExpression: ['body'],
  ForStatement: ['body'],
  ForOfStatement: ['body'],
  WhileStatement: ['body'],
};

function isNode(value: unknown): value is Node {
  return typeof value === 'object' && value !== null && 'type' in value;
}

export interface Counters {
  /** Code that declares the counters, at the top of the bundle. */
  readonly banner: string;
  /** The expression that counts a run of branch `n`. */
  readonly hit: (n: number) => string;
}

/** The TypeScript text with counters numbered from `first`. */
export function instrument(
  text: string,
  first: number,
  hitOf: Counters['hit'],
): { text: string; end: number; words: string[] } {
  const inserts: [at: number, text: string][] = [];
  const words = new Set<string>();
  let end = first;
  const hit = (): string => hitOf(end++);
  const visit = (node: Node, branch: boolean): void => {
    if (node.type === 'ImportDeclaration') return;
    if (typeof node.value === 'string' && node.value.length <= LONGEST_WORD) words.add(node.value);
    const block = node.type === 'BlockStatement';
    const statement = node.type.endsWith('Statement');
    if (block) inserts.push([node.start + 1, `${hit()};`]);
    else if (branch) inserts.push([node.start, statement ? `{${hit()};` : `(${hit()},`]);
    const [opening] = node.type === 'SwitchCase' ? (node.consequent as Node[]) : [];
    if (opening !== undefined) inserts.push([opening.start, `${hit()};`]);
    for (const [field, value] of Object.entries(node))
      for (const child of Array.isArray(value) ? value : [value])
        if (isNode(child)) visit(child, BRANCHES[node.type]?.includes(field) === true);
    if (branch && !block) inserts.push([node.end, statement ? '}' : ')']);
  };
  visit(parseAst(text, { lang: 'ts' }) as unknown as Node, false);
  inserts.sort(([a], [b]) => a - b).push([text.length, '']);
  const parts = inserts.map(([at, insert], i) => text.slice(inserts[i - 1]?.[0] ?? 0, at) + insert);
  return { text: parts.join(''), end, words: [...words] };
}

/** `outfile` must be in a folder from which the project's packages are found. */
export async function bundle(entry: string, outfile: string, { banner, hit }: Counters): Promise<SourceFile[]> {
  const files: SourceFile[] = [];
  const load = (file: string): string => {
    const name = path.relative(ROOT, file);
    const source = readFileSync(file, 'utf8').replaceAll('import.meta.url', JSON.stringify(pathToFileURL(file)));
    if (!name.startsWith('src')) return source;
    const first = files.at(-1)?.end ?? 0;
    const { text, end, words } = instrument(source, first, hit);
    files.push({ name, first, end, words });
    return text;
  };
  await build({
    entryPoints: [entry],
    outfile,
    bundle: true,
    packages: 'external',
    format: 'esm',
    platform: 'node',
    sourcemap: true,
    sourcesContent: false,
    banner: { js: banner },
    plugins: [
      {
        name: 'counters',
        setup: (on) => on.onLoad({ filter: /\.ts$/ }, (file) => ({ contents: load(file.path), loader: 'ts' })),
      },
    ],
  });
  return files.sort((a, b) => a.name.localeCompare(b.name));
}
