// Compares acknowledged messages with delivered ones. Used by kill-crew.ts and chaos-redis.ts.
import { lossesOf } from './delivery-ledger.ts';
import type { KillClient } from './kill-client.ts';

export interface Tally {
  rounds: number;
  sent: number;
  acknowledged: number;
  delivered: number;
  lost: number;
  duplicatesQos2: number;
  outOfOrder: number;
  wrongRetained: number;
}

export function newTally(): Tally {
  return {
    rounds: 0,
    sent: 0,
    acknowledged: 0,
    delivered: 0,
    lost: 0,
    duplicatesQos2: 0,
    outOfOrder: 0,
    wrongRetained: 0,
  };
}

/** Counts missing, duplicate and out-of-order messages of `p` across `receivers`, starting at `first`. */
export function checkDelivery(
  receivers: readonly KillClient[],
  p: KillClient,
  first: number,
  who: string,
  tally: Tally,
): string[] {
  const faults: string[] = [];
  const name = p.options.clientId;
  const exact = p.options.publishes?.qos === 2 && receivers.every((r) => r.options.subscriptions?.[0].qos === 2);
  const seen = new Map<number, number>();
  for (const r of receivers) {
    let highest = 0;
    const own = new Set<number>();
    for (const m of r.received) {
      if (m.from !== name) continue;
      seen.set(m.n, (seen.get(m.n) ?? 0) + 1);
      // One before `first` has arrived by an earlier check, so this is a repeat too.
      if (own.has(m.n) || m.n < first) continue;
      own.add(m.n);
      // A repeated QoS 1 publish may go to the other member of a group: only QoS 2 is ordered [exception 7].
      if (m.n < highest && (receivers.length === 1 || exact)) {
        tally.outOfOrder++;
        faults.push(`${who}: ${name} ${m.n} came after ${highest}`);
      }
      highest = Math.max(highest, m.n);
    }
  }
  for (const [n, now] of seen) {
    const times = n < first ? now + 1 : now;
    if (times === 1 || !exact) continue;
    tally.duplicatesQos2++;
    faults.push(`${who}: ${name} ${n} at QoS 2 came ${times} times`);
  }
  const losses = lossesFrom(p, first, who, seen.keys());
  tally.lost += losses.length;
  return [...faults, ...losses];
}

/** Describes what `who` lacks of the messages of `p` from `first` on. A publisher repeats those without an answer. */
export function lossesFrom(p: KillClient, first: number, who: string, arrived: Iterable<number>): string[] {
  const idOf = (n: number): string => `${p.options.clientId} ${n}${p.acknowledged.has(n) ? ' (acknowledged)' : ''}`;
  const sent = Array.from({ length: p.last - first + 1 }, (_, i) => first + i);
  return lossesOf(who, sent.filter((n) => !p.refused.has(n)).map(idOf), [...arrived].map(idOf));
}
