// Keeps the items of one message from overwriting each other in InfluxDB, where points with the same tags and time are
// one point. Their rows get the item's key as a tag. Used by forwarder.ts.
//
// A new tag starts a new series, so items that lose nothing in one point must get none. The expressions alone cannot
// tell that, so the rows of each message decide.

import { isNowMember, isNullMember, KEY_TAG, type RowMember, SPREAD, TIME, withTag } from '../../core/base/row.ts';
import type { CompiledRule } from './compiler.ts';
import type { Expression } from './expression.ts';
import type { ItemOutcome, ItemResult } from './split.ts';

export class ItemTags {
  /** The columns whose expressions read the item or its key. */
  private readonly columns: readonly string[];
  /** Whether all items of a message have the same time. `now` gets digits that tell the rows apart. */
  private readonly sharesTime: boolean;

  constructor({ set }: CompiledRule) {
    const time = set.find(([name]) => name.toLowerCase() === TIME)?.[1];
    this.columns = set.filter(([, expression]) => readsItem(expression)).map(([name]) => name);
    this.sharesTime = time !== undefined && !readsItem(time) && time.source.trim() !== 'now';
  }

  /** @param tags those of the rule's table; null unless that is in InfluxDB */
  tagged(items: readonly ItemOutcome[], tags: readonly string[] | null): readonly ItemOutcome[] {
    if (tags === null || !this.sharesTime || this.columns.some((name) => tags.includes(name))) return items;
    if (!this.collide(items)) return items;
    return items.map((one) =>
      one.outcome === 'passed' ? { ...one, payload: Buffer.from(withTag(rowOf(one), KEY_TAG, one.key ?? '')) } : one,
    );
  }

  /** Whether one point would lose a value, or a whole item. */
  private collide(items: readonly ItemOutcome[]): boolean {
    const values = new Map<string, string>();
    const shapes = new Set<string>();
    for (const item of items) {
      const fields = item.outcome === 'passed' ? this.fieldsOf(item) : [];
      for (const { name, json } of fields) {
        if ((values.get(name) ?? json) !== json) return true;
        values.set(name, json);
      }
      // Items in the very same columns are separate readings, whose series must have no gap where they are equal.
      if (fields.length === 0 || this.columns.includes(SPREAD)) continue;
      const shape = JSON.stringify(fields.map(({ name }) => name));
      if (shapes.has(shape)) return true;
      shapes.add(shape);
    }
    return false;
  }

  /** The fields that the item gives a value. None if it has no time, since its arrival then tells it apart. */
  private fieldsOf({ members }: ItemResult): RowMember[] {
    const time = members?.find(({ column }) => column.toLowerCase() === TIME)?.json;
    if (!members || time === undefined || isNullMember(time) || isNowMember(time)) return [];
    return members.filter(({ column, json }) => this.columns.includes(column) && !isNullMember(json));
  }
}

function readsItem({ names }: Expression): boolean {
  return names.has('item') || names.has('key');
}

function rowOf({ payload }: ItemResult): string {
  return Buffer.from(payload).toString();
}
