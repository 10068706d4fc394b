// Tracks the rules a message has passed, to prevent feedback and endless chains. A rule publishes as a separate client
// for each chain that leads to it, whose client id lists the rules. So the chain is stored with a delayed message, and
// outlives a restart.
import type { Broker, LocalClient } from '../../core/broker/broker.ts';
import type { Origin } from '../../core/mqtt/message.ts';
import type { ItemTally } from './items.ts';

/** Rules that one message may go through. */
export const LONGEST_CHAIN = 8;
/** Limit on distinct chains; far more than any sensible rule set has. */
const MOST_CHAINS = 4096;

export interface Chain {
  readonly names: readonly string[];
  readonly client: LocalClient;
}

const PREFIX = 'rule:';

/** rule:<name> for a single rule; those before it follow, each after a tilde. */
function clientIdOf(names: readonly string[]): string {
  const escaped = names.map((name) => name.replaceAll('%', '%25').replaceAll('~', '%7E'));
  return PREFIX + escaped.reverse().join('~');
}

function namesIn(clientId: string): string[] {
  const escaped = clientId.slice(PREFIX.length).split('~').reverse();
  return escaped.map((name) => name.replaceAll('%7E', '~').replaceAll('%25', '%'));
}

export class Chains {
  /** Set while a message is published that stems from an item of `each`. */
  tally: ItemTally | null = null;
  /** The running rules with `every`, whose results repeat a value until it changes. */
  readonly samplers = new Set<string>();
  private readonly broker: Pick<Broker, 'attach'>;
  /** By client id. */
  private readonly chains = new Map<string, Chain>();

  constructor(broker: Pick<Broker, 'attach'>) {
    this.broker = broker;
  }

  /** The rules a message came through; null if no rule produced it. */
  passedBy({ kind, clientId }: Origin): readonly string[] | null {
    if (kind !== 'api' || !clientId.startsWith(PREFIX)) return null;
    return this.chains.get(clientId)?.names ?? namesIn(clientId);
  }

  /** Appends a rule to a chain; null if a limit is reached or the rule is already in it. */
  extend(before: readonly string[], name: string): Chain | null {
    if (before.length >= LONGEST_CHAIN || before.includes(name)) return null;
    const names = [...before, name];
    const clientId = clientIdOf(names);
    const known = this.chains.get(clientId);
    if (known !== undefined) return known;
    if (this.chains.size >= MOST_CHAINS) return null;
    const client = this.broker.attach({ clientId, username: null, kind: 'api', bridge: null, trusted: true });
    const made = { names, client };
    this.chains.set(clientId, made);
    return made;
  }

  /** Runs `work` with this tally. */
  within<T>(tally: ItemTally | null, work: () => T): T {
    const outer = this.tally;
    this.tally = tally;
    try {
      return work();
    } finally {
      this.tally = outer;
    }
  }

  /** Removes every chain that contains a rule. */
  forget(name: string): void {
    for (const [clientId, { names, client }] of this.chains) {
      if (!names.includes(name)) continue;
      this.chains.delete(clientId);
      client.close();
    }
  }
}
