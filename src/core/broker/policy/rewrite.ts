// Topic rewriting: the first matching rule renames the topic or filter. Used by topics.ts, once per client and topic.
// Pure. A result is never rewritten again, so rules cannot loop.

import type { TopicsConfig } from '../../../gateway/config/config.ts';
import { capturesOf, fillTemplate, parseTemplate, type Template, wildcardCount } from '../../mqtt/template.ts';
import { matches } from '../../mqtt/topic.ts';
import { type Names, templateFor } from './naming.ts';

export type RewriteOptions = TopicsConfig['rewrite'][number];

/** One rule for one client. */
interface Rule {
  readonly from: string;
  /** null: a name could not be substituted, so matching topics are refused. */
  readonly to: Template | null;
}

/** The publish or subscribe rules that apply to one client. */
export class Rewriter {
  private readonly rules: readonly Rule[];

  constructor(rules: readonly RewriteOptions[], action: 'publish' | 'subscribe', listener: string, names: Names) {
    const mine = rules.filter(
      (rule) =>
        (rule.action === action || rule.action === 'all') &&
        (rule.listener === '' || rule.listener === listener) &&
        (rule.username === '' || rule.username === names.username),
    );
    this.rules = mine.map(({ from, to }) => ({
      from,
      to: templateFor(parseTemplate(to, wildcardCount(from), ['topic']), names),
    }));
  }

  get empty(): boolean {
    return this.rules.length === 0;
  }

  /** Returns the rewritten topic; unchanged if no rule matches; null if the rule has no target for this client. */
  topic(topic: string): string | null {
    for (const { from, to } of this.rules)
      if (matches(from, topic)) return to === null ? null : fillTemplate(to, topic, '', capturesOf(from, topic));
    return topic;
  }

  /** Likewise for a Topic Filter. Its wildcards count as ordinary levels, except that a rule's + does not match #. */
  filter(filter: string): string | null {
    const last = filter.split('/').length - 1;
    for (const { from, to } of this.rules) {
      if (!matches(from, filter)) continue;
      if (filter.endsWith('#') && from.split('/')[last] === '+') continue;
      return to === null ? null : fillTemplate(to, filter, '', capturesOf(from, filter));
    }
    return filter;
  }
}
