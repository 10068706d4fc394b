// A router on its own, with receivers that note what they hear.

import type { Slab } from '../../../../src/core/base/bytes/slab.ts';
import { Ledger } from '../../../../src/core/base/flow/ledger.ts';
import type { Receiver } from '../../../../src/core/broker/delivery/delivery.ts';
import type { Subscription } from '../../../../src/core/broker/router/router.ts';
import { Routes } from '../../../../src/core/broker/router/routes.ts';
import { Publication } from '../../../../src/core/mqtt/message.ts';
import { memoryJournal } from '../../../../src/core/store/memory.ts';
import { FakeClock } from '../../../harness/clock.ts';

export class Ear implements Receiver {
  readonly clientId: string;
  readonly online = true;
  readonly stores = false;
  ready = true;
  readonly heard: string[] = [];
  readonly hears: (topic: string) => boolean;

  constructor(clientId: string, hears: (topic: string) => boolean = () => true) {
    this.clientId = clientId;
    this.hears = hears;
  }

  mayReceive(topic: string): boolean {
    return this.hears(topic);
  }

  deliver(publication: Publication): void {
    this.heard.push(publication.topic);
  }

  deliverRun(): void {}
}

/** A message of the client "p", whose payload does not begin at the start of its buffer. */
export function publicationOf(topic: string, payload = 'x', more: Partial<Publication> = {}, slab?: Slab): Publication {
  const publication = new Publication({ kind: 'client', clientId: 'p', username: null, bridge: null }, slab);
  const buffer = Buffer.from(`##${payload}`);
  return Object.assign(publication, { topic, buffer, payloadStart: 2, payloadEnd: buffer.length }, more);
}

export function place(journal = memoryJournal()) {
  const [clock, ledger] = [new FakeClock(), new Ledger()];
  const routes = new Routes(journal, clock, ledger);
  const subscribe = (receiver: Receiver, topicFilter: string, more: Partial<Subscription> = {}): boolean =>
    routes.subscribe({
      receiver,
      topicFilter,
      filter: topicFilter.replace('$share/g/', ''),
      shareName: topicFilter.startsWith('$share/') ? 'g' : null,
      qos: 0,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
      subscriptionIdentifier: 0,
      ...more,
    });
  const deliver = (publication: Publication): number => routes.publish(publication, routes.route(publication.topic));
  const publish = (topic: string, retain = false): number => deliver(publicationOf(topic, 'x', { retain }));
  return { routes, clock, ledger, subscribe, deliver, publish };
}
