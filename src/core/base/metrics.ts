// The metrics registry behind /metrics, REST, the console and $SYS. Each metric is declared once (name, text, type,
// unit). Incrementing is just `counter.value++`. Names follow Prometheus: base units, counters end in _total. Labels
// never contain client ids.
import { Drops } from './drops.ts';

export interface MetricSpec {
  readonly name: string;
  readonly text: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly unit: 'messages' | 'bytes' | 'seconds' | 'connections' | 'sessions' | 'items' | 'packets' | 'ratio' | 'none';
}
export type Labels = Readonly<Record<string, string>>;

/** A number that the owner changes in place. */
export interface Cell {
  value: number;
}

export interface Series {
  readonly labels: Labels;
  read(): number;
}
export interface HistogramSeries {
  readonly labels: Labels;
  readonly histogram: Histogram;
}
export interface Family {
  readonly spec: MetricSpec;
  readonly series: Map<string, Series>;
  readonly histograms: Map<string, HistogramSeries>;
  /** What retire() has removed from a counter, summed by the other labels. Not exported as metrics. */
  readonly retired: Map<string, { readonly labels: Labels; value: number }>;
}

export class Histogram {
  /** Upper bounds, ascending; a last bucket above all of them is implied. */
  readonly bounds: readonly number[];
  readonly counts: Float64Array;
  sum = 0;
  count = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    let i = 0;
    while (i < this.bounds.length && value > this.bounds[i]) i++;
    this.counts[i]++;
    this.sum += value;
    this.count++;
  }

  /** The upper bound of the bucket that contains quantile `q` (0 to 1); 0 without observations. */
  quantile(q: number): number {
    let left = q * this.count;
    if (left === 0) return 0;
    for (let i = 0; i < this.bounds.length; i++) {
      left -= this.counts[i];
      if (left <= 0) return this.bounds[i];
    }
    return Number.POSITIVE_INFINITY;
  }
}

function labelKey(labels: Labels): string {
  return JSON.stringify(Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)));
}

function hasLabels({ labels }: { readonly labels: Labels }, wanted: Labels): boolean {
  return Object.entries(wanted).every(([name, value]) => labels[name] === value);
}

export class Metrics {
  /** Where every stage reports the messages it drops. */
  readonly drops = new Drops();
  private readonly families = new Map<string, Family>();

  private family(spec: MetricSpec): Family {
    let family = this.families.get(spec.name);
    if (family === undefined) {
      family = { spec, series: new Map(), histograms: new Map(), retired: new Map() };
      this.families.set(spec.name, family);
    }
    return family;
  }

  /** The cell of a counter or settable gauge; the same name and labels give the same cell. */
  cell(spec: MetricSpec, labels: Labels = {}): Cell {
    const family = this.family(spec);
    const key = labelKey(labels);
    const known = family.series.get(key);
    if (known !== undefined && 'value' in known) return known as Series & Cell;
    const made = {
      labels,
      value: 0,
      read(): number {
        return this.value;
      },
    };
    family.series.set(key, made);
    return made;
  }

  /** A value that is computed when it is read. */
  read(spec: MetricSpec, read: () => number, labels: Labels = {}): void {
    this.family(spec).series.set(labelKey(labels), { labels, read });
  }

  histogram(spec: MetricSpec, bounds: readonly number[], labels: Labels = {}): Histogram {
    const family = this.family(spec);
    const key = labelKey(labels);
    const known = family.histograms.get(key);
    if (known !== undefined) return known.histogram;
    const histogram = new Histogram(bounds);
    family.histograms.set(key, { labels, histogram });
    return histogram;
  }

  /** The unlabelled histogram with this name, or undefined. */
  histogramOf(name: string): Histogram | undefined {
    return this.families.get(name)?.histograms.get(labelKey({}))?.histogram;
  }

  /** Removes the series with exactly these labels. */
  remove(spec: MetricSpec, labels: Labels): void {
    this.families.get(spec.name)?.series.delete(labelKey(labels));
  }

  /** The number of series of a counter or gauge. */
  count(spec: MetricSpec): number {
    return this.families.get(spec.name)?.series.size ?? 0;
  }

  /** Removes every series with these labels. */
  drop(labels: Labels): void {
    for (const family of this.families.values()) {
      for (const map of [family.series, family.histograms]) {
        for (const [key, series] of map) if (hasLabels(series, labels)) map.delete(key);
      }
    }
  }

  /** drop() that keeps the counts for totals. `name` is the label that they lose, such as a deleted bridge's name. */
  retire(labels: Labels, name: string): void {
    for (const { spec, series, retired } of this.families.values()) {
      for (const one of series.values()) {
        if (spec.type !== 'counter' || !hasLabels(one, labels)) continue;
        const rest = { ...one.labels, [name]: '' };
        const key = labelKey(rest);
        retired.set(key, { labels: rest, value: (retired.get(key)?.value ?? 0) + one.read() });
      }
    }
    this.drop(labels);
  }

  all(): Family[] {
    return [...this.families.values()].sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1));
  }

  /** The value of one series, or undefined when there is none. */
  value(name: string, labels: Labels = {}): number | undefined {
    return this.families.get(name)?.series.get(labelKey(labels))?.read();
  }
}
