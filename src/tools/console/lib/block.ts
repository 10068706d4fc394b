// A block of the configuration in a form: a bridge, one of its rules, or a rule of the gateway. Its keys, their types,
// choices and defaults, and the presets are those of the gateway's schema (GET /config/keys). Pure.

import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { ApiProblem } from '../../admin/admin.ts';
import type { KeyInfo } from '../../admin/api/settings.ts';

/** Values by key ("ssl.keyfile"): as the gateway showed them, or as they were typed. A list of rules holds drafts. */
export type Draft = Readonly<Record<string, unknown>>;
type Document = Record<string, unknown>;

type PathsIn<T> = T extends unknown
  ? { [Name in keyof T & string]: Name | `${Name}.${keyof NonNullable<T[Name]> & string}` }[keyof T & string]
  : never;
/** The keys of a block in config/schema, so that a wrong one in a form fails the type check. */
export type KeysOf<Block> = PathsIn<ValueOf<Block>>;

const NO_PRESET = 'none';
/** The type of `window`. Its times stand in one line, with commas between them. */
const TIMES = 'times of day or duration';

export class BlockSchema {
  /** By their names within the block. */
  private readonly keys: ReadonlyMap<string, KeyInfo>;
  private readonly presets: NonNullable<KeyInfo['presets']>;

  /** @param prefix the block's place, with a trailing dot: "bridges.mqtt.*." */
  constructor(all: readonly KeyInfo[], prefix: string) {
    const own = all.filter(({ key }) => key.startsWith(prefix));
    this.keys = new Map(own.map((info) => [info.key.slice(prefix.length), info]));
    this.presets = this.keys.get('preset')?.presets ?? {};
  }

  info(key: string): KeyInfo | undefined {
    return this.keys.get(key);
  }

  /** The names of its members. */
  names(): string[] {
    return [...new Set([...this.keys.keys()].map((key) => key.split('.', 1)[0]))];
  }

  /** The schema of one item of a list of blocks. */
  list(name: string): BlockSchema {
    return new BlockSchema(
      [...this.keys].map(([key, info]) => ({ ...info, key })),
      `${name}.[].`,
    );
  }

  /** The words that a key accepts; empty if it takes other values. */
  choices(key: string): string[] {
    if (key === 'preset')
      return Object.keys(this.presets).length === 0 ? [] : [NO_PRESET, ...Object.keys(this.presets)];
    const words = this.keys.get(key)?.type.split(' | ') ?? [];
    return words.length > 1 && !words.some((word) => word.includes(' ')) ? words : [];
  }

  /** The defaults of a preset, for the block or for the items of one of its lists. */
  preset(name: unknown, list?: string): Draft {
    const prefix = list === undefined ? '' : `${list}.[].`;
    const defaults = Object.entries(this.presets[String(name)] ?? {}).filter(([key]) => key.startsWith(prefix));
    return Object.fromEntries(defaults.map(([key, text]) => [key.slice(prefix.length), text]));
  }

  /** As it would be typed; "" if there is none. */
  defaultOf(key: string): string {
    const info = this.keys.get(key);
    return info?.type.endsWith('duration') && typeof info.default === 'number'
      ? `${info.default / 1000}s`
      : fieldText(info?.default);
  }

  /** Takes the keys of the schema from a document, and so none of its status. */
  draftOf(document: object): Draft {
    const draft: Document = {};
    for (const key of this.keys.keys()) {
      const [name, inner] = key.split('.[].', 2);
      const value = name.split('.').reduce<unknown>((block, part) => Object(block)[part], document);
      if (value === null || value === undefined || name in draft) continue;
      if (Array.isArray(value) && this.keys.get(key)?.type === TIMES) draft[name] = value.join(', ');
      else
        draft[name] = inner === undefined ? value : [value].flat().map((item) => this.list(name).draftOf(Object(item)));
    }
    // A block without keys, such as `notifications`, switches something on.
    for (const [name, value] of Object.entries(document))
      if (JSON.stringify(value) === '{}' && this.names().includes(name)) draft[name] = value;
    return draft;
  }

  withoutDefaults(draft: Draft): Draft {
    return pick(draft, (key) => fieldText(draft[key]) !== this.defaultOf(key));
  }

  /** The document to send. Text that is not of its key's type is sent as it is, for the gateway to report. */
  documentOf(draft: Draft, document: Document = {}): Document {
    for (const [key, value] of Object.entries(draft)) {
      const path = key.split('.');
      if (value === undefined || !this.names().includes(path[0])) continue;
      let block = document;
      for (const part of path.slice(0, -1)) block = block[part] = { ...Object(block[part]) };
      const info = this.keys.get(key);
      const name = path[path.length - 1];
      if (info !== undefined) block[name] = typed(value, info);
      else if (Array.isArray(value)) block[name] = value.map((item) => this.list(key).documentOf(item));
      else block[name] ??= {};
    }
    return document;
  }

  /** The values after a preset is chosen: optional keys that the old or the new one fills give way. */
  givingWay(draft: Draft, from: unknown, to: string): Draft {
    const stripped = (values: Draft, list?: string): Draft => {
      const schema = list === undefined ? this : this.list(list);
      const defaults = { ...this.preset(from, list), ...this.preset(to, list) };
      return pick(values, (key) => !(key in defaults) || schema.info(key)?.default === undefined);
    };
    const lists = Object.keys(draft).filter((key) => Array.isArray(draft[key]) && this.list(key).names().length > 0);
    const rules = lists.map((list) => [list, (draft[list] as Draft[]).map((rule) => stripped(rule, list))]);
    return { ...stripped(draft), ...Object.fromEntries(rules) };
  }
}

export function pick(draft: Draft, wanted: (key: string) => boolean): Draft {
  return Object.fromEntries(Object.entries(draft).filter(([key]) => wanted(key)));
}

/** A value as it stands in a field; a list has one item on each line. */
export function fieldText(value: unknown): string {
  if (Array.isArray(value)) return value.join('\n');
  return typeof value === 'object' && value !== null ? Object.entries(value).join('\n') : String(value ?? '');
}

function typed(value: unknown, { type, trim }: KeyInfo): unknown {
  if (type === 'map of texts' && Array.isArray(value))
    return Object.fromEntries(value.filter((row: string[]) => row.join('') !== ''));
  if (typeof value !== 'string') return value;
  const text = value.trim();
  if (type === 'text') return trim === true ? text : value;
  if (type === 'list of text')
    return text
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => line !== '');
  if (type === TIMES && text.includes(':')) return text.split(/[\s,]+/).filter((time) => time !== '');
  if (type === 'true | false') return text === 'true';
  return /^-?\d+(?:\.\d+)?$/.test(text) ? Number(text) : text;
}

/** The problems of a key, of what it holds and of its block, with their pointers relative to it. */
export function problemsAt(problems: readonly ApiProblem[], key: string): ApiProblem[] {
  const at = `/${key.replaceAll('.', '/')}`;
  return problems
    .filter(({ pointer }) => `${pointer}/`.startsWith(`${at}/`) || (pointer !== '' && at.startsWith(`${pointer}/`)))
    .map(({ pointer, message }) => ({ pointer: pointer.slice(at.length), message }));
}

/** The problems that belong to none of `keys`. */
export function problemsBeside(problems: readonly ApiProblem[], keys: readonly string[]): ApiProblem[] {
  return problems.filter((problem) => keys.every((key) => problemsAt([problem], key).length === 0));
}
