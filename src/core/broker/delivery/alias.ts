// Outgoing topic aliases for one client (MQTT 5.0 section 3.3.2.3.4). The first topics get one each for the life of the
// connection. Used by sender.ts for clients that accept aliases. An alias must be sent with its topic before it is used
// alone [MQTT-3.3.2-8].

const LONG_CHARACTERS = 256;

export class AliasTable {
  private readonly maximum: number;
  private readonly aliases = new Map<string, number>();

  constructor(maximum: number) {
    this.maximum = maximum;
  }

  /** The alias the client knows for this topic, 0 when none. */
  find(topic: string): number {
    return this.aliases.get(topic) ?? 0;
  }

  /** The next unused alias; 0 if none is left or the topic is too long to keep in memory. */
  nextFree(topic: string): number {
    return this.aliases.size < this.maximum && topic.length <= LONG_CHARACTERS ? this.aliases.size + 1 : 0;
  }

  /** Call after writing the PUBLISH that announces the alias. */
  assign(topic: string, alias: number): void {
    this.aliases.set(topic, alias);
  }
}
