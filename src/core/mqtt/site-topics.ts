// The topics of a site at the central broker: <prefix>/<name>/<leaf>. Shared by the configuration, the site, the
// gateway that collects reports, and the commands. Source: docs/reference/site-details.md.
import { isTopicName } from './topic.ts';

export const SITE_PREFIX = 'tidegate/sites';
/** Stands for the name of the site in any text of its configuration. */
export const SITE_NAME = `\${site.name}`;

export interface SiteTopics {
  /** What the others begin with. A request names it, so that no other site takes that request. */
  readonly root: string;
  /** Retained: 1, or the 0 of the will. */
  readonly online: string;
  /** Retained. */
  readonly report: string;
  readonly request: string;
  readonly reply: string;
  /** Retained: tells gateways with the same name apart. */
  readonly instance: string;
}

export function siteTopics(prefix: string, name: string): SiteTopics {
  const root = `${prefix}/${name}`;
  const [online, report, request, reply] = ['online', 'report', 'request', 'reply'].map((leaf) => `${root}/${leaf}`);
  return { root, online, report, request, reply, instance: `${root}/instance` };
}

/** Returns null for a valid name, which is also safe as a file name, in a terminal and as the value of a label. */
export function siteNameProblem(name: string): string | null {
  const isValid = /^[\p{L}\p{N}][\p{L}\p{M}\p{N}_.:@-]{0,127}$/u.test(name);
  return isValid ? null : 'a name of up to 128 letters, digits and _ . : @ - expected, with a letter or digit first';
}

export function sitePrefixProblem(prefix: string): string | null {
  const isValid = isTopicName(prefix) && prefix.length <= 128 && !prefix.endsWith('/');
  return isValid ? null : 'a topic of up to 128 characters expected, without wildcards or a final /';
}

/** The text with SITE_NAME wherever the name stands as a word. It may stand there for another reason. */
export function withoutName(text: string, name: string): string {
  const word = new RegExp(`(?<![\\p{L}\\p{N}])${name.replaceAll('.', '\\.')}(?![\\p{L}\\p{N}])`, 'gu');
  return text.replace(word, () => SITE_NAME);
}
