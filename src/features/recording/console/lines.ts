// Puts the recorded numbers of several topics on one time axis, with a gap wherever a topic was silent. Pure.

interface TimedMean {
  readonly time: number;
  readonly mean: number;
}

export interface AlignedLines {
  readonly times: number[];
  /** For each topic and time. null lies in a silence, and undefined between two points that belong together. */
  readonly values: (number | null | undefined)[][];
}

/** A pause is a silence if it is this many times the topic's usual one, or this part of the whole period. */
const SILENCE = { factor: 3, part: 0.1 } as const;

/** The points after which a silence begins. */
function beforeSilences(points: readonly TimedMean[], periodMs: number): TimedMean[] {
  const pauses = points.slice(1).map(({ time }, i) => time - points[i].time);
  const usualMs = pauses.toSorted((a, b) => a - b)[(pauses.length - 1) >> 1];
  return points.filter((_, i) => pauses[i] > Math.min(SILENCE.factor * usualMs, SILENCE.part * periodMs));
}

/** @param topics the points of each, oldest first, and at least `stepMs` apart */
export function alignLines(topics: readonly (readonly TimedMean[])[], periodMs: number, stepMs: number): AlignedLines {
  const ends = topics.map((points) => beforeSilences(points, periodMs).map(({ time }) => time));
  // A gap needs a time of its own, at which the line has no value.
  const gapTimes = ends.flat().map((time) => time + stepMs / 2);
  const times = [...new Set([...topics.flat().map(({ time }) => time), ...gapTimes])].sort((a, b) => a - b);
  const values = topics.map((points, i) => {
    const means = new Map(points.map(({ time, mean }) => [time, mean]));
    let isSilent = false;
    return times.map((time) => {
      if (means.has(time)) isSilent = ends[i].includes(time);
      return means.get(time) ?? (isSilent ? null : undefined);
    });
  });
  return { times, values };
}
