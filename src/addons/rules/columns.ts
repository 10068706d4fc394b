// What a table has to know about the rules that fill it. Pure.
import { Compiler, givesText } from './compiler.ts';
import type { FillingRule, RuleOptions } from './rules.ts';

/** Leaves out the rules without a table, and those that are invalid. */
export function fillingRules(rules: readonly RuleOptions[]): FillingRule[] {
  const compiler = new Compiler();
  return rules.flatMap((options) => {
    const rule = options.toTable === '' ? [] : compiler.compile(options);
    if (!('sources' in rule)) return [];
    const { sources, set } = rule;
    const hasTopics = sources.length > 1 || sources.some(({ captures, bridge }) => captures > 0 || bridge !== null);
    const columns = set.map(([name, expression]) => ({
      name,
      source: expression.source,
      isText: givesText(options, expression),
      readsTopic: expression.names.has('topic'),
    }));
    return { name: options.name, table: options.toTable, columns, sumsTopics: options.windowMs > 0 && hasTopics };
  });
}
