// The backlog against a model that keeps one plain list and searches it for every decision.
import { describe, expect, it } from 'vitest';
import { type BacklogLimits, FairBacklog, type FlowLabel, flowKey } from '../../../src/core/base/flow/fair-backlog.ts';
import { Random } from '../../harness/random.ts';

interface Item {
  readonly id: number;
  readonly bytes: number;
  readonly label: FlowLabel;
}

const MB = 1 << 20;
const ROOMY: BacklogLimits = {
  maxBytes: 4 * MB,
  burstBytes: 0,
  hasSpareMemory: false,
  conflatedBytes: 64 * MB,
  dropsNewest: false,
};

function label(topic: string, priority = 0, conflate: string | null = null, publisher = 'one'): FlowLabel {
  return { topic, publisher, priority, conflate };
}

class Subject {
  readonly drops: string[] = [];
  readonly backlog = new FairBacklog<Item>({
    sizeOf: ({ bytes }) => bytes,
    dropped: ({ id }, topic, cause) => this.drops.push(`${id} ${topic} ${cause}`),
  });
  private lastId = 0;

  push(to: FlowLabel, bytes: number, limits = ROOMY): boolean {
    return this.backlog.push({ id: ++this.lastId, bytes, label: to }, to, limits);
  }

  drain(): Item[] {
    return Array.from({ length: this.backlog.length }, () => this.backlog.shift() as Item);
  }
}

function groups(items: readonly Item[], keyOf: (item: Item) => unknown): Item[][] {
  const found = new Map<unknown, Item[]>();
  for (const item of items) (found.get(keyOf(item)) ?? found.set(keyOf(item), []).get(keyOf(item)))?.push(item);
  return [...found.values()];
}

const bytesOf = (items: readonly Item[]): number => items.reduce((sum, { bytes }) => sum + bytes, 0);

function heaviest(lists: Item[][], weigh: (items: Item[]) => number): Item[][] {
  const most = Math.max(...lists.map(weigh));
  return lists.filter((items) => weigh(items) === most);
}

/** The busiest groups, and behind handfuls also the next ones. */
function suspects(lists: Item[][]): Item[][] {
  const counts = lists.map(({ length }) => length).sort((a, b) => b - a);
  const total = lists.flat().length;
  let [at, room] = [0, Math.min(64, total / 4)];
  while (at < 4 && counts[at] <= room && counts[at] > Math.round(total / lists.length)) room -= counts[at++];
  return lists.filter(({ length }) => length >= counts[at]);
}

/** The messages that the rule allows to be dropped. It leaves ties open. */
function victims(items: readonly Item[]): Item[] {
  const lowest = Math.min(...items.map(({ label }) => label.priority));
  const band = items.filter(({ label }) => label.priority === lowest);
  return heaviest(
    groups(band, ({ bytes }) => bytes.toString(2).length >> 1),
    bytesOf,
  )
    .flatMap((sizes) => suspects(groups(sizes, ({ label }) => label.publisher)))
    .flatMap((publisher) => suspects(groups(publisher, ({ label }) => flowKey(label))))
    .flatMap((topic) => (topic.length > 2 ? topic[1] : topic));
}

function drawSize(random: Random, pictures: number): number {
  return random.below(1000) < pictures ? 20_000 + random.below(400_000) : 1 + random.below(600);
}

describe('against the model', () => {
  function compare(seed: number, topicCount: number, steps: number, pictures: number, maxBytes: number): number {
    const random = new Random(seed);
    const limits = { ...ROOMY, maxBytes, conflatedBytes: maxBytes / 2, dropsNewest: false };
    const labels = Array.from({ length: topicCount }, (_, i) =>
      label(`t/${i >> 1}`, random.pick([0, 0, 0, 0, 3, 9]), random.below(5) === 0 ? String(i & 1) : null, `p${i % 3}`),
    );
    const subject = new Subject();
    const line: Item[] = [];
    let drops = 0;
    const take = (): void => {
      const highest = Math.max(...line.map(({ label }) => label.priority));
      const [next] = line.splice(
        line.findIndex(({ label }) => label.priority === highest),
        1,
      );
      expect(subject.backlog.shift()?.id).toBe(next?.id);
    };
    for (let id = 1; id <= steps; id++) {
      const item = { id, bytes: drawSize(random, pictures), label: random.pick(labels) };
      const conflated = item.label.conflate !== null;
      const at = conflated ? line.findIndex(({ label }) => label === item.label) : -1;
      subject.push(item.label, item.bytes, limits);
      if (at >= 0) expect(subject.drops.shift()).toBe(`${line[at].id} ${item.label.topic} conflated`);
      line[at < 0 ? line.length : at] = item;
      for (const drop of subject.drops.splice(0)) {
        const alike = line.filter(({ label }) => (label.conflate !== null) === conflated);
        const victim = victims(alike).find(({ id, label }) => drop === `${id} ${label.topic} full`);
        expect(victim, drop).toBeDefined();
        expect(bytesOf(alike)).toBeGreaterThan(conflated ? limits.conflatedBytes : maxBytes);
        line.splice(line.indexOf(victim as Item), 1);
        drops++;
      }
      // The receiver is slow, and now and then catches up a little.
      for (let count = random.below(500) === 0 ? 40 : Number(random.below(8) === 0); count > 0; count--) take();
    }
    expect(subject.backlog.bytes).toBe(bytesOf(line));
    for (let count = 0; count < 500; count++) take();
    return drops;
  }

  it.each([1, 2, 3, 4, 5, 6, 7, 8])('sends and drops the same messages of a few topics, seed %i', (seed) => {
    expect(compare(seed, 2 + 5 * seed, 1000, 100 * seed, MB * (1 + (seed % 3)))).toBeGreaterThan(20);
  });

  it('sends and drops the same messages of 10,000 topics', () => {
    expect(compare(Number(process.env.SEED ?? 1), 10_000, 6000, 100, 8 * MB)).toBeGreaterThan(300);
  });
});

