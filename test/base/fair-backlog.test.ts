// The backlog against a model that keeps one plain list and searches it for every decision.
import { describe, expect, it } from 'vitest';
import { type BacklogLimits, FairBacklog, type FlowLabel, flowKey } from '../../src/base/fair-backlog.ts';
import { Random } from '../harness/random.ts';

interface Item {
  readonly id: number;
  readonly bytes: number;
  readonly label: FlowLabel;
}

const MB = 1 << 20;
const ROOMY: BacklogLimits = { maxBytes: 4 * MB, conflatedBytes: 64 * MB, dropsNewest: false };

function label(topic: string, priority = 0, conflate: string | null = null): FlowLabel {
  return { topic, priority, conflate };
}

class Subject {
  readonly drops: string[] = [];
  readonly backlog = new FairBacklog<Item>({
    sizeOf: ({ bytes }) => bytes,
    dropped: ({ id }, topic, cause) => this.drops.push(`${id} ${topic} ${cause}`),
  });
  private lastId = 0;

  push(to: FlowLabel, bytes: number, limits = ROOMY): boolean {
    return this.backlog.push({ id: ++this.lastId, bytes, label: to }, to, limits, this.lastId);
  }

  drain(): Item[] {
    return Array.from({ length: this.backlog.length }, () => this.backlog.shift() as Item);
  }
}

interface Topic {
  readonly key: string;
  readonly label: FlowLabel;
  readonly items: Item[];
  /** Its places in the line, earliest first: one for each message, or one that it keeps without a message. */
  readonly places: number[];
  bytes: number;
  turn: number;
}

function best<T>(list: readonly T[], better: (a: T, b: T) => number): T {
  return list.reduce((a, b) => (better(a, b) >= 0 ? a : b));
}

class Model {
  readonly drops: string[] = [];
  private readonly topics = new Map<string, Topic>();
  private readonly counts = new Array<number>(10).fill(0);
  private readonly sums = { plain: { count: 0, bytes: 0 }, conflated: { count: 0, bytes: 0 } };
  /** By priority: the places that the line has not passed yet, void ones too. */
  private readonly lines: number[][] = this.counts.map(() => []);
  private turns = 0;

  get bytes(): number {
    return this.sums.plain.bytes + this.sums.conflated.bytes;
  }

  push(item: Item, limits: BacklogLimits): void {
    const { label } = item;
    const key = `${label.priority} ${flowKey(label)}`;
    const topic = this.topics.get(key) ?? { key, label, items: [], places: [], bytes: 0, turn: ++this.turns };
    const conflated = label.conflate !== null;
    this.topics.set(key, topic);
    if (topic.places.length === topic.items.length)
      for (const places of [topic.places, this.lines[label.priority]]) places.push(item.id);
    topic.items.push(item);
    this.book(topic, item, 1);
    if (conflated && topic.items.length > 1) this.evict(topic, 'conflated');
    const sum = this.sums[conflated ? 'conflated' : 'plain'];
    const maxBytes = conflated ? limits.conflatedBytes : limits.maxBytes;
    while (sum.count > 1 && sum.bytes > maxBytes) {
      const victim = best(
        this.waiting().filter((one) => (one.label.conflate !== null) === conflated),
        (a, b) => b.label.priority - a.label.priority || a.bytes - b.bytes || a.turn - b.turn,
      );
      if (victim.items.length === 1 && sum.bytes - victim.bytes < maxBytes) break;
      this.evict(victim, 'full');
    }
  }

  shift(): Item | undefined {
    if (this.bytes === 0) return undefined;
    const next = best(this.waiting(), (a, b) => a.label.priority - b.label.priority || b.places[0] - a.places[0]);
    const place = next.places.shift() as number;
    next.turn = ++this.turns;
    // The line has moved past the places that were kept before this one.
    this.forget(next.label.priority, ({ items, places }) => items.length === 0 && places[0] < place);
    this.lines[next.label.priority] = this.lines[next.label.priority].filter((one) => one >= place);
    if (next.items.length === 1) this.topics.delete(next.key);
    return this.remove(next);
  }

  private waiting(): Topic[] {
    return [...this.topics.values()].filter(({ items }) => items.length > 0);
  }

  private forget(priority: number, chosen: (topic: Topic) => boolean): void {
    for (const one of this.topics.values())
      if (one.label.priority === priority && chosen(one)) this.topics.delete(one.key);
  }

  private evict(topic: Topic, cause: string): void {
    topic.places.splice(1, 1);
    this.drops.push(`${this.remove(topic).id} ${topic.label.topic} ${cause}`);
  }

  private remove(topic: Topic): Item {
    const item = topic.items.shift() as Item;
    this.book(topic, item, -1);
    const { priority } = topic.label;
    const count = this.counts[priority];
    // Kept places are given up when there are far more void ones than messages, which bounds their memory.
    if (count > 0 && this.lines[priority].length <= 2 * count + 1024) return item;
    this.forget(priority, ({ items }) => items.length === 0);
    this.lines[priority] = this.waiting().flatMap((one) => (one.label.priority === priority ? one.places : []));
    return item;
  }

  private book(topic: Topic, { bytes, label }: Item, sign: number): void {
    const sum = this.sums[label.conflate === null ? 'plain' : 'conflated'];
    topic.bytes += sign * bytes;
    sum.bytes += sign * bytes;
    sum.count += sign;
    this.counts[label.priority] += sign;
  }
}

function drawSize(random: Random, pictures: number): number {
  return random.below(1000) < pictures ? 20_000 + random.below(400_000) : 1 + random.below(600);
}

