// Tracks the rules a message has passed, to prevent feedback and endless chains. Used by engine.ts. A rule publishes as
// a separate client for each chain that leads to it, so a message's origin identifies its chain.
import type { Broker, LocalClient } from '../../broker/broker.ts';
import type { Origin } from '../../mqtt/message.ts';

/** Rules that one message may go through. */
export const LONGEST_CHAIN = 8;
/** Limit on distinct chains; far more than any sensible rule set has. */
const MOST_CHAINS = 4096;

export interface Chain {
  readonly names: readonly string[];
  readonly client: LocalClient;
}

export class Chains {
  private readonly broker: Pick<Broker, 'attach'>;
  /** Keyed by client id. */
  private readonly byClient = new Map<string, Chain>();
  private readonly byNames = new Map<string, Chain>();
  private lastNumber = 0;

  constructor(broker: Pick<Broker, 'attach'>) {
    this.broker = broker;
  }

  /** The chain a message came through; null if no rule produced it. */
  of(origin: Origin): Chain | null {
    return origin.kind === 'api' ? (this.byClient.get(origin.clientId) ?? null) : null;
  }

  /** Appends a rule to a chain; null if a limit is reached or the rule is already in it. */
  extend(chain: Chain | null, name: string): Chain | null {
    const names = chain === null ? [name] : [...chain.names, name];
    if (names.length > LONGEST_CHAIN || chain?.names.includes(name) === true) return null;
    const key = JSON.stringify(names);
    const known = this.byNames.get(key);
    if (known !== undefined) return known;
    if (this.byNames.size >= MOST_CHAINS) return null;
    const clientId = names.length === 1 ? `rule:${name}` : `rule:${name}~${++this.lastNumber}`;
    const client = this.broker.attach({ clientId, username: null, kind: 'api', bridge: null, trusted: true });
    const made = { names, client };
    this.byNames.set(key, made);
    this.byClient.set(clientId, made);
    return made;
  }

  /** Removes every chain that contains a rule. */
  forget(name: string): void {
    for (const [key, chain] of this.byNames) {
      if (!chain.names.includes(name)) continue;
      this.byNames.delete(key);
      for (const [clientId, one] of this.byClient) if (one === chain) this.byClient.delete(clientId);
      chain.client.close();
    }
  }
}
