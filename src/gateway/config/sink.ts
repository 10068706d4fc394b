// Collects configuration problems and tracks the source position of checked blocks. Made by load.ts and documents.ts;
// filled by config/schema/keys.ts, config/schema/blocks.ts and build*.ts.

import { isKept, type Position, type Problem } from './problem.ts';
import { type BlockNode, isNull, joinPath, type Member } from './text/node.ts';

/** The position of default values. */
export const DEFAULTS: Position = { file: 'defaults', line: 0, column: 0 };

/** Marks a warning as one about who gets in. */
export const ACCESS = { access: true } as const;

/** Reporting more would not help, and a file may contain half a million errors. */
const MAX_TOLD = 200;
/** Maximum names in the warning about needless keys. */
const MAX_NAMED = 20;

/** Collects the problems and warnings of one read. */
export class Sink {
  /** The file was written for NanoMQ. */
  isNanomq = false;
  readonly problems: Problem[] = [];
  readonly warnings: Problem[] = [];
  /** Whether the environment sets this variable. */
  hasVariable: (name: string) => boolean = () => false;
  /** Whether the gateway itself has stored what stands there. */
  isStored: (at: Position) => boolean = isKept;
  /** Count of discarded problems and warnings. */
  private more = 0;
  private readonly needlessKeys: { at: Position; key: string }[] = [];
  private readonly places = new WeakMap<object, { node: BlockNode; path: string }>();

  problem(at: Position, key: string, message: string): undefined {
    if (this.problems.length < MAX_TOLD) this.problems.push({ at, key, message });
    else this.more++;
    return undefined;
  }

  warn(at: Position, key: string, message: string, kind?: Pick<Problem, 'access' | 'incomplete' | 'tolerated'>): void {
    if (this.warnings.length < MAX_TOLD) this.warnings.push({ at, key, message, ...kind });
    else this.more++;
  }

  /**
   * A problem with something that works, but hardly as its writer expects. An earlier release may have accepted and
   * stored it. Stored data keeps its meaning, so there it is a warning.
   * @param cause the value that decides, if it does not stand at `at`
   */
  mistake(at: Position, key: string, message: string, cause = at): void {
    if (this.isStored(cause)) this.warn(at, key, message, { ...ACCESS, tolerated: true });
    else this.problem(at, key, message);
  }

  /** Returns a function that discards all that has been reported since this call. */
  mark(): () => void {
    const { problems, warnings, needlessKeys, more } = this;
    const lengths = [problems.length, warnings.length, needlessKeys.length];
    return () => {
      [problems.length, warnings.length, needlessKeys.length] = lengths;
      this.more = more;
    };
  }

  /** Records a key that is harmless to ignore; all share one warning. */
  needless(at: Position, key: string): void {
    this.needlessKeys.push({ at, key });
  }

  /** The warning about needless keys, if any. */
  needlessLine(): Problem[] {
    const [first] = this.needlessKeys;
    if (first === undefined) return [];
    const names = this.needlessKeys.map(({ at, key }) => `${key} (line ${at.line})`);
    const shown = names.length > MAX_NAMED ? [...names.slice(0, MAX_NAMED), `${names.length - MAX_NAMED} more`] : names;
    return [{ at: first.at, key: 'needless here', message: `no effect, and not needed: ${shown.join(', ')}` }];
  }

  /** True when further problems would be discarded, so costly hints can be skipped. */
  get full(): boolean {
    return this.problems.length >= MAX_TOLD || this.warnings.length >= MAX_TOLD;
  }

  /** A final line with the count of discarded problems, if any. */
  rest(): Problem[] {
    if (this.more === 0) return [];
    return [{ at: { file: 'configuration', line: 0, column: 0 }, key: 'and', message: `${this.more} more` }];
  }

  /** Remembers where a checked block came from. */
  place(value: object, node: BlockNode, path: string): void {
    this.places.set(value, { node, path });
  }

  /** Position of a key in a checked block, or of the block if the key is absent. */
  at(value: object, key?: string): Position {
    const node = this.places.get(value)?.node;
    const member = key === undefined ? undefined : node?.fields.get(key);
    return member?.value.at ?? node?.at ?? DEFAULTS;
  }

  /** Key path of a checked block or of a key in it. */
  path(value: object, key?: string): string {
    const path = this.places.get(value)?.path ?? '';
    return key === undefined ? path : joinPath(path, key);
  }

  written(value: object, key: string): boolean {
    const member = this.member(value, key);
    return member !== undefined && !isNull(member.value);
  }

  /** A key of a checked block as the file has it, also if it is null. */
  member(value: object, key: string): Member | undefined {
    return this.places.get(value)?.node.fields.get(key);
  }

  /** The keys of a checked block that the user has given a value. */
  chosen(value: object): string[] {
    const members = [...(this.places.get(value)?.node.fields ?? [])];
    return members.flatMap(([key, member]) => (member.implied || isNull(member.value) ? [] : [key]));
  }

  /** The values of `base`, except for the keys written in `over`. Problems with the result are reported at `over`. */
  overlay<T extends object>(base: T, over: T): T {
    const merged = { ...base, ...Object.fromEntries(Object.entries(over).filter(([key]) => this.written(over, key))) };
    const place = this.places.get(over);
    if (place !== undefined) this.places.set(merged, place);
    return merged;
  }

  /** A problem with a key of a checked block. */
  refuse(value: object, key: string, message: string): void {
    this.problem(this.at(value, key), this.path(value, key), message);
  }

  /** Like mistake(), for a key of a checked block. @param cause another key of that block */
  refuseUnlessStored(value: object, key: string, message: string, cause = key): void {
    this.mistake(this.at(value, key), this.path(value, key), message, this.at(value, cause));
  }

  doubt(value: object, key: string, message: string): void {
    this.warn(this.at(value, key), this.path(value, key), message);
  }

  /** Like doubt(), for a setting that lets in more than its writer may expect. */
  expose(value: object, key: string, message: string): void {
    this.warn(this.at(value, key), this.path(value, key), message, ACCESS);
  }
}
