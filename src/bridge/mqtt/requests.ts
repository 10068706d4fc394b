// Pending SUBSCRIBE and UNSUBSCRIBE requests to a remote broker. Allocates packet ids, routes responses and queues
// excess requests. Used by remote.ts. Ids are above PUBLISH_IDS, so they never collide with those of messages
// [MQTT-2.2.1-3].
import { Fifo } from '../../base/queue.ts';
import { PUBLISH_IDS } from './out-message.ts';

const LAST_ID = 65_535;
/** Limit on outstanding requests; 535 packet ids are available. */
const MOST = 256;

/** Sends the packet with this packet id. */
type Send = (packetId: number) => void;
type Done = (reasonCode: number) => void;

export class Requests {
  private readonly underway = new Map<number, Done>();
  private readonly waiting = new Fifo<{ readonly send: Send; readonly done: Done }>();
  private last = PUBLISH_IDS;

  /** @param done called with the response's reason code, or 0 if it has none */
  ask(send: Send, done: Done): void {
    if (this.underway.size >= MOST) {
      this.waiting.push({ send, done });
      return;
    }
    do this.last = this.last >= LAST_ID ? PUBLISH_IDS + 1 : this.last + 1;
    while (this.underway.has(this.last));
    this.underway.set(this.last, done);
    send(this.last);
  }

  answered(packetId: number, reasonCode: number): void {
    const done = this.underway.get(packetId);
    if (done === undefined) return;
    this.underway.delete(packetId);
    done(reasonCode);
    const next = this.waiting.shift();
    if (next !== undefined) this.ask(next.send, next.done);
  }

  clear(): void {
    this.underway.clear();
    this.waiting.clear();
  }
}
