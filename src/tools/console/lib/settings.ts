// Compares the effective configuration with its defaults, key by key. Pure; used by the configuration page and its
// tests.
import type { KeyInfo } from '../../admin/api/settings.ts';

export interface Setting {
  /** The path used to set it: "mqtt.max_packet_size". */
  readonly path: string;
  readonly section: string;
  readonly value: unknown;
  /** null: the schema does not know it. */
  readonly info: KeyInfo | null;
  readonly differs: boolean;
}

/** Schema keys by pattern: `*` matches a user-chosen name, or nothing for an unnamed block. */
export class KeyBook {
  private readonly exact = new Map<string, KeyInfo>();

  constructor(keys: readonly KeyInfo[]) {
    for (const info of keys) this.exact.set(info.key, info);
  }

  all(): KeyInfo[] {
    return [...this.exact.values()];
  }

  find(path: readonly string[]): KeyInfo | null {
    const direct = this.exact.get(path.join('.'));
    if (direct !== undefined) return direct;
    for (let i = 1; i < path.length; i++) {
      const named = this.exact.get([...path.slice(0, i), '*', ...path.slice(i + 1)].join('.'));
      if (named !== undefined) return named;
      const unnamed = this.exact.get([...path.slice(0, i), '*', ...path.slice(i)].join('.'));
      if (unnamed !== undefined) return unnamed;
    }
    return null;
  }
}

function isBlock(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function equal(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** Flattens the tree's blocks into settings; lists are kept whole. */
export function settings(tree: Readonly<Record<string, unknown>>, book: KeyBook): Setting[] {
  const found: Setting[] = [];
  const walk = (value: unknown, path: readonly string[]): void => {
    const info = book.find(path);
    if (info === null && isBlock(value)) {
      for (const [name, member] of Object.entries(value)) walk(member, [...path, name]);
      return;
    }
    // Skip disabled blocks and foreign keys.
    if (info === null && value === null) return;
    const known = info !== null && 'default' in info;
    found.push({
      path: path.join('.'),
      section: path[0] ?? '',
      value,
      info,
      differs: known ? !equal(info.default, value) : !equal(value, []),
    });
  };
  walk(tree, []);
  return found;
}

/** The keys that `present` lacks, because their block is absent. Those of named blocks keep their pattern. */
export function unsetSettings(present: readonly Setting[], book: KeyBook): Setting[] {
  const used = new Set(present.map(({ info }) => info));
  return book
    .all()
    .filter((info) => !used.has(info))
    .map((info) => ({ path: info.key, section: info.key.split('.', 1)[0], value: null, info, differs: false }));
}
