// The result of publishing a message, the same for every source: accepted, rejected for good, or try later. Made by
// broker/admission/; each source translates it into its own protocol. Unless it is accepted, nothing was delivered.
import { DROP_DETAILS, DROP_REASONS, type DropCause } from '../base/drops.ts';
import type { Hold } from './message.ts';
import { PAYLOAD_FORMAT_INVALID, QUOTA_EXCEEDED } from './reason.ts';

export interface Admitted {
  readonly kind: 'accepted';
  /** False if no subscription matched. */
  readonly heard: boolean;
  /**
   * What an acknowledgement must wait for: a commit, or room in a queue. If it ends with a failure, the message is not
   * safe with every receiver, but the others have it.
   */
  readonly hold: Hold | null;
}

/** Sending it again would not help: acknowledge it, or report the failure, and go on with the next message. */
export interface Rejected {
  readonly kind: 'rejected';
  readonly reason: DropCause;
  /** The MQTT 5.0 reason code; 0 if the configuration says that the publisher is not to know. */
  readonly reasonCode: number;
}

/** The same message may be accepted later. */
export interface Deferred {
  readonly kind: 'later';
  /** For `store-full`: the disk is the cause. */
  readonly disk?: true;
  readonly reason: DropCause;
  readonly reasonCode: number;
  /** Resolves when the pending permission check has ended; null if the wait is unknown, as with a full store. */
  readonly ready: Promise<void> | null;
}

export type PublishOutcome = Admitted | Rejected | Deferred;

export const HEARD: Admitted = { kind: 'accepted', heard: true, hold: null };
export const UNHEARD: Admitted = { kind: 'accepted', heard: false, hold: null };

export function accepted(heard: boolean, hold: Hold | null): Admitted {
  if (hold !== null) return { kind: 'accepted', heard, hold };
  return heard ? HEARD : UNHEARD;
}

export function deferred(reason: DropCause, ready: Promise<void> | null = null): Deferred {
  return { kind: 'later', reason, reasonCode: QUOTA_EXCEEDED, ready };
}

/** The reason as the counters of bridges and rules label it. */
export function failureLabel({ reason }: Rejected | Deferred): 'denied' | 'invalid-topic' | 'refused' {
  return reason === 'denied' || reason === 'invalid-topic' ? reason : 'refused';
}

export const BAD_BATCH: Rejected = { kind: 'rejected', reason: 'bad-batch', reasonCode: PAYLOAD_FORMAT_INVALID };
export const DISK_FULL: Deferred = { ...deferred('store-full'), disk: true };

/** The reason as a clause for an error message, with the key that changes it. */
export function failureText(failure: Rejected | Deferred): string {
  const { text, key } = 'disk' in failure ? DROP_DETAILS.disk : DROP_REASONS[failure.reason];
  return `${text[0].toLowerCase()}${text.slice(1)}${key === '' || key.startsWith('.') ? '' : ` (${key})`}`;
}
