// The report of a site, and a site as lists show it. A reader checks each report against this schema, because anyone
// who can publish at the broker can write one. Members that a later version adds are ignored.
import * as v from 'valibot';
import { arrayOf, component, FLAG, INT, TEXT, type TypeOf, whole } from '../../tools/admin/http/schema.ts';

/** The lists of a report are shortened to fit. */
export const MAX_REPORT_BYTES = 8000;
/** A queue whose oldest message has waited this long counts as a backlog. */
export const BACKLOG_MS = 60_000;
/** A certificate needs attention from this many days before it expires. */
export const EXPIRY_DAYS = 30;

const COUNT = whole(0, Number.MAX_SAFE_INTEGER);
/** Milliseconds since the epoch, within the range of a Date. */
const TIME = whole(-8e15, 8e15);

export const TRIAL_STATUS = v.object({
  /** The time left to confirm a change; null if none is on trial. */
  confirm_in_ms: v.nullable(COUNT),
  /** `problem`: what keeps it from being confirmed now. */
  trial: v.optional(v.nullable(v.object({ id: TEXT, by: TEXT, problem: v.nullable(TEXT) }))),
  /** The latest trial, if it was taken back. */
  reverted: v.optional(v.object({ id: TEXT, reason: TEXT })),
});
export type TrialStatus = TypeOf<typeof TRIAL_STATUS>;

export const SITE_REPORT = component(
  'SiteReport',
  v.object({
    version: TEXT,
    /** By the site's clock, which may be wrong. */
    time: TIME,
    uptime_ms: COUNT,
    config_digest: TEXT,
    /** Of its kept changes; absent if they cannot be read. */
    kept_digest: v.optional(TEXT),
    ...TRIAL_STATUS.entries,
    /** Another gateway uses the same name. */
    duplicate: v.optional(FLAG),
    /** The bridge that carries the report. */
    bridge: TEXT,
    degraded: arrayOf(v.object({ part: TEXT, problem: TEXT })),
    /** Kept changes that a lock has not settled, each with the command that does; absent if there are none. */
    lock_conflicts: v.optional(arrayOf(v.object({ key: TEXT, message: TEXT }))),
    /** Since the start, without intended drops. */
    dropped: COUNT,
    /** The totals of all queues. */
    queued: COUNT,
    oldest_age_ms: COUNT,
    dead_letters: COUNT,
    queues: arrayOf(
      v.object({
        name: TEXT,
        messages: COUNT,
        oldest_age_ms: COUNT,
        dropped: COUNT,
        dead_letters: COUNT,
        /** Of a worker's queue that is paused or has dead letters: the latest reason. */
        last_failure: v.optional(TEXT),
      }),
    ),
    /** null without a store. */
    disk: v.nullable(
      v.object({
        store_bytes: COUNT,
        free_bytes: v.nullable(COUNT),
        written_bytes_per_day: v.nullable(COUNT),
        wears_flash: FLAG,
      }),
    ),
    certificates: arrayOf(v.object({ key: TEXT, valid_to: TIME, days_left: INT })),
    /** How many entries of the lists did not fit. */
    omitted: COUNT,
  }),
);
export type SiteReport = TypeOf<typeof SITE_REPORT>;

/** Worst first. silent: it is said to be online, but has no recent report that can be read. */
export const SITE_STATES = ['offline', 'silent', 'degraded', 'warning', 'ok'] as const;
const SITE_WARNINGS = ['duplicate', 'unconfirmed', 'certificate', 'dead-letters', 'backlog', 'wear'] as const;

export const SITE_ROW = component(
  'Site',
  v.object({
    name: TEXT,
    state: v.picklist(SITE_STATES),
    warnings: arrayOf(v.picklist(SITE_WARNINGS)),
    /** null if it is not known, because the report was retained and the site's clock is not set. */
    report_age_ms: v.nullable(COUNT),
    /** Days until the first of its certificates expires. */
    certificate_days: v.nullable(INT),
    /** The latest one, with `days_left` by the reader's clock. */
    report: v.nullable(SITE_REPORT),
  }),
);
export type SiteRow = TypeOf<typeof SITE_ROW>;
