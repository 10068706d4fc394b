// History as REST and console query it: figures, events, recorded messages, replay. Types only, for admin/admin.ts;
// part/archive.ts implements them.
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
} from '../recording.ts';

/** The stored history. Promises reject with a readable message if the archive is unavailable. */
export interface PastControl {
  /** Means of the named figures over steps of at least `stepMs`; times are wall-clock milliseconds. */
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
    /** Messages that failed to be recorded since startup. */
    readonly missed: number;
    /** Why nothing can be written now. */
    readonly problem: string | null;
    /** null if the archive is unavailable. */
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
  /** Returns whether the replay existed. */
  stopReplay(id: number): boolean;
}
