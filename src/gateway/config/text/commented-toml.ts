// Rewrites a commented HOCON text of our own as TOML, with each comment at its key: the drafts of `tidegate init` and
// the examples of the manual. TOML has no references, so a key that is read from the environment becomes a comment
// that names its variable. Pure. Throws if the text has something else that TOML cannot say.
import { variableFor } from '../schema/substitution.ts';
import { parseHocon } from './hocon.ts';
import { type BlockNode, isNull, type Node } from './node.ts';
import { resolveTree } from './resolve.ts';
import { isTables, needsHeader, key as tomlKey, tomlValue } from './write.ts';

type Path = readonly string[];

/** A comment that is a setting, for the reader to switch on. */
const SWITCHED_OFF = /^(\s*)# (?=[a-z_.]+ +(?:= (?:\S+|".*"|\[.*\])|\{.*\})$)/;
const CODE_AND_COMMENT = /^((?:"(?:[^"\\]|\\.)*"|[^"#])*)(#.*)?$/;
const STRING_OR_SITE_NAME = /"(?:[^"\\\n]|\\.)*"|\$\{site\.name\}/g;
const FROM_ENVIRONMENT = '<from the environment>';

export function commentedToml(hocon: string): string {
  return new TomlWriter(hocon).write();
}

class TomlWriter {
  private readonly source: readonly string[];
  /** The source with all settings switched on. */
  private readonly lines: readonly string[];
  /** The numbers of the lines whose comments have been written. */
  private readonly taken = new Set<number>();
  private readonly out: string[] = [];
  /** The length of `out` after its last key or header. */
  private settingEnd = 0;

  constructor(hocon: string) {
    this.source = hocon.trimEnd().split('\n');
    this.lines = this.source.map((line) => line.replace(SWITCHED_OFF, '$1'));
  }

  write(): string {
    const open = (): never => {
      throw new Error('TOML has no include');
    };
    // The name of a site is filled in within quotes too, so it can stay.
    const text = this.lines
      .join('\n')
      .replace(STRING_OR_SITE_NAME, (found) => (found[0] === '$' ? `"${found}"` : found));
    const raw = parseHocon(text, '/text', { open, show: () => 'text' }, []);
    const tree = resolveTree(raw, () => FROM_ENVIRONMENT);
    this.out.push(...this.commentsAbove(this.lines.findIndex((line) => !line.startsWith('#')) + 1));
    this.table(tree, []);
    const rest = this.lines.flatMap((_, i) => this.take(i + 1) || []);
    return `${[...this.out, ...rest]
      .join('\n')
      .replace(/\n{3,}/g, '\n\n')
      .trim()}\n`;
  }

  /** Values come before tables. A block that is switched off gets dotted keys, so that each line works alone. */
  private table(block: BlockNode, path: Path): void {
    const members = [...block.fields].map(([name, { value }]) => [name, value] as const);
    const isTable = (node: Node): boolean =>
      isTables(node) || (node.kind === 'block' && !(this.isOff(node) && path.length > 0 && needsHeader(block)));
    for (const [name, node] of members) if (!isTable(node)) this.value(node, path, [name]);
    for (const [name, node] of members.filter(([, one]) => isTable(one))) {
      const title = [...path, name].map(tomlKey).join('.');
      for (const item of isTables(node) ? node.items : [node]) {
        if (item.kind !== 'block') continue;
        if (this.settingEnd === this.out.length) this.out.push('');
        this.out.push(...this.commentsAbove(node.at.line));
        if (item !== node) this.line(item, `[[${title}]]`);
        else if (needsHeader(item)) this.line(item, `[${title}]`);
        this.table(item, [...path, name]);
      }
    }
  }

  private value(node: Node, table: Path, key: Path): void {
    const name = key.map(tomlKey).join('.');
    if (node.kind === 'block') for (const [inner, { value }] of node.fields) this.value(value, table, [...key, inner]);
    else if (node.kind === 'scalar' && node.text === FROM_ENVIRONMENT)
      this.line(node, `# ${name}: set ${variableFor([...table, ...key])} in the environment`);
    else if (isNull(node) && table.at(-1) !== 'set') throw new Error('TOML has no null');
    else if (tomlValue(node).includes(FROM_ENVIRONMENT)) throw new Error('TOML has no references');
    else this.line(node, `${name} = ${isNull(node) ? 'false' : tomlValue(node)}`);
  }

  private line(node: Node, text: string): void {
    const { line } = node.at;
    const mark = this.isOff(node) && !text.startsWith('#') ? '# ' : '';
    this.settingEnd = this.out.push(...this.commentsAbove(line), `${mark}${text}  ${this.take(line)}`.trimEnd());
  }

  private isOff(node: Node): boolean {
    const inner = node.kind === 'block' ? [...node.fields.values()] : [];
    return SWITCHED_OFF.test(this.source[node.at.line - 1]) && inner.every(({ value }) => this.isOff(value));
  }

  /** With the empty lines between them. */
  private commentsAbove(line: number): string[] {
    const found: string[] = [];
    for (let at = line - 1; at > 0 && !this.taken.has(at) && /^\s*(?:#|$)/.test(this.lines[at - 1]); at--)
      found.unshift(this.take(at));
    return found;
  }

  /** The comment on a line, the first time that it is asked for. */
  private take(line: number): string {
    if (this.taken.has(line)) return '';
    this.taken.add(line);
    return CODE_AND_COMMENT.exec(this.lines[line - 1])?.[2] ?? '';
  }
}
