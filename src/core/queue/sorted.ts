// Arrays that are kept in order, and the order in which a queue sends its entries.

export interface QueuePosition {
  readonly priority: number;
  readonly sequence: number;
}

export function precedes(a: QueuePosition, b: QueuePosition): boolean {
  return a.priority === b.priority ? a.sequence < b.sequence : a.priority > b.priority;
}

/** The number of items that precede `position`, which is the index that it has or would have. O(log n). */
export function rankIn(sorted: readonly QueuePosition[], position: QueuePosition): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (precedes(sorted[middle], position)) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function insertSorted<T extends QueuePosition>(sorted: T[], item: T): void {
  sorted.splice(rankIn(sorted, item), 0, item);
}

/** Removes an item if it is there. It is nearly always the first. */
export function removeFrom<T>(items: T[], item: T): void {
  const at = items.indexOf(item);
  if (at === 0) items.shift();
  else if (at > 0) items.splice(at, 1);
}
