// Handles a remote broker's messages from decoded PUBLISH to acknowledgement. Resolves topic aliases, deduplicates QoS
// 2 [MQTT-4.3.3-10], acknowledges once accepted locally. Made by remote.ts for each connection. Knows neither wire
// format nor rules: `user` decides whether to accept a message.
import { ProtocolError } from '../../base/errors.ts';
import type { Hold, Publication } from '../../mqtt/message.ts';
import { PUBACK, PUBREC } from '../../mqtt/packet-type.ts';
import type { Properties } from '../../mqtt/property.ts';
import { IMPLEMENTATION_SPECIFIC_ERROR, PROTOCOL_ERROR, TOPIC_ALIAS_INVALID } from '../../mqtt/reason.ts';
import { isTopicName } from '../../mqtt/topic.ts';
import type { RemoteAcks } from './acks.ts';
import type { RemoteSession, Takers } from './session.ts';

/** The consumer of the messages. */
export interface Receiving {
  /**
   * Handles a message; a reason code of 0x80 or above refuses it permanently. The publication is valid only during the
   * call.
   */
  received(publication: Publication, identifiers: readonly number[] | null, takers: Takers | null): number;
  /** A message was over the size limit. */
  skipped(topic: string, packetBytes: number): void;
  /** The hold on the acknowledgement of the message just received. */
  hold(): Hold | null;
}

export class RemoteInbox {
  /** Ignore further messages; unacknowledged, they stay at the remote. */
  deaf = false;
  private readonly session: RemoteSession;
  private readonly acks: RemoteAcks;
  private readonly user: Receiving;
  private readonly aliasMaximum: number;
  private readonly aliases: string[] = [];

  /** @param aliasMaximum the Topic Alias Maximum advertised to the remote */
  constructor(session: RemoteSession, acks: RemoteAcks, user: Receiving, aliasMaximum: number) {
    this.session = session;
    this.acks = acks;
    this.user = user;
    this.aliasMaximum = aliasMaximum;
  }

  /** Throws ProtocolError on an invalid alias or topic. @param oversize the packet size if over the limit, else 0 */
  message(publication: Publication, oversize: number): void {
    if (this.deaf) return;
    const { qos, packetId } = publication;
    let identifiers: readonly number[] | null = null;
    const { properties } = publication;
    if (properties !== null) {
      identifiers = properties.subscriptionIdentifiers ?? null;
      publication.topic = this.topicOf(publication.topic, properties.topicAlias);
      publication.properties = ownProperties(properties);
      const { responseTopic } = properties;
      if (responseTopic !== undefined && !isTopicName(responseTopic))
        throw new ProtocolError(PROTOCOL_ERROR, 'Response Topic with wildcard'); // [MQTT-3.3.2-14]
    }
    if (!isTopicName(publication.topic)) throw new ProtocolError(PROTOCOL_ERROR, 'PUBLISH without a topic name');
    const { session } = this;
    if (qos === 2 && session.has(packetId)) {
      // Duplicate: acknowledge it, but do not publish it again [MQTT-4.3.3-10].
      this.acks.answer(PUBREC, packetId, 0, session.again(packetId));
      return;
    }
    if (oversize > 0) {
      this.user.skipped(publication.topic, oversize);
      if (qos > 0) this.acks.answer(qos === 1 ? PUBACK : PUBREC, packetId, IMPLEMENTATION_SPECIFIC_ERROR, null);
      return;
    }
    if (qos === 2) {
      this.exactlyOnce(publication, identifiers);
      return;
    }
    const code = this.user.received(publication, identifiers, null);
    if (qos === 1) this.acks.answer(PUBACK, packetId, code, this.user.hold());
  }

  private exactlyOnce(publication: Publication, identifiers: readonly number[] | null): void {
    const { session, user } = this;
    const { packetId, dup } = publication;
    const takers = identifiers !== null && identifiers.length > 1 ? session.takersOf(packetId, dup) : null;
    // One journal unit, however many rules match: the message is never stored without its packet id.
    session.gather(true);
    try {
      const code = user.received(publication, identifiers, takers);
      const hold = user.hold();
      this.acks.answer(PUBREC, packetId, code, code < 0x80 ? session.received(packetId, hold) : hold);
    } finally {
      session.gather(false);
    }
  }

  private topicOf(topic: string, alias: number | undefined): string {
    if (alias === undefined) return topic;
    if (alias > this.aliasMaximum)
      throw new ProtocolError(TOPIC_ALIAS_INVALID, `topic alias ${alias} is above the maximum`);
    if (topic !== '') {
      this.aliases[alias] = topic;
      return topic;
    }
    return this.aliases[alias] ?? '';
  }
}

/** The end-to-end properties, without per-hop ones; null if there are none. */
function ownProperties(properties: Properties): Properties | null {
  const { topicAlias: _alias, subscriptionIdentifiers: _identifiers, ...own } = properties;
  return Object.keys(own).length === 0 ? null : own;
}
