// When memory is released: never under load, and not repeatedly without gain.
import { expect, test } from 'vitest';
import { processParts, Tidy } from '../../src/gateway/tidy.ts';
import { FakeClock } from '../harness/clock.ts';

const MB = 1024 * 1024;

class Engine {
  readonly clock = new FakeClock();
  total = 40 * MB;
  used = 20 * MB;
  /** As a share of one CPU. */
  busy = 0;
  /** The share of one CPU that the process can get. */
  available = 1;
  collections = 0;
  counted = 0;
  /** Memory left after a collection. */
  least = 40 * MB;
  /** What the allocator keeps of freed memory. */
  untrimmed = 0;
  /** The program's own pages. */
  code = 40 * MB;
  trims = 0;
  private cpuUs = 0;

  constructor() {
    new Tidy({
      clock: this.clock,
      collect: () => {
        this.collections++;
        this.total = this.least;
        return undefined;
      },
      trim: () => {
        this.trims++;
        this.untrimmed = 0;
      },
      heap: () => this,
      residentBytes: () => this.total + this.untrimmed + this.code,
      cpuUs: () => this.cpuUs,
      busyMs: () => this.cpuUs / 1000 / this.available,
    }).start(() => this.counted);
  }

  pass(seconds: number): void {
    for (let n = 0; n < seconds; n += 5) {
      this.cpuUs += this.busy * 5_000_000;
      this.clock.advance(5000);
    }
  }
}

test('a heap that has grown is collected when there is little to do, once', () => {
  const engine = new Engine();
  engine.total = 100 * MB;
  engine.busy = 0.6;
  engine.pass(60);
  expect(engine.collections).toBe(0);
  engine.busy = 0.05;
  engine.pass(10);
  expect(engine.collections).toBe(1);
  engine.pass(600);
  expect(engine.collections).toBe(1);
});

test('memory that the allocator keeps is trimmed when there is little to do, once and without a collection', () => {
  const engine = new Engine();
  Object.assign(engine, { untrimmed: 300 * MB, busy: 0.6 });
  engine.pass(60);
  expect(engine.trims).toBe(0);
  engine.busy = 0;
  engine.pass(600);
  expect([engine.trims, engine.collections]).toEqual([1, 0]);
});

test('the pages that the optimiser loads cause neither a collection, which would discard its work, nor a trim', () => {
  const engine = new Engine();
  engine.code += 15 * MB;
  engine.pass(600);
  expect([engine.trims, engine.collections]).toEqual([0, 0]);
});

test('growth that trimming cannot undo is tried once', () => {
  const engine = new Engine();
  engine.code += 100 * MB;
  engine.pass(600);
  expect(engine.trims).toBe(1);
});

test('a heap that has not grown is left alone', () => {
  const engine = new Engine();
  engine.total = 45 * MB;
  engine.pass(600);
  expect(engine.collections).toBe(0);
});

test('a large heap is collected only when there is nothing to do', () => {
  const engine = new Engine();
  engine.total = 600 * MB;
  engine.used = 500 * MB;
  engine.busy = 0.9;
  engine.pass(10);
  engine.busy = 0.1;
  engine.pass(600);
  expect(engine.collections).toBe(0);
  engine.busy = 0.01;
  engine.pass(10);
  expect(engine.collections).toBe(1);
});

test.each([0.005, 0.02, 0.1])('the garbage of steady traffic that takes %d of a core is left to V8', (busy) => {
  const engine = new Engine();
  engine.busy = 0.9;
  engine.pass(20);
  for (let n = 0; n < 720; n++) {
    engine.busy = n % 7 === 6 ? 2 * busy : busy;
    engine.total = (40 + (n % 20) * 3) * MB;
    engine.pass(5);
  }
  expect(engine.collections).toBe(0);
});

test('a starved gateway is not taken for an idle one, and gives memory back after its peak', () => {
  const engine = new Engine();
  Object.assign(engine, { available: 0.08, busy: 0.08, total: 100 * MB, counted: 50 * MB });
  engine.pass(60);
  engine.counted = 0;
  engine.pass(600);
  expect(engine.collections).toBe(0);
  engine.busy = 0.01;
  engine.pass(10);
  expect(engine.collections).toBe(1);
});

test('a starved gateway does not pause for a small gain', () => {
  const engine = new Engine();
  Object.assign(engine, { available: 0.15, busy: 0.15, total: 60 * MB });
  engine.pass(60);
  engine.busy = 0.01;
  engine.pass(600);
  expect(engine.collections).toBe(0);
});

test('a peak that returns every minute is rarely collected', () => {
  const engine = new Engine();
  for (let minute = 0; minute < 120; minute++) {
    Object.assign(engine, { busy: 0.5, total: 80 * MB });
    engine.pass(5);
    engine.busy = 0.01;
    engine.pass(55);
  }
  expect(engine.collections).toBeLessThan(20);
});

test('ineffective collections become rare', () => {
  const engine = new Engine();
  for (let n = 0; n < 720; n++) {
    // Grows past the threshold in one step, with no garbage.
    engine.total *= 1.3;
    engine.least = engine.total;
    engine.pass(5);
  }
  expect(engine.collections).toBeGreaterThan(2);
  expect(engine.collections).toBeLessThan(20);
});

test('memory is collected after many idle clients leave, even though the heap has not grown', () => {
  const engine = new Engine();
  Object.assign(engine, { total: 160 * MB, least: 130 * MB, used: 120 * MB, counted: 100 * MB });
  engine.pass(600);
  expect(engine.collections).toBe(1);
  Object.assign(engine, { least: 40 * MB, counted: 0, busy: 0.1 });
  engine.pass(600);
  expect([engine.collections, engine.total]).toEqual([2, 40 * MB]);
});

test('the collector of this process frees unreferenced objects', async () => {
  const garbage = new WeakRef({});
  await new Promise((next) => setImmediate(next));
  await processParts(new FakeClock()).collect?.();
  expect(garbage.deref()).toBeUndefined();
});
