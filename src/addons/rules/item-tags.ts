// Keeps the items of one message from overwriting each other in InfluxDB, where points with the same tags and time are
// one point. Their rows get the item's key as a tag. Used by forwarder.ts.
//
// A new tag starts a new series, so a rule whose points are apart already must get none. The expressions alone cannot
// tell whether two items fill the same field, so the rows decide that.
import { KEY_TAG, parseRow, readRowValue, SPREAD, splitRow, TIME, withTag } from '../../formats/row.ts';
import type { CompiledRule } from './compiler.ts';
import type { Expression } from './expression.ts';
import type { ItemOutcome, ItemResult } from './split.ts';

export class ItemTags {
  /** The columns whose expressions read the item or its key. */
  private readonly columns: readonly string[];
  /** Whether all items of a message have the same time. `now` gets digits that tell the rows apart. */
  private readonly sharesTime: boolean;
  /** Whether every item is meant to fill those columns, as far as the expressions show. */
  private readonly areAlike: boolean;
  /** Once items have met, later messages get the tag too, so that an item stays in its series. */
  private haveMet = false;

  constructor({ set, where }: CompiledRule) {
    const own = set.filter(([, expression]) => readsItem(expression));
    const time = set.find(([name]) => name.toLowerCase() === TIME)?.[1];
    this.columns = own.map(([name]) => name);
    this.sharesTime = time !== undefined && !readsItem(time) && time.source.trim() !== 'now';
    const chooses = ([name, { source }]: (typeof own)[number]): boolean => name === SPREAD || source.includes('?');
    this.areAlike = own.length > 0 && !own.some(chooses) && !(where !== null && readsItem(where));
  }

  /** @param tags those of the rule's table; null unless that is in InfluxDB */
  tagged(items: readonly ItemOutcome[], tags: readonly string[] | null): readonly ItemOutcome[] {
    if (tags === null || !this.sharesTime || this.columns.some((name) => tags.includes(name))) return items;
    this.haveMet ||= this.meet(items);
    if (!this.haveMet) return items;
    return items.map((one) =>
      one.outcome === 'passed' ? { ...one, payload: Buffer.from(withTag(rowOf(one), KEY_TAG, one.key ?? '')) } : one,
    );
  }

  /** Whether two items fill the same field, or the only one fills all fields, as a second would. */
  private meet(items: readonly ItemOutcome[]): boolean {
    const filled = new Set<string>();
    for (const item of items) {
      for (const field of item.outcome === 'passed' ? this.fieldsOf(item) : []) {
        if (filled.has(field)) return true;
        filled.add(field);
      }
    }
    return items.length === 1 && this.areAlike && filled.size === this.columns.length;
  }

  /** The fields that the item gives a value. None if it has no time, since its arrival then tells it apart. */
  private fieldsOf(item: ItemResult): string[] {
    const [written, spread = {}] = splitRow(parseRow(rowOf(item)));
    const time = Object.entries(written).find(([name]) => name.toLowerCase() === TIME)?.[1] ?? null;
    if (readRowValue(time) === null || Object(time).now === true) return [];
    const members = this.columns.flatMap((name) =>
      name === SPREAD ? Object.entries(spread) : [[name, written[name]]],
    );
    return members.flatMap(([name, member]) => (readRowValue(member) === null ? [] : String(name)));
  }
}

function readsItem({ names }: Expression): boolean {
  return names.has('item') || names.has('key');
}

function rowOf({ payload }: ItemResult): string {
  return Buffer.from(payload).toString();
}
