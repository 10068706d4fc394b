// Messages between the gateway and the archive thread. Read by thread.ts and worker.ts.
import type {
  EventQuery,
  EventRow,
  MessageQuery,
  MessageRow,
  NewEvent,
  Point,
  SeriesQuery,
  TopicRow,
} from './recording.ts';

/** Recorded messages as parallel arrays. */
export interface RecordBatch {
  /** Wall-clock milliseconds. */
  readonly times: Float64Array;
  readonly topics: readonly string[];
  /** Bits 0 and 1: QoS, bit 2: RETAIN. */
  readonly flags: Uint8Array;
  /** End offset of each payload in `payloads`; each starts where the previous one ends. */
  readonly ends: Uint32Array;
  readonly payloads: Uint8Array;
  /** The rest of the message as JSON: publisher and MQTT 5 properties. */
  readonly extras: readonly string[];
}

export interface ArchiveLimits {
  /** Recorded messages older than this are deleted, 0 = no limit. */
  readonly keepMs: number;
  /** File size limit, 0 = none; recorded messages are deleted, oldest first. */
  readonly maxBytes: number;
}

export interface ThreadOptions extends ArchiveLimits {
  readonly path: string;
  readonly small: boolean;
}

/** Request and response types by query name. */
export interface Questions {
  messages: { asked: MessageQuery; answer: { rows: MessageRow[]; next: string | null } };
  topics: { asked: { filter: string; search: string; limit: number }; answer: { rows: TopicRow[]; more: boolean } };
  series: { asked: SeriesQuery; answer: { topic: string; points: Point[]; cut: boolean }[] };
  figures: { asked: { names: readonly string[]; from: number; to: number; stepMs: number }; answer: Figures };
  events: { asked: EventQuery; answer: { rows: EventRow[]; next: number | null } };
  sizes: { asked: null; answer: Sizes };
  /** How many messages are older than this many milliseconds. */
  older: { asked: number; answer: number };
}

/** Mean per step; null = no data. */
export interface Figures {
  readonly times: number[];
  readonly values: Record<string, (number | null)[]>;
}

export interface Sizes {
  readonly bytes: number;
  readonly messages: number;
  readonly topics: number;
  /** Wall-clock milliseconds; null if there are no messages. */
  readonly oldest: number | null;
  readonly newest: number | null;
}

/** One sample of all metrics. `level`: its step size in seconds. */
export interface FigureRow {
  readonly level: number;
  readonly time: number;
  readonly values: Readonly<Record<string, number>>;
}

export type Written =
  | { readonly what: 'messages'; readonly batch: RecordBatch }
  | { readonly what: 'figures'; readonly rows: readonly FigureRow[] }
  | { readonly what: 'events'; readonly rows: readonly NewEvent[] };

export type ToThread =
  | { readonly kind: 'write'; readonly id: number; readonly written: Written }
  | { readonly kind: 'ask'; readonly id: number; readonly name: keyof Questions; readonly asked: unknown }
  | { readonly kind: 'limits'; readonly limits: ArchiveLimits };

export type FromThread =
  | { readonly kind: 'opened'; readonly note: string }
  | { readonly kind: 'refused'; readonly text: string }
  /** Result of a write or a query. */
  | { readonly kind: 'done'; readonly id: number; readonly answer: unknown }
  | { readonly kind: 'failed'; readonly id: number; readonly text: string };

export interface Archive {
  /** Resolves once written to the file; rejects on failure. */
  write(written: Written, transfer?: ArrayBuffer[]): Promise<void>;
  /** Rejects with a human-readable message if the archive is unavailable. */
  ask<N extends keyof Questions>(name: N, asked: Questions[N]['asked']): Promise<Questions[N]['answer']>;
}
