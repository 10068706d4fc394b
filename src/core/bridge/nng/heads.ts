// A cache from the head of a frame (topic part and delimiter, or tag) to its meaning. Peers send their topics in turns,
// so each head remembers its successor, which is tried first.
import { ByteCache, type ByteKeyed, MAX_KEY_BYTES } from '../../base/bytes/byte-cache.ts';
import { wordsOf } from '../../base/bytes/words.ts';

export class FrameHead<Rule> implements ByteKeyed {
  /** The rule that the head was read by. */
  readonly scope: Rule;
  readonly raw: string;
  readonly bytes: number;
  readonly words: number[];
  /** null: not a valid Topic Name. */
  readonly topic: string | null;
  /** Every longer frame with this head matches its rule, so no other rule needs to be tried. */
  decisive: boolean;
  next: FrameHead<Rule> | null = null;

  constructor(rule: Rule, key: Uint8Array, topic: string | null, decisive: boolean) {
    this.scope = rule;
    this.raw = Buffer.from(key).toString('latin1');
    this.bytes = key.length;
    this.words = wordsOf(key);
    this.topic = topic;
    this.decisive = decisive;
  }
}

export class FrameHeads<Rule> {
  private readonly cache = new ByteCache<FrameHead<Rule>>(512, 8);
  private last: FrameHead<Rule> | null = null;

  /** The head that followed the last one before, if it decides the frame bytes[start, end). */
  predict(bytes: Uint8Array, start: number, end: number): FrameHead<Rule> | null {
    const head = this.last === null ? null : this.last.next;
    if (head === null || !head.decisive || end - start <= head.bytes || !this.cache.isAt(head, bytes, start))
      return null;
    this.last = head;
    return head;
  }

  /** The head bytes[start, end) under this rule, if cached. */
  find(rule: Rule, bytes: Uint8Array, start: number, end: number): FrameHead<Rule> | null {
    const head = this.cache.find(bytes, start, end, rule);
    return head === null ? null : this.follow(head);
  }

  add(head: FrameHead<Rule>): FrameHead<Rule> {
    if (head.bytes > MAX_KEY_BYTES) return head;
    const evicted = this.cache.insert(this.follow(head), Buffer.from(head.raw, 'latin1'));
    if (evicted !== null) {
      // Its predecessor still refers to it: it must never become a link in a chain again.
      evicted.decisive = false;
      evicted.next = null;
    }
    return head;
  }

  private follow(head: FrameHead<Rule>): FrameHead<Rule> {
    if (this.last !== null) this.last.next = head;
    this.last = head;
    return head;
  }
}
