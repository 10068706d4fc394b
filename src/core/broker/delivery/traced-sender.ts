// A Sender that reports each message the first time it is written. Made by outbox.ts only when deliveries are observed.
// Runs of packets are forwarded verbatim and are not traced.
import type { Clock } from '../../base/clock.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Peer, Sent } from './delivery.ts';
import { Sender } from './sender.ts';
import type { Tally } from './tally.ts';

export class TracedSender extends Sender {
  private readonly onSent: Sent | null;

  constructor(peer: Peer, topicAliases: number, clock: Clock, tally: Tally) {
    super(peer, topicAliases, clock, tally);
    this.onSent = peer.sent ?? null;
  }

  override publish(
    publication: Publication,
    qos: Qos,
    retain: boolean,
    dup: boolean,
    packetId: number,
    identifiers: readonly number[] | null,
  ): boolean {
    const sent = super.publish(publication, qos, retain, dup, packetId, identifiers);
    if (sent && !dup) this.onSent?.(publication, qos, retain);
    return sent;
  }
}
