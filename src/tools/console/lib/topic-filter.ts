// Client-side validation of topic filters (MQTT 5.0 section 4.7). Pure; used by the message page.

/** '#' only as the whole last level, '+' only as a whole level, no U+0000, not empty. */
export function isTopicFilter(text: string): boolean {
  if (text === '' || text.includes('\0')) return false;
  const levels = text.split('/');
  return levels.every(
    (level, i) =>
      level === '+' || (level === '#' && i === levels.length - 1) || !(level.includes('+') || level.includes('#')),
  );
}

/** A topic that matches a filter, to begin a test with. */
export function sampleTopic(filter: string): string {
  return filter.replaceAll('+', 'a').replace(/#$/, 'a') || 'a/b';
}
