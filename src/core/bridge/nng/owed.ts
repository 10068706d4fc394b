// The retained values that a rule has missed, because an MQTT bridge had brought them before the rule existed. The next
// fetch of such a value changes nothing here, but is news to that rule.
//
// The bridge's state table has a row for each rule that is known, and one for each topic that is owed to it.
import type { StateTables } from '../../store/store.ts';
import type { BridgeParts } from './link.ts';

/** Between a rule and a topic in a key. The name of a rule is JSON, and so has none. */
const SEPARATOR = '\n';

interface Rule {
  readonly localTopic: string;
  readonly identity: string;
}

export class OwedValues {
  private readonly tables: StateTables;
  private readonly table: string;
  private readonly retained: BridgeParts['allRetained'];
  /** The names of the rules to which something is owed. */
  private readonly creditors = new Map<Rule, string>();

  constructor(queueName: string, { queues, allRetained }: Pick<BridgeParts, 'queues' | 'allRetained'>) {
    this.tables = queues.tables;
    this.table = queues.tableOf(queueName);
    this.retained = allRetained;
  }

  /** Call with the rules in force. */
  update(rules: readonly Rule[]): void {
    const { tables, table } = this;
    const names = new Map(rules.map((rule) => [rule, JSON.stringify([rule.localTopic, rule.identity])]));
    for (const [{ localTopic }, name] of names) {
      if (tables.all.get(table)?.has(name) === true) continue;
      for (const { topic, origin } of this.retained?.(localTopic) ?? [])
        if (origin.bridge?.startsWith('mqtt:') === true) tables.put(table, name + SEPARATOR + topic, '');
      tables.put(table, name, '');
    }
    const byName = new Map([...names].map(([rule, name]) => [name, rule]));
    this.creditors.clear();
    for (const key of [...(tables.all.get(table)?.keys() ?? [])]) {
      const [name] = key.split(SEPARATOR, 1);
      const rule = byName.get(name);
      if (rule === undefined) tables.delete(table, key);
      else if (key !== name) this.creditors.set(rule, name);
    }
  }

  /** The rule has a message of this topic. Returns whether the topic was owed to it. */
  settle(rule: Rule, topic: string): boolean {
    const name = this.creditors.size === 0 ? undefined : this.creditors.get(rule);
    if (name === undefined) return false;
    const key = name + SEPARATOR + topic;
    if (this.tables.all.get(this.table)?.has(key) !== true) return false;
    this.tables.delete(this.table, key);
    return true;
  }
}
