// Compares acknowledged messages with delivered ones. Used by kill-crew.ts and chaos-redis.ts.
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
      if (own.has(m.n)) continue;
      own.add(m.n);
      // A repeated QoS 1 publish may go to the other member of a group: only QoS 2 is ordered there.
      if (m.n < highest && (receivers.length === 1 || exact)) {
        tally.outOfOrder++;
        faults.push(`${who}: ${name} ${m.n} came after ${highest}`);
      }
      highest = Math.max(highest, m.n);
    }
  }
  for (let n = first; n <= p.last; n++) {
    const times = seen.get(n) ?? 0;
    if (times === 0 && !p.refused.has(n)) {
      tally.lost++;
      faults.push(`${who}: ${name} ${n} is lost${p.acknowledged.has(n) ? ' and was acknowledged' : ''}`);
    } else if (times > 1 && exact) {
      tally.duplicatesQos2++;
      faults.push(`${who}: ${name} ${n} at QoS 2 came ${times} times`);
    }
  }
  return faults;
}
