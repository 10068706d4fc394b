// A cache from the head of a frame (topic part and delimiter) to its meaning. Made by rules.ts. Bounded in entries and
// in the bytes of each. Peers send their topics in turns, so each head remembers its successor, which is tried first.
import { hasWords, WordView, wordsOf } from '../../base/words.ts';

/** Powers of two: all slots, and those that heads with the same hash share. */
const SLOTS = 4096;
const WAYS = 8;
/** Longer heads are not cached: a peer could fill memory with them. */
const LONG_BYTES = 256;

export class FrameHead<Rule> {
  readonly rule: Rule;
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly words: number[];
  /** null: not a valid Topic Name. */
  readonly topic: string | null;
  /** Every longer frame with this head matches `rule`, so no other rule needs to be tried. */
  decisive: boolean;
  next: FrameHead<Rule> | null = null;

  /** Copies `bytes`. */
  constructor(rule: Rule, bytes: Uint8Array, topic: string | null, decisive: boolean) {
    this.rule = rule;
    this.bytes = new Uint8Array(bytes);
    this.length = bytes.length;
    this.words = wordsOf(bytes);
    this.topic = topic;
    this.decisive = decisive;
  }
}

export class FrameHeads<Rule> {
  private readonly slots: (FrameHead<Rule> | null)[] = new Array(SLOTS).fill(null);
  private readonly source = new WordView();
  private last: FrameHead<Rule> | null = null;
  private evictions = 0;

  /** The head that followed the last one before, if it decides the frame bytes[start, end). */
  predict(bytes: Uint8Array, start: number, end: number): FrameHead<Rule> | null {
    const head = this.last === null ? null : this.last.next;
    if (head === null || !head.decisive || end - start <= head.length || !this.isAt(head, bytes, start)) return null;
    this.last = head;
    return head;
  }

  /** The head bytes[start, end) under this rule, if cached. */
  find(rule: Rule, bytes: Uint8Array, start: number, end: number): FrameHead<Rule> | null {
    if (end - start > LONG_BYTES) return null;
    const first = firstSlot(bytes, start, end);
    for (let i = first; i < first + WAYS; i++) {
      const head = this.slots[i];
      if (head === null) break;
      if (head.rule === rule && head.length === end - start && this.isAt(head, bytes, start)) return this.follow(head);
    }
    return null;
  }

  add(head: FrameHead<Rule>): FrameHead<Rule> {
    if (head.length > LONG_BYTES) return head;
    const { slots } = this;
    const first = firstSlot(head.bytes, 0, head.length);
    let way = 0;
    while (way < WAYS && slots[first + way] !== null) way++;
    if (way === WAYS) way = this.evictions++ % WAYS;
    const evicted = slots[first + way];
    slots[first + way] = this.follow(head);
    if (evicted !== null) {
      // Its predecessor still refers to it: it must never become a link in a chain again.
      evicted.decisive = false;
      evicted.next = null;
    }
    return head;
  }

  /** Whether `bytes`, which must be long enough, has this head at `start`. */
  isAt(head: FrameHead<Rule>, bytes: Uint8Array, start: number): boolean {
    const view = head.words.length === 0 ? null : this.source.of(bytes);
    if (view !== null) return hasWords(view, start, head.length, head.words);
    for (let i = head.length - 1; i >= 0; i--) if (bytes[start + i] !== head.bytes[i]) return false;
    return true;
  }

  private follow(head: FrameHead<Rule>): FrameHead<Rule> {
    if (this.last !== null) this.last.next = head;
    this.last = head;
    return head;
  }
}

/** FNV-1a, with its upper half folded in. */
function firstSlot(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i], 0x0100_0193);
  return (hash ^ (hash >>> 15)) & (SLOTS - WAYS);
}
