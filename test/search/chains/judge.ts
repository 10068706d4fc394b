// The invariants of a chain, judged after each round:
//   stuck      once the faults have ended, everything arrives within a minute (site.ts)
//   lost       every acknowledged message has arrived, or its drop is counted and allowed (losses.ts)
//   refused    a refused message of QoS 2 arrives nowhere
//   twice      QoS 2 and the messages of batches arrive once
//   older      a receiver's last message on a topic, and the retained value, is the newest
//   overtaken  messages arrive in their order, also after a hub has refused their batches
//   gaps       a hub reports as many messages missing as a queue has dropped
//   held up    no absent receiver stops the source's other topics (site.ts)
//   rights     nobody publishes beyond the rights of the first publisher
// The player excuses single messages, each time by an exception of docs/reference/exceptions.md.
import type { Copy, Outgoing } from '../model/flows/device.ts';
import { type ChainEnd, conflaters, gatewayAfter, isHop } from './chain.ts';
import { isPicture, lossesAt, nameOf } from './losses.ts';
import type { ChainSite } from './site.ts';

export class ChainJudge {
  /** Payloads that `live` may miss across a kill [exception 1], or get again [exception 14]. */
  readonly liveMayMiss = new Set<string>();
  readonly liveMayRepeat = new Set<string>();
  /** Pictures that may have waited, conflated and so only in memory, at a kill [exception 3]. */
  readonly picturesMayMiss = new Set<string>();
  /** Payloads that were on their way at a kill. They may arrive although their repeat is refused [exception 12]. */
  readonly interrupted = new Set<string>();
  /** Dead letters that an operator has retried. The hub may have kept their first copies [exception 10]. */
  readonly retried = new Set<string>();
  /** Payloads that a hub had passed on without storing or acknowledging them when it restarted [exception 12]. */
  readonly passedUnstored = new Set<string>();
  /** Payloads that a hub may have refused or left unanswered [exception 9], or a worker's results [exception 11]. */
  readonly mayBeLate = new Set<string>();
  /** Payloads whose delivery a failing disk may not have recorded before a kill [exception 13]. */
  readonly mayRepeatLate = new Set<string>();
  heldUp = false;
  private readonly site: ChainSite;

  constructor(site: ChainSite) {
    this.site = site;
  }

  /** Returns each invariant that does not hold. */
  async breaches(): Promise<string[]> {
    const { site } = this;
    if (this.heldUp) return ['held up: the bystander waits'];
    const left = await site.settle();
    if (left !== undefined) return [`stuck: ${left}`];
    const found = site.copiesAt('watcher').map(({ topic }) => `rights: ${topic} was published`);
    for (const end of site.chain.ends)
      found.push(...(end === 'retained' ? await this.retained() : this.arrivals(end, site.copiesAt(end))));
    const boxes = site.nodes.flatMap(({ life }) => life.gateway.broker.boxes?.() ?? []);
    const reported = boxes.reduce((sum, { topic, missing }) => sum + (/\d$/.test(topic) ? missing : 0), 0);
    const dropped = site.chain.overflow ? this.acknowledged.length - site.copiesAt('session').length : 0;
    // A picture that is replaced after it was packed leaves a gap, and so does one that a kill takes [exception 3].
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
    // A bridge clears the RETAIN flag of a late message, but a rule or a worker sets it again [exception 9].
    const isSetAgain = links.some((link, i) => (link === 'rule' || link === 'work') && links.slice(0, i).some(isHop));
    const isExcused = (payload: string): boolean =>
      this.mayRepeatLate.has(payload) || (isSetAgain && this.mayBeLate.has(payload));
    const values = lastByName(await this.site.retained());
    return [...lastByName(this.acknowledged)]
      .filter(([name, newest]) => (values.get(name) ?? -1) < newest && !this.picturesMayMiss.has(String(newest)))
      .filter(([name]) => !isExcused(String(values.get(name))))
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
      const most = 1 + Number(this.retried.has(payload)) + Number(this.passedUnstored.has(payload));
      // A conflated message travels with QoS 1 at most [exception 3].
      if (count > most && !isConflated({ topic }) && this.arrivesOnce(end, payload))
        found.push(`twice: ${end} has ${payload} again`);
    }
    // A message that its publisher repeats may go to another member of a group [exception 7].
    if (end === 'shared') return found;
    const newest = new Map<string, number>();
    const seen = new Set<string>();
    // The repeat of a picture that was replaced comes late, and a kill may take the one that follows it [exception 3].
    const lasting = copies.filter((copy) => !isConflated(copy) || !this.picturesMayMiss.has(copy.payload));
    for (const copy of lasting) {
      const before = newest.get(nameOf(copy)) ?? -1;
      // `live` may have missed the first copy [exception 1].
      const isExcused = this.mayBeLate.has(copy.payload) || (end === 'live' && this.liveMayMiss.has(copy.payload));
      // The first copy of a picture that its publisher repeats may have been replaced [exceptions 3 and 12].
      const isRepeat =
        seen.has(copy.payload) || (isConflated(copy) && chain.qos === 1 && sent[Number(copy.payload)].repeated);
      if (!isRepeat && Number(copy.payload) < before && !isExcused)
        found.push(`overtaken: ${end} has ${copy.payload} after ${before}`);
      seen.add(copy.payload);
      newest.set(nameOf(copy), Math.max(before, Number(copy.payload)));
    }
    const excuses = [this.mayBeLate, this.mayRepeatLate, ...(end === 'live' ? [this.liveMayMiss] : [])];
    for (const [name, last] of lastByName(lasting))
      if (last !== newest.get(name) && !excuses.some((payloads) => payloads.has(String(last))))
        found.push(`older: ${end} ends on ${last}`);
    return found;
  }

  private arrivesOnce(end: ChainEnd, payload: string): boolean {
    const { chain, sent } = this.site;
    if (end !== 'live') return chain.qos === 2 && end !== 'webhook' && end !== 'spool';
    // After a kill, a job or a delayed message whose end was not stored is published again [exception 14].
    const isDirect = chain.links.every(
      (link, i) => link === 'rule' || isHop(link) || (chain.qos === 2 && gatewayAfter(chain, i) < gatewayAfter(chain)),
    );
    const isNumbered = chain.qos === 2 || chain.links.filter(isHop).join() === 'batch';
    // The box takes a repeat of QoS 1 for a new message [exception 14].
    if (chain.qos === 1 && sent[Number(payload)].repeated) return false;
    return isDirect && isNumbered && !this.liveMayRepeat.has(payload);
  }
}

function lastByName(copies: readonly Copy[]): Map<string, number> {
  return new Map(copies.map((copy) => [nameOf(copy), Number(copy.payload)]));
}
