// A time-series chart, drawn by uPlot on a canvas. Colours follow the page's theme; values are also given as text.
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { clock, date } from '../lib/format.ts';
import { useStore } from '../lib/store.ts';
import { dark } from '../lib/theme.ts';

export interface ChartLine {
  readonly label: string;
  /** Name of a colour of the style sheet: "one" for --line-one. */
  readonly colour: string;
  /** null leaves a gap, and the line is drawn across undefined. */
  readonly values: (number | null | undefined)[];
  /** Follows the newest value in the legend, such as its age. */
  readonly remark?: string;
  /** The values as the legend shows them, if not in the chart's format. */
  readonly texts?: readonly (string | null)[];
}

/** An event, drawn as a vertical line. */
export interface Mark {
  /** Seconds since the epoch. */
  readonly time: number;
  /** Name of a colour of the style sheet. */
  readonly colour: string;
  readonly text: string;
}

/** The computed value of a style sheet colour. */
function resolved(probe: HTMLElement, name: string): string {
  probe.style.color = `var(--${name})`;
  return getComputedStyle(probe).color;
}

function faded(colour: string): string {
  const numbers = colour.match(/[\d.]+/g)?.slice(0, 3) ?? ['0', '0', '0'];
  return `rgba(${numbers.join(', ')}, 0.13)`;
}

