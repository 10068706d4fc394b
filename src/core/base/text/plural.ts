// A count with its English noun.

/** "1 message", "2 messages". For nouns whose plural ends in a plain s. */
export function withNoun(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
