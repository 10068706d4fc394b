// Client Identifiers that no client can have. Used by broker/native/engine.ts, broker/session/publish/delayed.ts and
// uplinks/bridges.ts to tell stored sessions apart.

/**
 * Prefix for bridges' sessions with remote brokers. Real client ids cannot contain control characters
 * (codec/connect.ts).
 */
export const BRIDGE_SESSION = '\u0001';
/** Prefix for pseudo-sessions that each hold one delayed message (broker/session/publish/delayed.ts). */
export const DELAYED_SESSION = '\u0002delayed:';
/** Prefix for pseudo-sessions that each hold a table (broker/tables.ts). */
export const TABLE_SESSION = '\u0002table:';
/** Prefix for the names of tables with what rules have yet to send. A restored backup forgets them. */
export const UNSENT_TABLE = 'unsent:';
/** Those of them with the windows of a rule, whose name follows. */
export const WINDOW_TABLE = `${UNSENT_TABLE}windows:`;
/** Prefix for the tables in which MQTT bridges note that their remotes hold no packet id. A backup forgets them too. */
export const KNOWN_IDS_TABLE = 'known-ids:';
/** Prefix for the keys of stored queues that belong to no session (queued.ts). */
export const NAMED_QUEUE = '\u0003';
