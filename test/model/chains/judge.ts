// The invariants of a chain, judged once everything is delivered:
//   lost       every acknowledged message has arrived, or its drop is counted and allowed (losses.ts)
//   refused    a refused message of QoS 2 arrives nowhere
//   twice      QoS 2 and the messages of batches arrive once
//   older      a receiver's last message on a topic, and the retained value, is the newest
//   overtaken  messages arrive in their order, also after a hub has refused their batches
//   gaps       a hub reports as many messages missing as a queue has dropped
//   rights     nobody publishes beyond the rights of the first publisher
// What the manual does not promise, the player excuses.
import type { Copy, Outgoing } from '../flows/device.ts';
import { type ChainEnd, conflaters, gatewayAfter, isHop } from './chain.ts';
import { isPicture, lossesAt, nameOf } from './losses.ts';
import type { ChainSite } from './site.ts';

export class ChainJudge {
  /** Payloads that `live` may miss, or get again: without a stored session, it has no promise across a kill. */
  readonly liveMayMiss = new Set<string>();
  readonly liveMayRepeat = new Set<string>();
  /** Pictures that may have waited, conflated and so only in memory, at a kill. */
  readonly picturesMayMiss = new Set<string>();
  /** Payloads that were on their way at a kill. They may have been delivered before their repeat is refused. */
  readonly interrupted = new Set<string>();
  /** Dead letters that an operator has retried. Each comes late, and the hub may have kept its first copy. */
  readonly retried = new Set<string>();
  /** False once a probe or a repeated backlog may have changed the order. */
  ordered = true;
  private readonly site: ChainSite;

  constructor(site: ChainSite) {
    this.site = site;
  }

  /** Returns each invariant that does not hold. */
  async breaches(): Promise<string[]> {
    const { site } = this;
    const left = await site.settle();
    if (left !== undefined) return [`stuck: ${left}`];
    const found = site.copiesAt('watcher').map(({ topic }) => `rights: ${topic} was published`);
    for (const end of site.chain.ends)
      found.push(...(end === 'retained' ? await this.retained() : this.arrivals(end, site.copiesAt(end))));
    const boxes = site.nodes.flatMap(({ life }) => life.gateway.broker.boxes?.() ?? []);
    const reported = boxes.reduce((sum, { topic, missing }) => sum + (/\d$/.test(topic) ? missing : 0), 0);
    const dropped = site.chain.overflow ? this.acknowledged.length - site.copiesAt('session').length : 0;
    // A picture that is replaced after it was packed leaves a gap, and so does one that a kill takes.
    const replaced = site.drops.filter(({ reason, receiver }) => reason === 'conflated' && receiver === 'mqtt:next');
    const most = dropped + replaced.length + this.picturesMayMiss.size * site.chain.links.filter(isHop).length;
    return reported >= dropped && reported <= most
      ? found
      : [...found, `gaps: ${reported} are reported, and ${dropped} were dropped`];
  }

  private get acknowledged(): Outgoing[] {
    return this.site.sent.filter(({ answer = 0x80 }) => answer < 0x80);
  }

  private async retained(): Promise<string[]> {
    const { links } = this.site.chain;
    // A bridge clears the RETAIN flag of a message that was overtaken, but a rule or a worker sets it again.
    const isSetAgain = links.some((link, i) => (link === 'rule' || link === 'work') && links.slice(0, i).some(isHop));
    if (isSetAgain && !this.ordered) return [];
    const values = lastByName(await this.site.retained());
    return [...lastByName(this.acknowledged)]
      .filter(([name, newest]) => (values.get(name) ?? -1) < newest && !this.picturesMayMiss.has(String(newest)))
      .filter(([name]) => !this.retried.has(String(values.get(name))))
      .map(([name, newest]) => `older: ${values.get(name)} is retained, not ${newest}`);
  }

  private arrivals(end: ChainEnd, copies: readonly Copy[]): string[] {
    const { chain, sent } = this.site;
    const isConflated = (message: { topic: string }): boolean =>
      isPicture(message) && conflaters(chain, [end]).length > 0;
    const unpromised = [
      ...(end === 'live' ? this.liveMayMiss : []),
      ...(conflaters(chain, [end]).length > 0 ? this.picturesMayMiss : []),
    ];
    const found = lossesAt(this.site, end, copies, new Set(unpromised));
    for (const { topic, payload, answer = 0 } of sent) {
      const count = copies.filter((copy) => copy.payload === payload).length;
      const isFinal = answer >= 0x80 && chain.qos === 2 && !this.interrupted.has(payload);
      if (count > 0 && isFinal) found.push(`refused: ${end} has ${payload}`);
      // A conflated message travels with QoS 1 at most.
      if (count > (this.retried.has(payload) ? 2 : 1) && !isConflated({ topic }) && this.arrivesOnce(end, payload))
        found.push(`twice: ${end} has ${payload} again`);
    }
    // A message that its publisher repeats may go to another member of a group, so a group has no order.
    if (end === 'shared' || !this.ordered) return found;
    const newest = new Map<string, number>();
    const seen = new Set<string>();
    // The repeat of a picture that was replaced comes late, and a kill may take the one that follows it.
    const lasting = copies.filter((copy) => !isConflated(copy) || !this.picturesMayMiss.has(copy.payload));
    for (const copy of lasting) {
      const before = newest.get(nameOf(copy)) ?? -1;
      // `live` may have missed the first copy.
      if (!seen.has(copy.payload) && Number(copy.payload) < before && end !== 'live')
        found.push(`overtaken: ${end} has ${copy.payload} after ${before}`);
      seen.add(copy.payload);
      newest.set(nameOf(copy), Math.max(before, Number(copy.payload)));
    }
    for (const [name, last] of end === 'live' ? [] : lastByName(lasting))
      if (last !== newest.get(name)) found.push(`older: ${end} ends on ${last}`);
    return found;
  }

  private arrivesOnce(end: ChainEnd, payload: string): boolean {
    const { chain, sent } = this.site;
    if (end !== 'live') return chain.qos === 2 && end !== 'webhook' && end !== 'spool';
    // After a kill, a job or a delayed message whose end was not stored is published again.
    const isDirect = chain.links.every(
      (link, i) => link === 'rule' || isHop(link) || (chain.qos === 2 && gatewayAfter(chain, i) < gatewayAfter(chain)),
    );
    const isNumbered = chain.qos === 2 || chain.links.filter(isHop).join() === 'batch';
    // The box takes a repeat of QoS 1 for a new message.
    if (chain.qos === 1 && sent[Number(payload)].repeated) return false;
    return isDirect && isNumbered && !this.liveMayRepeat.has(payload);
  }
}

function lastByName(copies: readonly Copy[]): Map<string, number> {
  return new Map(copies.map((copy) => [nameOf(copy), Number(copy.payload)]));
}
