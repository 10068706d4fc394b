// Parses delayed-publish topics: $delayed/<seconds>/<topic>. Used by topics.ts. Pure.

const PREFIX = '$delayed/';
/** Ten digits are enough for any delay. */
const FORM = /^\$delayed\/(\d{1,10})\/(.+)$/s;

export interface DelayedTopic {
  readonly seconds: number;
  readonly topic: string;
}

/** Whether the topic requests a delay, well-formed or not. */
export function isDelayed(topic: string): boolean {
  return topic.startsWith(PREFIX);
}

/** Returns null if the topic is malformed. Delays cannot be nested. */
export function parseDelayed(topic: string): DelayedTopic | null {
  const found = FORM.exec(topic);
  if (found === null || isDelayed(found[2])) return null;
  return { seconds: Number(found[1]), topic: found[2] };
}
