// Maps a topic to its upstream, and a Topic Filter to all upstreams it may match. Applies the `topics` rules for the
// clients routed to one upstream. Pure except for a bounded cache. Topics are compared bytewise: strings here are
// latin1, taken from packets without decoding. Source: MQTT 5.0 section 4.7; docs/features/proxy.md states the
// guarantees.
import { ByteCache, type ByteKeyed, MAX_KEY_BYTES } from '../../../core/base/bytes/byte-cache.ts';
import { levels, matches, sharedFilter } from '../../../core/mqtt/topic.ts';
import { covers, intersect } from '../../../core/mqtt/topic-sets.ts';
import type { Facts } from '../connect/facts.ts';
import { compileTemplate, type FactTemplate } from '../connect/template.ts';
import type { TopicRuleOptions } from '../proxy.ts';

interface Row {
  readonly filter: string;
  readonly upstream: number;
}

interface Owned extends ByteKeyed {
  readonly owner: number;
}

export class UpstreamTable {
  /** The first is the route's upstream, which gets every topic that no rule matches. */
  readonly upstreams: readonly string[];
  private readonly rows: readonly Row[];
  private readonly owners = new ByteCache<Owned>(2048, 2);
  private last: Owned | null = null;

  constructor(rules: readonly TopicRuleOptions[], home: string) {
    this.upstreams = [...new Set([home, ...rules.map((rule) => rule.upstream)])];
    this.rows = rules.map((rule) => ({
      filter: bytesOf(rule.filter),
      upstream: this.upstreams.indexOf(rule.upstream),
    }));
  }

  /** Index of the upstream that owns the topic in bytes[start, end). The first matching rule wins. */
  owner(bytes: Buffer, start = 0, end = bytes.length): number {
    const { owners, last } = this;
    if (last !== null && last.bytes === end - start && owners.isAt(last, bytes, start)) return last.owner;
    this.last = owners.find(bytes, start, end);
    if (this.last !== null) return this.last.owner;
    const topic = bytes.toString('latin1', start, end);
    const owner = this.rows.find((row) => matches(row.filter, topic))?.upstream ?? 0;
    // Without words: they would keep the last chunk of input alive.
    if (topic.length <= MAX_KEY_BYTES)
      owners.insert({ raw: topic, bytes: topic.length, words: [], owner }, bytes.subarray(start, end));
    return owner;
  }

  /** Indexes of all upstreams that may have messages for a filter (the inner one, if shared). Never empty. */
  reach(topicFilter: string): number[] {
    const filter = levels(bytesOf(sharedFilter(topicFilter)));
    const found = new Set<number>();
    for (const row of this.rows) {
      if (intersect(levels(row.filter), filter) === null) continue;
      found.add(row.upstream);
      if (covers(levels(row.filter), filter)) return [...found];
    }
    return [...found.add(0)];
  }
}

function bytesOf(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** The rules of one proxy. */
export class TopicRules {
  private readonly rules: readonly TopicRuleOptions[];
  private readonly tables = new Map<string, UpstreamTable>();
  /** Client id templates by upstream, where a rule sets one. */
  readonly clientIds: ReadonlyMap<string, FactTemplate>;

  constructor(rules: readonly TopicRuleOptions[], env: Readonly<Record<string, string | undefined>>) {
    this.rules = rules;
    const ids = new Map<string, FactTemplate>();
    for (const { upstream, clientId } of rules)
      if (clientId !== null) ids.set(upstream, compileTemplate(clientId, env));
    this.clientIds = ids;
  }

  /**
   * A certificate variable that an upstream's client id needs and this client lacks, or null. Clients without it would
   * share an id.
   */
  missing(facts: Facts): string | null {
    for (const template of this.clientIds.values()) {
      const name = template.missing(facts);
      if (name !== null) return name;
    }
    return null;
  }

  /** Whether this client's id at each upstream can be encoded (MQTT 5.0 section 1.5.4). */
  hasValidIds(facts: Facts): boolean {
    return [...this.clientIds.values()]
      .map((template) => template.fill(facts))
      .every((id) => Buffer.byteLength(id) <= 0xffff && !id.includes('\0'));
  }

  /** The table for clients routed to `home`, cached per upstream. */
  table(home: string): UpstreamTable {
    let table = this.tables.get(home);
    if (table === undefined) {
      table = new UpstreamTable(this.rules, home);
      this.tables.set(home, table);
    }
    return table;
  }
}
