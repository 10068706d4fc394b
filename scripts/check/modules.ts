// Parses a source file into its top-level statements and imports. Used by layers.ts and effects.ts.
import path from 'node:path';
import { parseAst } from 'rolldown/parseAst';

/** The part of an ESTree node that is used here. */
export interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [key: string]: unknown;
}

interface Import {
  /** Path below src/. */
  readonly target: string;
  readonly at: number;
  readonly typeOnly: boolean;
  readonly lazy: boolean;
}

export interface Module {
  readonly file: string;
  readonly source: string;
  readonly body: readonly Node[];
  readonly imports: readonly Import[];
}

export function isNode(value: unknown): value is Node {
  return typeof value === 'object' && value !== null && typeof (value as { type?: unknown }).type === 'string';
}

export function nodes(value: unknown): readonly Node[] {
  return Array.isArray(value) ? value.filter(isNode) : [];
}

function walk(value: unknown, visit: (node: Node) => void): void {
  if (Array.isArray(value)) for (const child of value) walk(child, visit);
  else if (isNode(value)) {
    visit(value);
    for (const key in value) walk(value[key], visit);
  }
}

export function text(node: unknown): string {
  if (!isNode(node)) return '';
  if (node.type === 'Identifier') return String(node.name);
  if (node.type === 'Literal') return String(node.value);
  return '';
}

const STATIC_IMPORTS = ['ImportDeclaration', 'ExportNamedDeclaration', 'ExportAllDeclaration', 'TSImportType'];

export function importOf(file: string, node: Node): Import | null {
  const lazy = node.type === 'ImportExpression';
  if (!lazy && !STATIC_IMPORTS.includes(node.type)) return null;
  const specifier = text(node.source ?? node.argument);
  if (!specifier.startsWith('.')) return null;
  const target = path.posix.join(path.posix.dirname(file), specifier);
  const named = nodes(node.specifiers);
  const typeOnly =
    node.type === 'TSImportType' ||
    node.importKind === 'type' ||
    node.exportKind === 'type' ||
    (named.length > 0 && named.every((s) => s.importKind === 'type' || s.exportKind === 'type'));
  return { target, at: node.start, typeOnly, lazy };
}

export function read(file: string, source: string): Module {
  const program = parseAst(source, { lang: file.endsWith('.tsx') ? 'tsx' : 'ts' }) as unknown as Node;
  const imports: Import[] = [];
  walk(program, (node) => {
    const found = importOf(file, node);
    if (found !== null) imports.push(found);
  });
  return { file, source, body: nodes(program.body), imports };
}
