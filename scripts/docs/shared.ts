// Finds the parts that a generated page would repeat, so that it can print them once.

/** For each name that has the same text at least three times: its most frequent text. */
export function sharedTexts(parts: readonly (readonly [name: string, text: string])[]): Map<string, string> {
  const counted = parts.map(([name, text]) => {
    return { name, text, count: parts.filter((other) => other[0] === name && other[1] === text).length };
  });
  const frequent = counted.filter(({ count }) => count >= 3).sort((a, b) => a.count - b.count);
  const texts = new Map(frequent.map(({ name, text }) => [name, text]));
  return new Map([...texts].sort(([a], [b]) => (a < b ? -1 : 1)));
}
