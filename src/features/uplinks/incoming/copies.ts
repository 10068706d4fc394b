// A remote may send a message once for each matching subscription (MQTT 5.0 section 3.3.4), as mosquitto does. Local
// clients choose the filters of a transparent bridge, so these overlap, and rules may too. The copies of one message
// follow each other, each with another Subscription Identifier. An equal message that is published again repeats an
// identifier, and is therefore new. Where copies are not recognized, the message arrives twice.
import { createHash } from 'node:crypto';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { matches } from '../../../core/mqtt/topic.ts';

/** The upper half of all identifiers; rules count from 1. */
const FIRST_IDENTIFIER = 2 ** 27;

/** It depends only on the filter, because a kept session holds messages with the identifiers of an earlier process. */
export function identifierOf(topicFilter: string): number {
  return FIRST_IDENTIFIER + (createHash('sha256').update(topicFilter).digest().readUInt32BE() % FIRST_IDENTIFIER);
}

interface FirstCopy {
  readonly topic: string;
  readonly qos: Qos;
  readonly payload: Buffer;
  readonly retain: boolean;
  readonly identifiers: Set<number>;
}

function isEqual(first: FirstCopy, { topic, buffer, payloadStart, payloadEnd }: Publication): boolean {
  return first.topic === topic && first.payload.compare(buffer, payloadStart, payloadEnd) === 0;
}

export class CopyFilter {
  /** One for each QoS, because a remote keeps the order only within a QoS. */
  private readonly latest = new Map<Qos, FirstCopy>();
  /** The message that was published last. It also stands for its copies of a lower QoS, if they follow at once. */
  private last: FirstCopy | null = null;

  /** Returns true, and counts the copy, if its message has been published already. */
  absorb(publication: Publication, identifier: number): boolean {
    const { last } = this;
    const { qos, retain } = publication;
    const first = last !== null && last.qos > qos && isEqual(last, publication) ? last : this.latest.get(qos);
    if (first === undefined || first.identifiers.has(identifier) || !isEqual(first, publication)) return false;
    // A rule without Retain As Published gets its copy without the flag, which has not updated the retained value.
    if (retain && !first.retain) return false;
    first.identifiers.add(identifier);
    return true;
  }

  published(publication: Publication, identifier: number): void {
    const { topic, qos, retain } = publication;
    const { last } = this;
    // Copies of a lower QoS that came first must still count as seen, or the next equal message would pass for one.
    const seen = last !== null && last.qos < qos && isEqual(last, publication) ? last.identifiers : [];
    // The buffer is valid only during the call.
    const payload = Buffer.from(publication.payload());
    this.last = { topic, qos, payload, retain, identifiers: new Set([...seen, identifier]) };
    this.latest.set(qos, this.last);
  }

  /** This filter comes or goes, so an equal message may arrive under other identifiers than the latest. */
  forget(topicFilter: string): void {
    for (const [qos, { topic }] of this.latest) if (matches(topicFilter, topic)) this.latest.delete(qos);
    this.last = null;
  }
}
