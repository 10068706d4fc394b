// The interface between a pipe and its socket: context and callbacks. Types only. native.ts is the owner; pipe.ts calls
// it for every message and state change.

import type { Claim, CommonBuffer } from '../base/bytes/partial-message.ts';
import type { WordView } from '../base/bytes/words.ts';
import type { BlockPool } from '../base/bytes/writer.ts';
import type { Clock } from '../base/clock.ts';
import type { BacklogLimits } from '../base/flow/fair-backlog.ts';
import type { Turn } from '../base/flow/turn.ts';
import type { ProtocolRow } from './pattern.ts';
import type { Pipe } from './pipe.ts';
import type { LifeEvents } from './pipe-life.ts';
import type { SpOptions } from './sp.ts';

/** A byte stream with or without the ipc type byte, or a message-based transport. */
export type Framing = 'tcp' | 'ipc' | 'message';

/** Callbacks from a pipe to its socket. */
export interface PipeOwner extends LifeEvents<Pipe> {
  /** Whether a sender is waiting for pipeRoom(). */
  readonly waiting: boolean;
  readonly reachablePeers: readonly Pipe[];
  /** Its `reachable` or its `silent` has changed. */
  pipeReachability(pipe: Pipe, hasSilenceChanged: boolean): void;
  /** Whether messages above the size limit are skipped and reported to pipeOversize(); if not, they close the pipe. */
  readonly skipsOversize: boolean;
  /** A dialed peer has not greeted in time, but the pipe keeps waiting. */
  pipeSilent(pipe: Pipe): void;
  pipeMessage(pipe: Pipe, bytes: Uint8Array, start: number, end: number): void;
  /** The pipe dropped `count` messages. */
  pipeDropped(count: number): void;
  /** The queue of the pipe has given up a message of this topic for another. */
  pipeDisplaced(topic: string, cause: 'full' | 'conflated'): void;
  /** The pipe has room again. */
  pipeRoom(): void;
}

export interface PipeContext {
  readonly row: ProtocolRow;
  readonly options: SpOptions;
  /** Of a pipe's queue. */
  limits(kernelBytes: number): BacklogLimits;
  readonly clock: Clock;
  readonly turn: Turn;
  readonly pool: BlockPool;
  readonly owner: PipeOwner;
  /** Reserves memory for a partial frame before allocating; a negative number releases it. */
  readonly claim: Claim;
  /** View of the body being sent, shared by all pipes. */
  readonly source: WordView;
  /** Read buffer shared by all pipes; its contents are handled before the next read. */
  readonly common: CommonBuffer;
}
