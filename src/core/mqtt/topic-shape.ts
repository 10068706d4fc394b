// The topics that a template can become, for checks of a configuration. A shape is a topic in which `+` stands for any
// text within a level, and `#` for any text at all. Unlike wildcards, both may stand anywhere: `out-+/#/last`. Pure.
import { fillTemplate, parseTemplate } from './template.ts';
import { sharedFilter } from './topic.ts';

/** Stands for a level that no rule names. */
const OTHER = '\u0001';

/** The shapes of the topics that match a filter. `a/#` has two, since it also matches `a`. */
export function shapesOfFilter(topicFilter: string): string[] {
  const filter = sharedFilter(topicFilter);
  return filter.endsWith('/#') ? [filter, filter.slice(0, -2)] : [filter];
}

/** The shapes of a template with {topic} and {1}, {2} ..., for the messages that match the filter. */
export function shapesOfReply(template: string, topicFilter: string): string[] {
  const wildcards = sharedFilter(topicFilter).match(/[+#]/g) ?? [];
  const parsed = parseTemplate(template, wildcards.length, ['topic']);
  return shapesOfFilter(topicFilter).map((topic) => fillTemplate(parsed, topic, '', wildcards));
}

/**
 * Topics of this shape that match all the filters, one for each number of levels. Where the text is free they have one
 * that no rule names, so a rule that matches a sample matches all the topics that it stands for.
 * @param depth the most levels that `#` stands for
 */
export function* samplesOf(shape: string, filters: readonly string[], depth: number): Generator<string> {
  for (let count = 1; count <= (shape.includes('#') ? depth : 1); count++) {
    const levels = shape.replaceAll('#', `+${'/+'.repeat(count - 1)}`).split('/');
    const sample = filters.reduce<string[] | null>((some, filter) => some && narrowed(some, filter.split('/')), levels);
    if (sample !== null) yield sample.join('/').replaceAll('+', OTHER);
  }
}

function narrowed(levels: readonly string[], filter: readonly string[]): string[] | null {
  const fixed = filter.at(-1) === '#' ? filter.slice(0, -1) : filter;
  if (fixed === filter ? levels.length !== fixed.length : levels.length < fixed.length) return null;
  if (!fixed.every((name, i) => name === '+' || canBe(levels[i], name))) return null;
  return levels.map((level, i) => (i < fixed.length && fixed[i] !== '+' ? fixed[i] : level));
}

function canBe(level: string, name: string): boolean {
  const [first, ...pieces] = level.split('+');
  const last = pieces.pop();
  if (last === undefined) return level === name;
  let at = first.length;
  for (const piece of pieces) {
    const found = name.indexOf(piece, at);
    if (found < 0) return false;
    at = found + piece.length;
  }
  return name.startsWith(first) && name.slice(at).endsWith(last);
}
