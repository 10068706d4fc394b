// An indexed heap: each item knows its position, so that any item can be moved or removed in O(log n).
// A large heap spends its time on cache misses. So it is wide and shallow, and the weights lie together in one array.

const CHILDREN = 8;

export interface HeapItem {
  /** -1 while it is in no heap. Only the heap changes it. */
  heapIndex: number;
}

export class Heap<T extends HeapItem> {
  private readonly items: T[] = [];
  private readonly weights: number[] = [];
  private readonly winsTie: (a: T, b: T) => boolean;

  /** @param winsTie whether `a` comes before `b` of the same weight */
  constructor(winsTie: (a: T, b: T) => boolean) {
    this.winsTie = winsTie;
  }

  get length(): number {
    return this.items.length;
  }

  /** The heaviest item. The heap must not be empty. */
  get top(): T {
    return this.items[0];
  }

  /** The item after the heaviest. The heap must have two. */
  get runnerUp(): T {
    return this.items[this.heaviestChild(0)];
  }

  /** The items from the heaviest on. Only for the first few: the k-th costs O(k). */
  *[Symbol.iterator](): Iterator<T> {
    const { items } = this;
    for (const open = items.length > 0 ? [0] : []; open.length > 0; ) {
      let best = 0;
      for (let i = 1; i < open.length; i++) if (this.precedes(open[i], open[best])) best = i;
      const at = open[best];
      yield items[at];
      open[best] = open[open.length - 1];
      open.pop();
      const end = Math.min(CHILDREN * (at + 1) + 1, items.length);
      for (let child = CHILDREN * at + 1; child < end; child++) open.push(child);
    }
  }

  /** Adds an item, or moves one whose rank has changed. */
  place(item: T, weight: number): void {
    const { items, weights } = this;
    const from = item.heapIndex < 0 ? items.push(item) - 1 : item.heapIndex;
    weights[from] = weight;
    let at = from;
    while (at > 0) {
      const parent = ((at - 1) / CHILDREN) | 0;
      if (!this.precedes(at, parent)) break;
      at = this.swap(at, parent);
    }
    while (at >= from && CHILDREN * at + 1 < items.length) {
      const child = this.heaviestChild(at);
      if (!this.precedes(child, at)) break;
      at = this.swap(at, child);
    }
    item.heapIndex = at;
  }

  remove(item: T): void {
    const last = this.items.pop() as T;
    const weight = this.weights.pop() as number;
    if (last !== item) {
      last.heapIndex = item.heapIndex;
      this.items[last.heapIndex] = last;
      this.place(last, weight);
    }
    item.heapIndex = -1;
  }

  private heaviestChild(parent: number): number {
    let child = CHILDREN * parent + 1;
    const end = Math.min(child + CHILDREN, this.items.length);
    for (let other = child + 1; other < end; other++) if (this.precedes(other, child)) child = other;
    return child;
  }

  private precedes(a: number, b: number): boolean {
    const { items, weights } = this;
    return weights[a] === weights[b] ? this.winsTie(items[a], items[b]) : weights[a] > weights[b];
  }

  /** Exchanges the item that is being placed with another one, and returns its new position. */
  private swap(at: number, to: number): number {
    const { items, weights } = this;
    const other = items[to];
    const weight = weights[to];
    items[to] = items[at];
    weights[to] = weights[at];
    items[at] = other;
    weights[at] = weight;
    other.heapIndex = at;
    return to;
  }
}
