// What is kept of the past as REST and console ask for it: figures, events, recorded messages and their replay. Types
// alone, for console.ts; gateway/archive.ts does the work.
import type {
  EventQuery,
  EventRow,
  MessageQuery,
  MessageRow,
  Point,
  ReplayRequest,
  ReplayView,
  SeriesQuery,
  TopicRow,
} from '../archive/archive.ts';

/** What is kept of the past. Promises reject with a text for people where its file does not answer. */
export interface PastControl {
  /** Means over steps of at least `stepMs`, of figures by name; times are wall-clock milliseconds. */
  figures(
    names: readonly string[],
    from: number,
    to: number,
    stepMs: number,
  ): Promise<{
    readonly times: readonly number[];
    readonly values: Readonly<Record<string, readonly (number | null)[]>>;
  }>;
  /** Newest first. */
  events(query: EventQuery): Promise<{ readonly rows: readonly EventRow[]; readonly next: number | null }>;
  /** null: there is no file to record to. */
  readonly recording: RecordingControl | null;
}

export interface RecordingControl {
  status(): Promise<{
    readonly topics: readonly string[];
    readonly keepMs: number;
    readonly maxSize: number;
    /** Messages that should have been recorded and were not, since the start. */
    readonly missed: number;
    /** Why nothing can be written now. */
    readonly problem: string | null;
    /** null where the file does not answer. */
    readonly sizes: {
      readonly bytes: number;
      readonly messages: number;
      readonly topics: number;
      readonly oldest: number | null;
      readonly newest: number | null;
    } | null;
  }>;
  messages(query: MessageQuery): Promise<{ readonly rows: readonly MessageRow[]; readonly next: string | null }>;
  topics(
    filter: string,
    search: string,
    limit: number,
  ): Promise<{ readonly rows: readonly TopicRow[]; readonly more: boolean }>;
  series(
    query: SeriesQuery,
  ): Promise<readonly { readonly topic: string; readonly points: readonly Point[]; readonly cut: boolean }[]>;
  replays(): readonly ReplayView[];
  /** null: too many are running. */
  replay(request: ReplayRequest, username: string): ReplayView | null;
  /** Whether there was one. */
  stopReplay(id: number): boolean;
}
