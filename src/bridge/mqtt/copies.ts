// A remote may send a message once for each matching subscription (MQTT 5.0 section 3.3.4), as mosquitto does. Local
// clients choose the filters of a transparent bridge, so these overlap. The copies of one message follow each other,
// each with another Subscription Identifier. An equal message that is published again repeats an identifier, and is
// therefore new. Where copies are not recognized, the message arrives twice.
import { createHash } from 'node:crypto';
import type { Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { matches } from '../../mqtt/topic.ts';

/** The upper half of all identifiers; rules count from 1. */
const FIRST_IDENTIFIER = 2 ** 27;

/** It depends only on the filter, because a kept session holds messages with the identifiers of an earlier process. */
export function identifierOf(topicFilter: string): number {
  return FIRST_IDENTIFIER + (createHash('sha256').update(topicFilter).digest().readUInt32BE() % FIRST_IDENTIFIER);
}

interface FirstCopy {
  readonly topic: string;
  readonly payload: Buffer;
  readonly retain: boolean;
  readonly identifiers: Set<number>;
}

export class CopyFilter {
  /** One for each QoS, because a remote keeps the order only within a QoS. */
  private readonly latest = new Map<Qos, FirstCopy>();

  /** Returns true, and counts the copy, if its message has been published already. */
  absorb({ topic, qos, retain, buffer, payloadStart, payloadEnd }: Publication, identifier: number): boolean {
    const first = this.latest.get(qos);
    if (first?.topic !== topic || first.identifiers.has(identifier)) return false;
    // A rule without Retain As Published gets its copy without the flag, which has not updated the retained value.
    if (retain && !first.retain) return false;
    if (first.payload.compare(buffer, payloadStart, payloadEnd) !== 0) return false;
    first.identifiers.add(identifier);
    return true;
  }

  published({ topic, qos, retain, buffer, payloadStart, payloadEnd }: Publication, identifier: number): void {
    // The buffer is valid only during the call.
    const payload = Buffer.from(buffer.subarray(payloadStart, payloadEnd));
    this.latest.set(qos, { topic, payload, retain, identifiers: new Set([identifier]) });
  }

  /** This filter comes or goes, so an equal message may arrive under other identifiers than the latest. */
  forget(topicFilter: string): void {
    for (const [qos, { topic }] of this.latest) if (matches(topicFilter, topic)) this.latest.delete(qos);
  }
}
