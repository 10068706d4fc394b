// The delivery ledger of a chain: which counted drops the manual allows on the way to one of its ends. Nothing waits
// any more when a chain is judged.
import { DeliveryLedger } from '../../harness/delivery-ledger.ts';
import type { Copy } from '../model/flows/device.ts';
import { type ChainEnd, type CrashChain, conflaters, PICTURE } from './chain.ts';
import type { ChainDrop } from './node.ts';
import type { ChainSite } from './site.ts';

/** A full queue drops messages [exception 4]. */
function mayOverflow({ overflow }: CrashChain, { reason, receiver }: ChainDrop): boolean {
  if (overflow === undefined || receiver !== 'mqtt:next') return false;
  // With either policy, a queue whose messages are all in flight drops the new one.
  return reason === 'queue-full' || (reason === 'evicted' && overflow === 'drop_oldest');
}

/** @param unpromised payloads that were only in memory at a kill */
export function lossesAt(
  site: ChainSite,
  end: ChainEnd,
  copies: readonly Copy[],
  unpromised: ReadonlySet<string>,
): string[] {
  const ledger = new DeliveryLedger();
  for (const { payload, answer = 0x80 } of site.sent)
    if (answer < 0x80 && !unpromised.has(payload)) ledger.owe({ receiver: end, id: payload });
  for (const { payload } of copies) ledger.found(ledger.debts(payload));
  for (const drop of site.drops) {
    if (drop.receiver === 'nng:aside') continue;
    const sent = site.sent.slice(0, drop.sentCount);
    const concerned = sent.filter((one) => drop.topic === '' || nameOf(drop) === nameOf(one));
    const debts = concerned.flatMap(({ payload }) => ledger.debts(payload));
    // Only a newer picture replaces one [exception 3].
    const conflates = drop.reason === 'conflated' && conflaters(site.chain, [end]).includes(drop.receiver);
    const isReplaced = (id: string): boolean => conflates && isPicture(drop) && id !== concerned.at(-1)?.payload;
    ledger.dropped(drop.reason, drop.count, debts, ({ id }) => mayOverflow(site.chain, drop) || isReplaced(id));
  }
  return ledger.losses().map((loss) => `lost: ${loss}`);
}

/** The last level of its topic, which no link changes. */
export function nameOf({ topic }: { readonly topic: string }): string {
  return topic.slice(topic.lastIndexOf('/') + 1);
}

export function isPicture(message: { readonly topic: string }): boolean {
  return nameOf(message) === PICTURE;
}