/** Draws the marks over the lines. */
function drawMarks(plot: uPlot, probe: HTMLElement, marks: readonly Mark[]): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.setLineDash([4, 3]);
  ctx.lineWidth = 1;
  ctx.globalAlpha = 0.5;
  for (const { time, colour } of marks) {
    const at = Math.round(plot.valToPos(time, 'x', true));
    if (at < bbox.left || at > bbox.left + bbox.width) continue;
    ctx.strokeStyle = resolved(probe, colour);
    ctx.beginPath();
    ctx.moveTo(at, bbox.top);
    ctx.lineTo(at, bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}

interface Drawing {
  readonly lines: readonly ChartLine[];
  readonly format: Format;
  readonly steps: number[] | undefined;
  readonly spans: boolean;
  /** Called at draw time. */
  readonly marks: () => readonly Mark[];
  readonly until: () => number | undefined;
  /** Receives the point under the pointer, or null. */
  readonly onPoint: (index: number | null) => void;
}

function optionsOf(probe: HTMLElement, width: number, height: number, drawing: Drawing): uPlot.Options {
  const { lines, format, steps, spans, marks, until, onPoint } = drawing;
  const axis = { stroke: resolved(probe, 'muted'), font: '11px system-ui, sans-serif' };
  const grid = { stroke: resolved(probe, 'line'), width: 1 };
  return {
    width,
    height,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    hooks: {
      setCursor: [(plot) => onPoint(plot.cursor.idx ?? null)],
      draw: [(plot) => drawMarks(plot, probe, marks())],
    },
    cursor: { drag: { x: false, y: false }, points: { size: 6 } },
    scales: {
      x: { range: (plot, min, max) => timeRange(plot, until()) ?? [min, max] },
      y: spans ? {} : { range: (_, __, max) => [0, max > 0 ? max * 1.15 : 1] },
    },
    axes: [
      { ...axis, grid: { show: false }, ticks: { show: false }, space: 80, size: 24, values: clockTicks },
      {
        ...axis,
        grid,
        ticks: { show: false },
        size: axisWidth,
        space: 32,
        ...(steps === undefined ? {} : { incrs: steps }),
        values: (_, ticks) => ticks.map((tick) => format(tick)),
      },
    ],
    series: [
      {},
      ...lines.map(({ label, colour }) => {
        const stroke = resolved(probe, `line-${colour}`);
        return { label, stroke, fill: faded(stroke), width: 1.6, points: { show: spans, size: 4 } };
      }),
    ],
  };
}

/** In pixels, with room for the longest label. uPlot first asks without labels. */
function axisWidth(_: uPlot, labels: string[] | null): number {
  return Math.max(58, ...(labels ?? []).map((label) => label.length * 7 + 8));
}

/** 1, 2, 4 ... bytes: steps that are whole numbers of KB and MB. */
export const BYTE_STEPS: number[] = Array.from({ length: 45 }, (_, power) => 2 ** power);

const HOUR_SECONDS = 3600;
const DAYS_SECONDS = 2 * 86_400;

function clockTicks(_: uPlot, ticks: number[]): string[] {
  const span = (ticks.at(-1) ?? 0) - (ticks[0] ?? 0);
  const dayOf = (ms: number): string => date(ms).slice(5, 10);
  const isToday = ticks.every((tick) => dayOf(tick * 1000) === dayOf(Date.now()));
  return ticks.map((tick) => {
    const ms = tick * 1000;
    // Seconds, minutes or days, depending on the axis span.
    if (span > DAYS_SECONDS && clock(ms) === '00:00:00') return dayOf(ms);
    if (span > HOUR_SECONDS && !isToday) return date(ms).slice(5, 16);
    return span > HOUR_SECONDS ? clock(ms).slice(0, 5) : clock(ms);
  });
}

/** Minimum span of a chart, in seconds. */
const LEAST_SECONDS = 60;

/** Derives the range from the data, because uPlot would give a single point a whole day; null without data. */
function timeRange(plot: uPlot, until: number | undefined): uPlot.Range.MinMax | null {
  const [times] = plot.data;
  if (times.length === 0) return null;
  const last = until ?? times[times.length - 1];
  return last - times[0] >= LEAST_SECONDS ? [times[0], last] : [last - LEAST_SECONDS, last];
}

type Format = (value: number) => string;

type LegendProps = Required<Pick<ChartProps, 'times' | 'lines' | 'format' | 'marks' | 'spans' | 'note'>> & {
  readonly at: number | null;
};

/** @param at the index of the point to show; null for the newest */
function Legend({ times, lines, format, marks, spans, note, at }: LegendProps) {
  const shownOf = (line: ChartLine): string =>
    spans && at !== null && hasEnded(line, times, at) ? '–' : wordOf(line, at, spans, format);
  const near = at === null ? [] : nearTo(times, at, marks);
  return (
    <span class="legend">
      {note}
      {lines.map((line) => (
        <span key={line.label} class={`legend-${line.colour}`}>
          {line.label} <b>{shownOf(line)}</b>
          {at === null && line.remark && ` (${line.remark})`}
        </span>
      ))}
      {at !== null && <time class="chart-time">{momentText(times, at)}</time>}
      {near.length > 0 && <span class="chart-marks">{near.map(({ text }) => text).join(' · ')}</span>}
    </span>
  );
}

interface ChartProps {
  readonly label: string;
  readonly times: number[];
  readonly lines: readonly ChartLine[];
  readonly format: Format;
  readonly height?: number;
  /** Axis steps that suit the format; 1, 2, 5 by default. */
  readonly steps?: number[];
  readonly marks?: readonly Mark[];
  /** Where the time axis ends, if not at the last of `times`. */
  readonly until?: number;
  /** The values are single readings: each gets a dot, and the scale need not start at 0. */
  readonly spans?: boolean;
  /** Says in the legend what its values are. */
  readonly note?: string;
}

export function Chart({
  label,
  times,
  lines,
  format,
  height = 150,
  steps,
  marks = NO_MARKS,
  until,
  spans = false,
  note = '',
}: ChartProps) {
  const box = useRef<HTMLDivElement>(null);
  const probe = useRef<HTMLSpanElement>(null);
  const plot = useRef<uPlot | null>(null);
  const isDark = useStore(dark);
  const data: uPlot.AlignedData = [times, ...lines.map(({ values }) => values)];
  const latest = useRef(data);
  latest.current = data;
  const shown = useRef({ marks, until });
  shown.current = { marks, until };
  // uPlot takes its lines once, and fails on data with another number of them.
  const shape = lines.map(({ colour }) => colour).join();
  const [point, setPoint] = useState<number | null>(null);
  useEffect(() => {
    const at = box.current;
    if (at === null || probe.current === null) return;
    const width = (): number => Math.max(120, at.clientWidth);
    const drawing = {
      lines,
      format,
      steps,
      spans,
      marks: () => shown.current.marks,
      until: () => shown.current.until,
      onPoint: setPoint,
    };
    const drawn = new uPlot(optionsOf(probe.current, width(), height, drawing), latest.current, at);
    plot.current = drawn;
    const watcher = new ResizeObserver(() => drawn.setSize({ width: width(), height }));
    watcher.observe(at);
    return () => {
      watcher.disconnect();
      drawn.destroy();
      plot.current = null;
    };
  }, [isDark, height, shape]);
  const length = times.length;
  useEffect(() => plot.current?.setData(latest.current), [times, lines, marks]);
  // The newest values, or those under the pointer.
  const at = point !== null && point < length ? point : null;
  const words = lines
    .map((line) => `${line.label}: ${wordOf(line, null, spans, format)} ${line.remark ?? ''}`.trimEnd())
    .join(', ');
  return (
    <figure class="chart">
      <figcaption>
        <span class="chart-title">{label}</span>
        <Legend {...{ times, lines, format, marks, spans, note }} at={at} />
      </figcaption>
      <div ref={box} class="chart-box" role="img" aria-label={`${label}. ${words}`} />
      <span ref={probe} hidden />
    </figure>
  );
}

/** @param spans the line is drawn across missing values, so it has that of its last point before `point` */
function wordOf({ values, texts }: ChartLine, point: number | null, spans: boolean, format: Format): string {
  const end = point ?? values.length - 1;
  const at = spans ? values.findLastIndex((value, i) => i <= end && value !== undefined) : end;
  const value = values[at] ?? null;
  return value === null ? '–' : (texts?.[at] ?? format(value));
}

/** Whether the point lies clearly behind the last value of the line. */
function hasEnded({ values }: ChartLine, times: number[], at: number): boolean {
  const last = values.findLastIndex((value) => typeof value === 'number');
  return last < 0 || times[at] - times[last] > reachOf(times);
}

const NO_MARKS: readonly Mark[] = [];
/** Marks and last values within this fraction of the width from a point are shown with it. */
const NEAR = 0.01;

/** In seconds. */
function reachOf(times: number[]): number {
  return Math.max(1, ((times.at(-1) ?? 0) - times[0]) * NEAR);
}

function nearTo(times: number[], at: number, marks: readonly Mark[]): readonly Mark[] {
  const reach = reachOf(times);
  return marks.filter(({ time }) => Math.abs(time - times[at]) <= reach).slice(0, 3);
}

function momentText(times: number[], at: number): string {
  const span = (times.at(-1) ?? 0) - times[0];
  return span > HOUR_SECONDS ? date(times[at] * 1000) : clock(times[at] * 1000);
}
