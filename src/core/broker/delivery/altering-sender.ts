// A Sender for clients with a mount point or a delivery hook. Strips the mount point from each topic; the embedding
// program's hook may replace the payload or drop the message. Made by outbox.ts for such clients only. Messages outside
// the mount point are not sent.
import type { Clock } from '../../base/clock.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { Alter, Peer } from './delivery.ts';
import type { Tally } from './tally.ts';
import { TracedSender } from './traced-sender.ts';

export class AlteringSender extends TracedSender {
  private readonly mount: string;
  private readonly alter: Alter | null;
  private readonly losses: Tally;

  constructor(peer: Peer, topicAliases: number, clock: Clock, tally: Tally) {
    super(peer, topicAliases, clock, tally);
    this.mount = peer.mount ?? '';
    this.alter = peer.alter ?? null;
    this.losses = tally;
  }

  /** Packets can never be forwarded verbatim. */
  override run(): boolean {
    return false;
  }

  override publish(
    publication: Publication,
    qos: Qos,
    retain: boolean,
    dup: boolean,
    packetId: number,
    identifiers: readonly number[] | null,
  ): boolean {
    const { topic, topicUtf8, packetStart } = publication;
    const { mount } = this;
    if (mount !== '') {
      if (topic.length <= mount.length || !topic.startsWith(mount)) {
        this.losses.drop('forbidden', publication);
        return false;
      }
      publication.topic = topic.slice(mount.length);
      publication.topicUtf8 = null;
      publication.packetStart = -1;
    }
    const sent = this.altered(publication, qos, retain, dup, packetId, identifiers);
    // Restore the publication for the other receivers.
    publication.topic = topic;
    publication.topicUtf8 = topicUtf8;
    publication.packetStart = packetStart;
    return sent;
  }

  /** The size of what a hook will return is not known. */
  protected override fits(publication: Publication, qos: Qos, identifiers: readonly number[] | null): boolean {
    if (this.alter !== null) return true;
    const { topic, topicUtf8 } = publication;
    publication.topic = topic.slice(this.mount.length);
    publication.topicUtf8 = null;
    const fits = super.fits(publication, qos, identifiers);
    publication.topic = topic;
    publication.topicUtf8 = topicUtf8;
    return fits;
  }

  private altered(
    publication: Publication,
    qos: Qos,
    retain: boolean,
    dup: boolean,
    packetId: number,
    identifiers: readonly number[] | null,
  ): boolean {
    const found = this.alter === null ? null : this.alter(publication, qos, retain);
    if (found === null) return super.publish(publication, qos, retain, dup, packetId, identifiers);
    if (found === false) {
      this.losses.drop('hook', publication);
      return false;
    }
    const { buffer, payloadStart, payloadEnd, properties, shared } = publication;
    publication.buffer = found.payload;
    publication.payloadStart = 0;
    publication.payloadEnd = found.payload.length;
    publication.properties = found.properties;
    publication.shared = null;
    publication.packetStart = -1;
    const sent = super.publish(publication, qos, retain, dup, packetId, identifiers);
    publication.buffer = buffer;
    publication.payloadStart = payloadStart;
    publication.payloadEnd = payloadEnd;
    publication.properties = properties;
    publication.shared = shared;
    return sent;
  }
}
