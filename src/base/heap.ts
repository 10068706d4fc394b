// An indexed binary heap: each item knows its position, so that any item can be moved or removed in O(log n).

export interface HeapItem {
  /** -1 while it is in no heap. Only the heap changes it. */
  heapIndex: number;
}

export class Heap<T extends HeapItem> {
  private readonly items: T[] = [];
  private readonly precedes: (a: T, b: T) => boolean;

  constructor(precedes: (a: T, b: T) => boolean) {
    this.precedes = precedes;
  }

  get length(): number {
    return this.items.length;
  }

  /** The item that precedes all others. The heap must not be empty. */
  get top(): T {
    return this.items[0];
  }

  /** Adds an item, or moves one whose rank has changed. */
  place(item: T): void {
    const { items, precedes } = this;
    let at = item.heapIndex < 0 ? items.push(item) - 1 : item.heapIndex;
    for (let parent = (at - 1) >> 1; at > 0 && precedes(item, items[parent]); parent = (at - 1) >> 1) {
      this.put(items[parent], at);
      at = parent;
    }
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && precedes(items[child + 1], items[child])) child++;
      if (!precedes(items[child], item)) break;
      this.put(items[child], at);
      at = child;
    }
    this.put(item, at);
  }

  remove(item: T): void {
    const last = this.items.pop() as T;
    if (last !== item) {
      last.heapIndex = item.heapIndex;
      this.place(last);
    }
    item.heapIndex = -1;
  }

  private put(item: T, at: number): void {
    this.items[at] = item;
    item.heapIndex = at;
  }
}
