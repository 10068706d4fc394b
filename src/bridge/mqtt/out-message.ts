// The outbox's view of an outgoing message and of the connection to the remote broker. Used by outbox.ts and remote.ts.
// A message is its spooled form (spool.ts) plus its delivery state.
import type { Qos } from '../../mqtt/packet.ts';
import type { SpoolEntry } from '../../store/store.ts';
import { decodeSpooled, type SpooledMessage } from './spool.ts';

/** Packet ids 1 to 65,000 belong to PUBLISH; those above to SUBSCRIBE and UNSUBSCRIBE (remote.ts). */
export const PUBLISH_IDS = 65_000;

/** The fields of a PUBLISH. */
export type PublishContent = Omit<SpooledMessage, 'rule'>;

export interface OutMessage extends PublishContent {
  readonly sequence: number;
  /** Estimated memory use. */
  readonly bytes: number;
  /** Position in `forwards`. */
  readonly rule: number;
  readonly spooled: boolean;
  /** Cleared if a newer retained message has overtaken it. */
  retain: boolean;
  /** It may have been sent in a previous run. */
  again: boolean;
  /** QoS it was sent with, which the remote may have lowered. */
  sentQos: Qos;
  /** Commits that its next packet waits for. */
  commits: number;
  state: 'waiting' | 'sent' | 'refused' | 'received' | 'doubted' | 'done';
}

/** An open connection to the remote broker as the outbox sees it. */
export interface OutLink {
  /** The remote's Receive Maximum; null = unknown. */
  readonly receiveMaximum: number | null;
  /** False while the send buffer is full. */
  readonly room: boolean;
  /** Sends the message; returns the QoS used, or -1 if it exceeds the remote's packet size limit. */
  publish(message: PublishContent, packetId: number, dup: boolean): Qos | -1;
  release(packetId: number): void;
}

/** True unless the message is complete or provisionally acknowledged. */
export function isOpen({ state }: OutMessage): boolean {
  return state !== 'done' && state !== 'doubted';
}

export function packetIdOf(message: OutMessage): number {
  return 1 + (message.sequence % PUBLISH_IDS);
}

export function outMessage(message: SpooledMessage, sequence: number, bytes: number, spooled: boolean): OutMessage {
  const { topic, payload, qos, retain, properties, expiresAt, rule } = message;
  // No spread: spread objects do not share a shape, which costs 400 bytes per queued message.
  return {
    topic,
    payload,
    qos,
    retain,
    properties,
    expiresAt,
    rule,
    sequence,
    bytes,
    spooled,
    again: false,
    sentQos: 0,
    commits: 0,
    state: 'waiting',
  };
}

/** Those up to the last one the remote received were in flight; the rest may have been. null = damaged. */
export function* restoredMessages(
  entries: readonly SpoolEntry[],
  marks: ReadonlySet<number>,
): Generator<OutMessage | null> {
  let flown = 0;
  for (const [i, { sequence }] of entries.entries()) if (marks.has(sequence)) flown = i + 1;
  for (const [i, entry] of entries.entries())
    yield restored(entry, i >= flown ? 'waiting' : marks.has(entry.sequence) ? 'received' : 'sent');
}

/** Restores the messages of a previous run. */
function restored({ sequence, bytes }: SpoolEntry, state: OutMessage['state']): OutMessage | null {
  const spooled = decodeSpooled(bytes);
  if (spooled === null) return null;
  const size = spooled.payload.length + spooled.topic.length * 2 + 200;
  const message = outMessage(spooled, sequence, size, true);
  message.again = true;
  message.sentQos = message.qos;
  message.state = state;
  return message;
}
