// An outgoing message that is queued, or in flight in a resumable session. Made and owned by outbox.ts; restored from
// store/. The same object is passed to the journal, which saves an allocation per message.
import type { Message } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { QueuedState, StoredMessage } from '../../store/store.ts';
import type { Target } from './delivery.ts';

export interface Entry extends StoredMessage {
  /** 'queued' until PUBLISH has been sent once: the next time it carries DUP [MQTT-3.3.1-1]. */
  state: QueuedState;
  /** 0 until first sent. */
  packetId: number;
  /** Recorded in the journal. */
  readonly stored: boolean;
}

const NO_IDENTIFIERS: readonly number[] = Object.freeze([]);

/** Creates the entry for a new message. QoS 0 is never stored. */
export function newEntry(
  sequence: number,
  message: Message,
  qos: Qos,
  retain: boolean,
  target: Target,
  stored: boolean,
): Entry {
  return {
    sequence,
    message,
    qos,
    retain,
    subscriptionIdentifiers: target.subscriptionIdentifiers ?? NO_IDENTIFIERS,
    share: target.share,
    state: 'queued',
    packetId: 0,
    stored: stored && qos > 0,
  };
}

/** The entry of a message found in the store. */
export function entryOf(stored: StoredMessage): Entry {
  return {
    sequence: stored.sequence,
    message: stored.message,
    qos: stored.qos,
    retain: stored.retain,
    subscriptionIdentifiers: stored.subscriptionIdentifiers,
    share: stored.share,
    state: stored.state,
    packetId: stored.packetId,
    stored: true,
  };
}

/** The Subscription Identifiers for encoding a PUBLISH; null if there are none. */
export function identifiersOf({ subscriptionIdentifiers }: Entry): readonly number[] | null {
  return subscriptionIdentifiers.length > 0 ? subscriptionIdentifiers : null;
}
