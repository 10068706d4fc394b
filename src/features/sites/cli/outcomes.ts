// The outcomes of a roll-out as text: sites with equal outcomes share their lines. Pure.
import { phrase } from '../../../core/base/text/phrases.ts';
import { SITE_NAME, withoutName } from '../../../core/mqtt/site-topics.ts';
import { cutLines, differenceLines } from '../../../tools/cli/ctl/work.ts';
import type { SiteTrial } from './trial.ts';

/** A line about a harmless outcome names this many sites. */
const NAMED_SITES = 10;
/** Patterns that are tried on every site. */
const MOST_PATTERNS = 50;

interface SiteText {
  readonly site: string;
  readonly text: string;
}

/** @param unset the keys that the roll-out hands back */
export function outcomeLines(
  trials: readonly Pick<SiteTrial, 'site' | 'outcome'>[],
  unset: readonly string[],
): string[] {
  const textOf = (site: string, lines: readonly string[]): SiteText => ({
    site,
    text: lines.map((line) => line.replaceAll('\n', '; ')).join('\n  '),
  });
  const outcomes = trials.map(({ site, outcome: { result, detail, differences = [] } }) => {
    const head = result === 'pending' ? detail : detail === '' ? result : `${result}: ${detail}`;
    return textOf(site, [head, ...differenceLines(differences)]);
  });
  const warnings = trials.flatMap(({ site, outcome: { warnings = [], missing = [], cuts } }) => {
    const absent = missing.map((name) =>
      unset.includes(name) ? phrase('notChanged', { name }) : phrase('notThere', { name }),
    );
    const warned = [...warnings, ...absent].map((warning) => `warning: ${warning}`);
    return [...cutLines(cuts), ...warned].map((line) => textOf(site, [line]));
  });
  return [...grouped(outcomes), ...grouped(warnings)].flatMap(([text, sites]) => {
    const named = /^(failed|offline|cut)/.test(text) ? sites : sites.slice(0, NAMED_SITES);
    const more = named.length < sites.length ? ` and ${sites.length - named.length} more` : '';
    return `${named.join(' ')}${more}: ${text}`.split('\n');
  });
}

/**
 * The sites by their text, where texts that differ only in the name of the site count as one. A name may also be an
 * ordinary word of the text, so each site takes the pattern that fits the most sites.
 */
function grouped(texts: readonly SiteText[]): Map<string, string[]> {
  const fits = (pattern: string, { site, text }: SiteText): boolean => pattern.replaceAll(SITE_NAME, site) === text;
  const patterns = [...new Set(texts.map(({ site, text }) => withoutName(text, site)))].slice(0, MOST_PATTERNS);
  const counts = new Map(patterns.map((pattern) => [pattern, texts.filter((one) => fits(pattern, one)).length]));
  const countOf = (pattern: string): number => counts.get(pattern) ?? 0;
  const shared = patterns.filter((pattern) => countOf(pattern) > 1).sort((a, b) => countOf(b) - countOf(a));
  const groups = new Map<string, string[]>();
  for (const one of texts) {
    const text = shared.find((pattern) => fits(pattern, one)) ?? one.text;
    groups.set(text, [...(groups.get(text) ?? []), one.site]);
  }
  return groups;
}
