// The gateway's history: recorded messages, metrics and events, in an SQLite file of their own. Begin with recorder.ts,
// which collects messages, and thread.ts, which hands them to the thread that owns the file.
// What cannot be written is counted and logged, and never delays a message.

/** Selects recorded messages. Times are wall-clock milliseconds, inclusive. */
export interface MessageQuery {
  readonly filter: string;
  readonly from: number;
  readonly to: number;
  readonly limit: number;
  readonly newestFirst: boolean;
  /** `next` of the previous page; null = the first page. */
  readonly after: string | null;
}

export interface MessageRow {
  readonly time: number;
  readonly topic: string;
  readonly qos: number;
  readonly retain: boolean;
  readonly payload: Uint8Array;
  /** JSON: publisher and properties. */
  readonly extra: string;
}

export interface TopicRow {
  readonly topic: string;
  /** Time of its newest message. */
  readonly newest: number;
}

export interface SeriesQuery {
  readonly filter: string;
  /** Path into a JSON payload, "a.b.0"; "" = the payload itself is a number. */
  readonly field: string;
  readonly from: number;
  readonly to: number;
  /** Number of steps the time range is divided into. */
  readonly points: number;
}

/** Aggregates of one step. */
export interface Point {
  readonly time: number;
  readonly count: number;
  readonly min: number;
  readonly max: number;
  readonly mean: number;
  readonly last: number;
}

export interface EventRow extends NewEvent {
  readonly id: number;
}

export interface ReplayRequest {
  readonly filter: string;
  readonly from: number;
  readonly to: number;
  /** Prepended verbatim to each topic. */
  readonly prefix: string;
  /** 1 = as recorded, 10 = ten times as fast; 0 = without waiting. */
  readonly speed: number;
  readonly retain: boolean;
}

export interface ReplayView extends ReplayRequest {
  readonly id: number;
  readonly state: 'running' | 'finished' | 'stopped' | 'failed';
  readonly published: number;
  /** Not published: the topic was too long or the broker refused it. */
  readonly refused: number;
  /** Time of the last message published; null before the first. */
  readonly position: number | null;
  readonly error: string | null;
}

export interface EventQuery {
  readonly from: number;
  readonly to: number;
  readonly kinds: readonly string[];
  readonly search: string;
  readonly limit: number;
  /** Only events before this id; 0 = start at the newest. */
  readonly before: number;
}

export interface NewEvent {
  readonly time: number;
  readonly kind: string;
  readonly level: string;
  readonly text: string;
  /** JSON. */
  readonly fields: string;
}
