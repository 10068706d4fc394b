// Sizes and durations as a configuration has them: exact, in the largest unit that fits. Runs in browsers too. Pure.

export const DAY_MS = 86_400_000;

/** Formats bytes: 8388608 -> "8MB". */
export function formatSize(bytes: number): string {
  const units = ['', 'KB', 'MB', 'GB'];
  let i = 0;
  while (i < 3 && bytes > 0 && bytes % 1024 === 0) {
    bytes /= 1024;
    i++;
  }
  return `${bytes}${units[i]}`;
}

/** Formats milliseconds: 60000 -> "1m", 250 -> "250ms". */
export function formatDuration(ms: number): string {
  if (ms === 0) return '0s';
  for (const [unit, length] of Object.entries({ d: DAY_MS, h: 3_600_000, m: 60_000, s: 1000 }))
    if (ms % length === 0) return `${ms / length}${unit}`;
  return `${ms}ms`;
}

/** The offset of a time zone, as in UTC+05:30. */
export function offsetText(minutes: number): string {
  return `UTC${minutes < 0 ? '-' : '+'}${new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16)}`;
}
