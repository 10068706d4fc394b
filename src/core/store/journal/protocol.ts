// Messages between the main thread (sqlite/link.ts) and the writer thread (sqlite/worker.ts). Frames and packs are
// transferred, never copied.
import type { MessagePort } from 'node:worker_threads';
import type { BlockPage } from '../format/block.ts';
import type { OpenOptions } from '../sqlite/open.ts';
import type { Pack } from '../sqlite/restore.ts';
import type { Moment, Noted } from './time.ts';

/** A store that has reached max_size stays full until it is below this part of that size. */
export const REOPEN_PART = 0.95;

/** The writer's workerData. */
export interface WriterOptions extends OpenOptions {
  readonly now: Moment;
  /** Database size at which new messages are refused. */
  readonly maxSize: number;
  /** Whether to read all rows at start; false when replacing a writer that died. */
  readonly load: boolean;
  /** Whether to copy what can be read if the file turns out to be damaged at the start (salvage.ts). */
  readonly salvage: boolean;
}

export type ToWriter =
  | {
      readonly kind: 'batch';
      readonly serial: number;
      readonly buffer: ArrayBuffer;
      readonly bytes: number;
      readonly note?: Noted;
    }
  /** Answered with `page` or `unread`, after all earlier batches. */
  | {
      readonly kind: 'read';
      readonly serial: number;
      readonly slot: number;
      readonly from: number;
      readonly maxBytes: number;
    }
  /** Answered on `port`, with BackupReply. */
  | { readonly kind: 'backup'; readonly port: MessagePort }
  /** After a failed batch, all batches are refused until this message. */
  | { readonly kind: 'resume' }
  /** Records that the gateway is running at this time. */
  | { readonly kind: 'note'; readonly note: Noted }
  | { readonly kind: 'close'; readonly note: Noted };

/** On the channel of a backup: `begun` first, then a `piece` for each message from the main thread. */
export type BackupReply =
  | { readonly kind: 'begun'; readonly bytes: number }
  | { readonly kind: 'piece'; readonly piece: Uint8Array }
  | { readonly kind: 'failed'; readonly text: string };

/** State of the files after a batch. */
export interface Space {
  readonly databaseBytes: number;
  readonly freeBytes: number;
  /** What can be added before max_size or the disk's reserve is reached. */
  readonly roomBytes: number;
  readonly walBytes: number;
  /** Bytes this thread has written to disk so far. */
  readonly writtenBytes: number;
  readonly checkpoints: number;
  /** max_size is reached or the disk is nearly full: send only deletions and small changes. */
  readonly full: boolean;
  /** The disk is the reason for `full`. */
  readonly diskFull?: boolean;
  /** The disk, and not max_size, sets `roomBytes`. */
  readonly diskLimits?: boolean;
}

export type FromWriter =
  | { readonly kind: 'opened'; readonly driver: string; readonly migratedFrom?: number }
  | { readonly kind: 'refused'; readonly text: string; readonly damaged: boolean; readonly full: boolean }
  /** The store may be intact, but its disk does not let it be read. */
  | { readonly kind: 'unreadable'; readonly text: string }
  | { readonly kind: 'pack'; readonly pack: Pack }
  | { readonly kind: 'loaded'; readonly steadyMs: number; readonly skipped: number }
  | { readonly kind: 'page'; readonly serial: number; readonly page: BlockPage }
  | { readonly kind: 'unread'; readonly text: string }
  /** Loaded, but not writable yet; the startup writes will be retried before any batch. */
  | { readonly kind: 'unwritten'; readonly text: string }
  | {
      readonly kind: 'done';
      readonly serial: number;
      readonly buffer: ArrayBuffer;
      readonly applyMs: number;
      readonly commitMs: number;
      readonly space: Space;
    }
  | { readonly kind: 'failed'; readonly serial: number; readonly code: number; readonly text: string }
  | { readonly kind: 'space'; readonly space: Space }
  | { readonly kind: 'closed' };
