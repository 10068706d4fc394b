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
import type { SpOptions } from './sp.ts';

/** A byte stream with or without the ipc type byte, or a message-based transport. */
export type Framing = 'tcp' | 'ipc' | 'message';

/** Callbacks from a pipe to its socket. */
export interface PipeOwner {
  /** Whether a sender is waiting for pipeRoom(). */
  readonly waiting: boolean;
  readonly reachablePeers: readonly Pipe[];
  pipeUp(pipe: Pipe): void;
  /**
   * The pipe takes no more messages, although its connection may take a while to close. May be called again.
   * @param unsent the messages that it has dropped for that
   */
  pipeLeft(pipe: Pipe, reason: string, unsent: number): void;
  /** The pipe has closed, from any state, or has been set aside. In that case it is called again at the close. */
  pipeDown(pipe: Pipe, reason: string): void;
  /** Its `reachable` or its `silent` has changed. */
  pipeReachability(pipe: Pipe, hasSilenceChanged: boolean): void;
  pipeRefused(pipe: Pipe, reason: string, size?: number, hint?: string): void;
  /** Whether messages above the size limit are skipped and reported to pipeOversize(); if not, they close the pipe. */
  readonly skipsOversize: boolean;
  pipeOversize(pipe: Pipe, word: number | null): void;
  /** A dialed peer has not greeted in time, but the pipe keeps waiting. */
  pipeSilent(pipe: Pipe): void;
  handlerFailed(pipe: Pipe, error: unknown): void;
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
