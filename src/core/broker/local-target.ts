// A local client's subscription as the router sees it. Made by local.ts, one per subscription. Copies nothing: a
// receiver that keeps a message must copy it.

import type { Publication } from '../mqtt/message.ts';
import type { Qos } from '../mqtt/packet.ts';
import type { LocalOptions, LocalSubscription } from './broker.ts';
import type { Receiver, Target } from './delivery/delivery.ts';

/** Bridges need no read permission: their rules come from the operator. */
export class LocalTarget implements Receiver {
  readonly clientId: string;
  readonly local: string;
  readonly online = true;
  readonly ready = true;
  readonly refusal?: NonNullable<Receiver['refusal']>;
  private readonly subscription: LocalSubscription;

  constructor({ clientId, bridge }: LocalOptions, subscription: LocalSubscription) {
    this.clientId = clientId;
    this.local = bridge ?? clientId;
    this.subscription = subscription;
    const { receiver } = subscription;
    if (receiver.refusal !== undefined) this.refusal = receiver.refusal.bind(receiver);
  }

  get stores(): boolean {
    return this.subscription.receiver.stores === true;
  }

  get accepting(): boolean {
    return this.subscription.receiver.accepting !== false;
  }

  passes(qos: Qos, publication: Publication): boolean {
    return this.subscription.receiver.passes?.(qos, publication) === true;
  }

  get costly(): boolean {
    return this.subscription.receiver.costly === true;
  }

  get control(): boolean {
    return this.subscription.receiver.control === true;
  }

  mayReceive(): boolean {
    return true;
  }

  deliver(publication: Publication, target: Target): void {
    this.subscription.receiver.receive(publication, publication.qos < target.qos ? publication.qos : target.qos);
  }

  deliverRun(publication: Publication, _target: Target, start: number, end: number): void {
    const { receiver } = this.subscription;
    for (let at = start; at < end; ) {
      at = publication.step(at);
      receiver.receive(publication, 0);
    }
  }
}