describe('under any load', () => {
  it.each([false, true])('keeps order and bounds, and accounts for every message; dropsNewest %s', (dropsNewest) => {
    const random = new Random(7);
    const limits = { ...ROOMY, maxBytes: 2 * MB, conflatedBytes: MB, dropsNewest };
    const subject = new Subject();
    const lastIds = new Map<string, number>();
    const faults: string[] = [];
    let sent = 0;
    const take = (item: Item | undefined): void => {
      if (item === undefined) return;
      const line = item.label.conflate === null ? String(item.label.priority) : item.label.topic;
      if (item.id < (lastIds.get(line) ?? 0)) faults.push(`${item.id} is out of order`);
      lastIds.set(line, item.id);
      sent++;
    };
    for (let step = 0; step < 200_000; step++) {
      const topic = random.below(random.pick([4, 10_000]));
      subject.push(label(`t/${topic}`, topic % 3, topic % 7 === 3 ? 'r' : null), drawSize(random, 5), limits);
      if (step % 50_000 < 30_000 && step % 3 === 0) take(subject.backlog.shift());
      const { bytes, overheadBytes } = subject.backlog;
      if (bytes > 3 * MB + 2 * 420_000 || overheadBytes > 6 * MB + 1000) faults.push(`${bytes} + ${overheadBytes}`);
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

it.each([4, 12, 19])('each of %i cameras ends on its last picture, if there is room for one of each', (cameras) => {
  const subject = new Subject();
  for (let id = 0; id < 200 * cameras; id++) {
    if (id % 8 === 0) subject.backlog.shift();
    subject.push(label(`cam/${id % cameras}`), 200_000);
  }
  expect(subject.drain().filter(({ id }) => id > 199 * cameras)).toHaveLength(cameras);
});

describe.each([1, 4, 20, 200, 2000])('a flood of %i publishers', (publishers) => {
  it.each([1, 4, 100, 200, 2000, 1e6])('on %i topics spares newer handfuls of its size, from anyone', (topics) => {
    for (const from of ['p0', 'other'])
      for (const counts of [[1], [2], [7], [20], [12, 12]])
        for (const before of [400, 1500]) {
          const subject = new Subject();
          let sent = 0;
          const flood = (until: number): void => {
            for (; sent < until; sent++)
              subject.push(label(`t/${sent % topics}`, 0, null, `p${sent % publishers}`), 8000);
          };
          flood(before);
          for (const [topic, count] of counts.entries())
            for (let i = 0; i < count; i++) subject.push(label(`alarm/${topic}`, 0, null, from), 4000);
          flood(before + 150);
          expect(subject.drops.length).toBeGreaterThan(20);
          const lost = subject.drops.filter((drop) => drop.includes('alarm'));
          expect(lost, `${counts} from ${from} after ${before}`).toEqual([]);
        }
  });
});

it('keeps a scan of many tags beside a flood on one topic with its publisher and size', () => {
  const subject = new Subject();
  for (let i = 0; i < 4000; i++) subject.push(label(`tag/${i}`), 1000);
  for (let i = 0; i < 4000; i++) subject.push(label('chatter'), 1000);
  expect(subject.drain().filter(({ label }) => label.topic !== 'chatter')).toHaveLength(4000);
});

describe('dropsNewest', () => {
  const limits = { ...ROOMY, maxBytes: 300, conflatedBytes: 300, dropsNewest: true };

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

describe('the room of the kernel', () => {
  const spare = { ...ROOMY, burstBytes: 4 * MB, hasSpareMemory: true };

  it('holds a burst of tiny messages, each on a topic of its own', () => {
    const subject = new Subject();
    for (let i = 0; i < 100_000; i++) subject.push(label(`t/${i}`), 80, spare);
    expect(subject.drops).toEqual([]);
  });

  it('is given up gradually when memory gets short', () => {
    const subject = new Subject();
    for (let i = 0; i < 8192; i++) subject.push(label('a'), 1024, spare);
    subject.push(label('a'), 1024, { ...spare, hasSpareMemory: false });
    expect(subject.drops).toHaveLength(16);
    for (let i = 0; i < 300; i++) subject.push(label('a'), 1024, { ...spare, hasSpareMemory: false });
    expect(subject.backlog.bytes).toBe(4 * MB);
  });
});

it('keeps the order of a topic whose rule changes', () => {
  const subject = new Subject();
  for (const to of [label('b'), label('a', 0, 'r'), label('c', 9)]) subject.push(to, 10);
  subject.backlog.reprioritize((topic, before) => (topic === 'a' ? 9 : before));
  for (const to of [label('a', 9), label('a', 9, 'r')]) subject.push(to, 10);
  expect(subject.drain().map(({ id }) => id)).toEqual([2, 3, 4, 5, 1]);
});
