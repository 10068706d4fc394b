// SEAM of archive/: what the gateway keeps of the past in a file of its own: recorded messages, figures over time,
// what happened. Implemented by thread.ts, asked by console/. Nothing here is owed to anybody: what cannot be written
// is counted and told, and never holds up a message.
//
// Map (made by `make docs`):
//   blocks.ts      Finds recorded messages by topic
//   file.ts        The archive's file: opens it, sets a damaged one aside, keeps it within its bounds
//   happenings.ts  What happened, as a person wants to read it later: starts, reloads, changes and by whom, bridges
//   number.ts      The number that a payload holds: the payload itself, or one field of its JSON
//   past.ts        Figures over time and events in the archive's file
//   protocol.ts    What the gateway and the archive's thread say to each other
//   recorder.ts    Records what is published on the topics of `record`
//   recordings.ts  Recorded messages in the archive's file: written in batches, found by topic filter and time
//   replay.ts      Publishes recorded messages again, below a prefix, in their own time or faster
//   sampler.ts     Figures of the gateway over time: looks at them every ten seconds
//   thread.ts      The archive as the gateway has it: starts its thread, hands it what is to be written
//   unwritten.ts   Rows on their way to the archive's file
//   worker.ts      The thread of the archive: owns its file, writes what it is given and answers questions
import type { NewEvent, Questions, Written } from './protocol.ts';

export type { EventQuery } from './protocol.ts';

/** Which recorded messages are wanted. Times are wall-clock milliseconds, both included. */
export interface MessageQuery {
  readonly filter: string;
  readonly from: number;
  readonly to: number;
  readonly limit: number;
  readonly newestFirst: boolean;
  /** `next` of the page before; null = the first page. */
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
  /** Steps that the time is cut into. */
  readonly points: number;
}

/** The numbers of one step. */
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
  /** Stands before each topic, as it is. */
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

export interface Archive {
  /** Resolves when it is in the file; rejects when it is not. */
  write(written: Written, transfer?: ArrayBuffer[]): Promise<void>;
  /** Rejects with a text for people where the file does not answer. */
  ask<N extends keyof Questions>(name: N, asked: Questions[N]['asked']): Promise<Questions[N]['answer']>;
}
