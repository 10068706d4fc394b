// A compiled snapshot of a proxy's configuration, taken by each new connection. Made by entrance.ts.

import { compileMap, type LookupTable } from './connect/map.ts';
import { compileSet, type Replacements } from './connect/rewrite.ts';
import { compileTemplate, type FactTemplate } from './connect/template.ts';
import { type CompiledFilter, compileFilter } from './inspect/filter.ts';
import { compileLine, type LineOf } from './log-format.ts';
import type { ProxyOptions } from './proxy.ts';
import { TopicRules } from './topics/table.ts';

export interface ProxyRules {
  readonly options: ProxyOptions;
  /** null = CONNECT is forwarded unchanged. */
  readonly set: Replacements | null;
  readonly map: { readonly source: FactTemplate; readonly table: LookupTable } | null;
  readonly splitKey: FactTemplate;
  /** null = a client has one server. */
  readonly topics: TopicRules | null;
  /** null = packets are not inspected. */
  readonly filter: CompiledFilter | null;
  /** Formats an access log line; null = no access log. */
  readonly logLine: LineOf | null;
}

const UNCHANGED: Replacements = { clientId: undefined, username: undefined, password: undefined };

export function makeRules(options: ProxyOptions, env: Readonly<Record<string, string | undefined>>): ProxyRules {
  const { map, filter } = options;
  return {
    options,
    // The certificate name must be written into CONNECT even without `set`.
    set: compileSet(options.set, env) ?? (options.useIdentityAsUsername ? UNCHANGED : null),
    map: map === null ? null : { source: compileTemplate(map.source, env), table: compileMap(map) },
    splitKey: compileTemplate(options.splitKey, env),
    topics: options.topics.length === 0 ? null : new TopicRules(options.topics, env),
    filter: filter === null ? null : compileFilter(filter, env),
    logLine: options.accessLog === null ? null : compileLine(options.accessLog.format),
  };
}