describe('against the model', () => {
  function compare(seed: number, topicCount: number, steps: number, pictures: number, maxBytes: number): number {
    const random = new Random(seed);
    const limits = { maxBytes, conflatedBytes: maxBytes / 2, dropsNewest: false };
    const labels = Array.from({ length: topicCount }, (_, i) =>
      label(`t/${i >> 1}`, random.pick([0, 0, 0, 0, 3, 9]), random.below(5) === 0 ? String(i & 1) : null),
    );
    const [subject, model] = [new Subject(), new Model()];
    const [got, wanted]: (number | undefined)[][] = [[], []];
    const take = (): void => {
      got.push(subject.backlog.shift()?.id);
      wanted.push(model.shift()?.id);
    };
    for (let id = 1; id <= steps; id++) {
      const item = { id, bytes: drawSize(random, pictures), label: random.pick(labels) };
      subject.push(item.label, item.bytes, limits);
      model.push(item, limits);
      // The receiver is slow, and now and then catches up a little.
      for (let count = random.below(500) === 0 ? 40 : Number(random.below(8) === 0); count > 0; count--) take();
    }
    expect(subject.backlog.bytes).toBe(model.bytes);
    for (let count = 0; count < 500; count++) take();
    expect(got).toEqual(wanted);
    expect(subject.drops).toEqual(model.drops);
    return model.drops.length;
  }

  it.each([1, 2, 3, 4, 5, 6, 7, 8])('sends and drops the same messages of a few topics, seed %i', (seed) => {
    expect(compare(seed, 2 + 5 * seed, 1000, 100 * seed, MB * (1 + (seed % 3)))).toBeGreaterThan(50);
  });

  it('sends and drops the same messages of 10,000 topics', () => {
    expect(compare(Number(process.env.SEED ?? 1), 10_000, 12_000, 50, 8 * MB)).toBeGreaterThan(500);
  });
});

describe('under any load', () => {
  it.each([false, true])('keeps order and bounds, and accounts for every message; dropsNewest %s', (dropsNewest) => {
    const random = new Random(7);
    const limits = { maxBytes: 2 * MB, conflatedBytes: MB, dropsNewest };
    const subject = new Subject();
    const lastIds = new Map<string, number>();
    const faults: string[] = [];
    let sent = 0;
    const take = (item: Item | undefined): void => {
      if (item === undefined) return;
      if (item.id < (lastIds.get(item.label.topic) ?? 0)) faults.push(`${item.id} is out of order`);
      lastIds.set(item.label.topic, item.id);
      sent++;
    };
    for (let step = 0; step < 200_000; step++) {
      const topic = random.below(random.pick([4, 10_000]));
      subject.push(label(`t/${topic}`, topic % 3, topic % 7 === 3 ? 'r' : null), drawSize(random, 5), limits);
      if (step % 50_000 < 30_000 && step % 3 === 0) take(subject.backlog.shift());
      const { bytes, overheadBytes } = subject.backlog;
      if (bytes > 3 * MB + 2 * 420_000 || overheadBytes > 3 * MB + 1000) faults.push(`${bytes} + ${overheadBytes}`);
    }
    expect([...subject.backlog]).toHaveLength(subject.backlog.length);
    subject.drain().forEach(take);
    expect(faults).toEqual([]);
    expect(sent + subject.drops.length).toBe(200_000);
    expect([subject.backlog.bytes, subject.backlog.overheadBytes]).toEqual([0, 0]);
  });
});

describe('cameras in step, eight times too fast', () => {
  it.each([
    [4, 200_000],
    [4, 2 * MB],
    [4, 5 * MB],
    [30, 200_000],
    [150, 60_000],
  ])('%i with pictures of %i bytes get equal shares, and no reading is lost', (cameras, bytes) => {
    const subject = new Subject();
    const shares = new Map<string, number>();
    for (let tick = 0, sent = 0; tick < 800; tick++) {
      for (let i = 0; i < cameras; i++) subject.push(label(`cam/${i}`), bytes);
      subject.push(label('reading'), 50);
      while (sent < (tick * cameras) / 8) {
        const topic = subject.backlog.shift()?.label.topic;
        if (topic === undefined) break;
        if (topic !== 'reading') shares.set(topic, (shares.get(topic) ?? 0) + 1);
        if (topic !== 'reading') sent++;
      }
    }
    expect(subject.drops.filter((drop) => drop.includes('reading'))).toEqual([]);
    expect(shares.size).toBe(cameras);
    expect(Math.min(...shares.values()) / Math.max(...shares.values())).toBeGreaterThan(0.7);
  });
});

describe('dropsNewest', () => {
  const limits = { maxBytes: 300, conflatedBytes: 300, dropsNewest: true };

  it('leaves one gap: a priority takes nothing more until it has emptied', () => {
    const subject = new Subject();
    for (let i = 0; i < 4; i++) subject.push(label('a'), 100, limits);
    subject.backlog.shift();
    expect(subject.push(label('a'), 100, limits)).toBe(false);
    expect(subject.drain().map(({ id }) => id)).toEqual([2, 3]);
    expect(subject.push(label('a'), 100, limits)).toBe(true);
  });

  it('lets a higher priority displace a lower one, but not the reverse', () => {
    const subject = new Subject();
    for (const priority of [0, 0, 0, 0, 9, 9, 9, 9, 0]) subject.push(label('a', priority), 100, limits);
    expect(subject.drain().map(({ id }) => id)).toEqual([5, 6, 7]);
  });
});

it('does not give a sealed topic its earlier place', () => {
  const subject = new Subject();
  const limits = { ...ROOMY, maxBytes: 200 };
  subject.push(label('a'), 150, limits);
  subject.backlog.seal('a', 0);
  for (let i = 0; i < 3; i++) subject.push(label('a'), 100, limits);
  expect([subject.backlog.shift()?.id, subject.backlog.peek()?.id, subject.backlog.serial]).toEqual([1, 4, 2]);
});
