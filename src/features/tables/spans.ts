// The times of many rows, summed up in a few spans. Where nothing else tells new rows from old ones, deleting spares
// those spans. A device with a wrong clock gets a span of its own, so the rows between it and the others can go. Pure.

/** Milliseconds since 1970, both inclusive. */
export type TimeSpan = readonly [firstMs: number, lastMs: number];

/** Enough for the kinds of wrong clock that a plant has, and few enough for a statement and for the store. */
const MAX_SPANS = 8;

/** At most MAX_SPANS spans that cover all of these, in order. Only the widest gaps stay open. */
export function merged(spans: readonly TimeSpan[]): TimeSpan[] {
  const apart: [number, number][] = [];
  for (const [firstMs, lastMs] of spans.toSorted((a, b) => a[0] - b[0])) {
    const before = apart.at(-1);
    if (before !== undefined && firstMs <= before[1] + 1) before[1] = Math.max(before[1], lastMs);
    else apart.push([firstMs, lastMs]);
  }
  if (apart.length <= MAX_SPANS) return apart;
  const gapBefore = (i: number): number => apart[i][0] - apart[i - 1][1];
  const widest = [...apart.keys()].slice(1).sort((a, b) => gapBefore(b) - gapBefore(a));
  const starts = [0, ...widest.slice(0, MAX_SPANS - 1)].sort((a, b) => a - b);
  return starts.map((start, i) => [apart[start][0], apart[(starts[i + 1] ?? apart.length) - 1][1]]);
}

/** @param timesMs Infinity for a row without a time, which is left out */
export function spansOf(timesMs: readonly number[]): TimeSpan[] {
  return merged([...new Set(timesMs)].filter(Number.isFinite).map((ms) => [ms, ms]));
}

export function overlap(a: TimeSpan, b: TimeSpan): boolean {
  return a[0] <= b[1] && b[0] <= a[1];
}
