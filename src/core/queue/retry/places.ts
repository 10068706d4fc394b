// Keeps the order of a key through the answer "busy", for a target with `keepsOrderWhenBusy`. Such an answer says
// nothing against the message, so the message keeps its *place*: no later one with its key is sent, even as a probe.
//
// But one message may draw that answer for ever, and would block its key. So after ten minutes, the places of a key
// *lapse*, and its next message is tried. If that one gets the answer too, the receiver is at fault, and the time
// begins again. If a message passes instead, those with a lapsed place are *set aside*, and have none from then on.
// The messages that have waited behind them count their ten minutes from their arrival. Otherwise the waits would add
// up, and a key with such a message every few minutes would never catch up.
import type { Clock } from '../../base/clock.ts';
import { BoundedCache } from '../../base/collections/bounded.ts';
import type { Delivery } from '../delivery.ts';
import { insertSorted, precedes, type QueuePosition, removeFrom } from '../sorted.ts';

const KEPT_MS = 600_000;
const MAX_KEYS = 10_000;

interface KeyPlaces {
  /** In the order of the queue. */
  readonly deliveries: Delivery[];
  lapsesMs: number;
}

export class Places {
  private readonly clock: Clock;
  private readonly byKey = new Map<string, KeyPlaces>();
  /** By key: when one of its messages was last set aside, by the steady clock. */
  private readonly setAsideAt = new BoundedCache<string, number>(MAX_KEYS);

  constructor(clock: Clock) {
    this.clock = clock;
  }

  keys(): Iterable<string> {
    return this.byKey.keys();
  }

  has(key: string): boolean {
    return this.byKey.has(key);
  }

  /** Whether an earlier message with this key keeps its place. */
  blocks(key: string, message: QueuePosition): boolean {
    return this.byKey.get(key)?.deliveries.some((one) => precedes(one, message) && !this.hasLapsed(one)) === true;
  }

  /** Gives a place to a message that has left the line without an attempt. */
  reserve(delivery: Delivery): void {
    if (delivery.place === 'none') this.add(delivery, 'reserved');
  }

  /**
   * The receiver has answered this message with "busy".
   * @param isAlone it has taken another one since the attempt before
   */
  refused(delivery: Delivery, isAlone: boolean): void {
    if (isAlone && this.hasLapsed(delivery)) this.setAside(delivery);
    if (delivery.place !== 'none' && delivery.place !== 'reserved') return;
    const { queuedAt } = delivery.entry;
    const places = this.add(delivery, 'refused');
    const hasWaited = queuedAt <= (this.setAsideAt.get(delivery.key ?? '') ?? -1);
    places.lapsesMs = this.clock.mono() + KEPT_MS - (hasWaited ? this.clock.steady() - queuedAt : 0);
  }

  /** The receiver has taken this message. */
  passed(delivery: Delivery): void {
    if (this.byKey.size === 0) return;
    const overtaken = this.byKey.get(delivery.key ?? '')?.deliveries.filter((one) => precedes(one, delivery));
    for (const one of overtaken ?? []) this.setAside(one);
  }

  /** The message has left the queue, or has failed in another way. */
  remove(delivery: Delivery): void {
    if (delivery.place === 'none' || delivery.place === 'set aside') return;
    const key = delivery.key ?? '';
    const { deliveries = [] } = this.byKey.get(key) ?? {};
    delivery.place = 'none';
    removeFrom(deliveries, delivery);
    if (deliveries.length === 0) this.byKey.delete(key);
  }

  private add(delivery: Delivery, place: 'reserved' | 'refused'): KeyPlaces {
    const key = delivery.key ?? '';
    const places = this.byKey.get(key) ?? { deliveries: [], lapsesMs: 0 };
    this.byKey.set(key, places);
    if (delivery.place === 'none') insertSorted(places.deliveries, delivery);
    delivery.place = place;
    return places;
  }

  private hasLapsed({ place, key }: Delivery): boolean {
    return place === 'refused' && this.clock.mono() >= (this.byKey.get(key ?? '')?.lapsesMs ?? 0);
  }

  private setAside(delivery: Delivery): void {
    this.remove(delivery);
    delivery.place = 'set aside';
    this.setAsideAt.set(delivery.key ?? '', this.clock.steady());
  }
}
