// 1.4.0 read `keep = 30m` as minutes, and stored it that way in tidegate.d. Today a bare m is refused as ambiguous, but
// a value that is stored there keeps its meaning.
import { dirname, join } from 'node:path';
import { textOrEmpty } from '../../core/base/system/optional-files.ts';
import { RECORD_NAME } from './drop-ins.ts';
import type { Problem } from './problem.ts';
import type { DiskSnapshot } from './snapshot.ts';
import { formatPath, textNode } from './text/node.ts';
import type { RawBlock } from './text/raw.ts';

const BARE_MINUTES = /^\s*([\d.]+\s*m)\s*$/;

/** For JSON.stringify() of a stored configuration. */
export function withMinutes(key: string, value: unknown): unknown {
  return key === 'keep' && typeof value === 'string' ? value.replace(BARE_MINUTES, '$1in') : value;
}

/**
 * Spells out the minutes in the kept changes, and warns of each. A value that is not on the disk yet is a new change,
 * and is left to be refused.
 */
export function spellOutMinutes(kept: RawBlock, file: string, snapshot: DiskSnapshot, warnings: Problem[]): void {
  const blocksAt = ({ fields }: RawBlock, key: string): RawBlock[] =>
    fields.get(key)?.entries.filter((entry) => entry.kind === 'block') ?? [];
  const tables = blocksAt(kept, 'tables').flatMap((all) =>
    [...all.fields.keys()].flatMap((name) => blocksAt(all, name).map((block) => ({ block, path: ['tables', name] }))),
  );
  const stored = (): string =>
    snapshot.once('stored changes', () => textOrEmpty(file) + textOrEmpty(join(dirname(file), RECORD_NAME)));
  for (const { block, path } of [
    ...tables,
    ...blocksAt(kept, 'record').map((block) => ({ block, path: ['record'] })),
  ]) {
    const entries = block.fields.get('keep')?.entries ?? [];
    for (const [i, entry] of entries.entries()) {
      const bare = entry.kind === 'scalar' ? BARE_MINUTES.exec(entry.text)?.[1] : undefined;
      if (bare === undefined || !new RegExp(`keep\\W+${bare}\\b`).test(stored())) continue;
      entries[i] = textNode(`${bare}in`, entry.at);
      const message = `${bare} is read as minutes, as when it was kept; write ${bare}in, or ${bare}onths`;
      warnings.push({ at: entry.at, key: formatPath([...path, 'keep']), message });
    }
  }
}
