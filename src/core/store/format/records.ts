// The fields of stored sessions, subscriptions and wills. Their types, frames, SQL, restore and export all follow from
// these tables. A new field needs a row here, with a default, and a migration in sqlite/schema.ts. The keys and their
// order are the export format. Messages and queue entries are on the hot path and are encoded by hand (block.ts).
import type { Message } from '../../mqtt/message.ts';
import { RecordLayout, type RecordOf, type SparseRecordOf } from './layout.ts';

export const SESSION = new RecordLayout('session', 'id', {
  clientId: { column: 'client_id', kind: 'text' },
  username: { column: 'username', kind: 'textOrNull' },
  /** Steady milliseconds when it ends, 0 while connected, Infinity = never. */
  expiresAt: { column: 'expires_at', kind: 'deadline' },
  /** Session Expiry Interval in seconds, 0xFFFFFFFF = never. */
  expiryInterval: { column: 'expiry_interval', kind: 'uint32' },
  version: { column: 'protocol', kind: 'version' },
  /** How its client last connected; null if unknown or the session is unclaimed. */
  arrival: { column: 'arrival', kind: 'arrival', default: null },
  /** When the client's credentials expire, in wall-clock milliseconds; 0 = never. */
  validUntil: { column: 'valid_until', kind: 'count', default: 0 },
});
export type StoredSession = RecordOf<typeof SESSION.fields>;
export type SparseSession = SparseRecordOf<typeof SESSION.fields>;

/** `options` is the Subscription Options byte of MQTT 5.0 section 3.8.3.1. */
export const SUBSCRIPTION = new RecordLayout('subscription', 'session', {
  topicFilter: { column: 'topic_filter', kind: 'text' },
  qos: { column: 'options', mask: 0x03, kind: 'upToTwo' },
  noLocal: { column: 'options', mask: 0x04, kind: 'flag' },
  retainAsPublished: { column: 'options', mask: 0x08, kind: 'flag' },
  retainHandling: { column: 'options', mask: 0x30, kind: 'upToTwo' },
  subscriptionIdentifier: { column: 'identifier', kind: 'varint' },
  /** The filter that its client asked for, before rewriting: "" = the same, null or absent = unknown. */
  asked: { column: 'asked', kind: 'textOrNull', default: null },
});
export type StoredSubscription = SparseRecordOf<typeof SUBSCRIPTION.fields>;

const WILL_FIELDS = {
  /**
   * When to publish it, in steady milliseconds. Zero or negative while the client is connected: the negated grace
   * period in which it may reconnect after a gateway restart.
   */
  dueAt: { column: 'due_at', kind: 'integer' },
} as const;
export const MESSAGE_COLUMNS = ['topic', 'payload', 'flags', 'expires_at', 'properties', 'origin'];
export const WILL = new RecordLayout('will', 'session', WILL_FIELDS, MESSAGE_COLUMNS);
export type StoredWill = RecordOf<typeof WILL_FIELDS> & { readonly message: Message };
