// The frames that a sender has given to its socket, until their receipts are decided. They are kept apart for each
// peer, so that one peer that hangs with thousands of frames neither delays nor slows down the receipts of the others.
import { Fifo } from '../../base/collections/fifo.ts';
import type { Delivery } from '../../queue/delivery.ts';
import type { Receipt } from '../../sp/sp.ts';

export interface SentFrame {
  readonly delivery: Delivery;
  readonly bytes: number;
  readonly receipt: Receipt;
  readonly sentMs: number;
  readonly isAlone: boolean;
}

export class UnconfirmedFrames {
  /** By Receipt.series, oldest first. None is empty. */
  private readonly lines = new Map<Receipt['series'], Fifo<SentFrame>>();

  get isEmpty(): boolean {
    return this.lines.size === 0;
  }

  /** Whether the oldest frame of some peer is lost. */
  get anyLost(): boolean {
    for (const line of this.lines.values()) if (line.peek()?.receipt.state() === 'lost') return true;
    return false;
  }

  /** Whether it is not known yet what a peer had read that has closed. */
  get anyClosing(): boolean {
    for (const line of this.lines.values()) for (const { receipt } of line) if (receipt.closing?.()) return true;
    return false;
  }

  /** When the oldest frame of the quickest peer was sent. */
  get waitingSinceMs(): number {
    let sinceMs = 0;
    for (const line of this.lines.values()) sinceMs = Math.max(sinceMs, line.peek()?.sentMs ?? 0);
    return sinceMs;
  }

  add(frame: SentFrame): void {
    const { series } = frame.receipt;
    const line = this.lines.get(series) ?? new Fifo();
    if (line.length === 0) this.lines.set(series, line);
    line.push(frame);
  }

  /** Removes and returns a frame that a peer has, if it is that peer's oldest. */
  shiftTaken(): SentFrame | undefined {
    for (const [series, line] of this.lines) {
      if (line.peek()?.receipt.state() !== 'taken') continue;
      if (line.length === 1) this.lines.delete(series);
      return line.shift();
    }
    return undefined;
  }

  /** Removes and returns all frames whose receipts are decided. */
  removeDecided(): Record<'taken' | 'lost', SentFrame[]> {
    const decided: Record<'taken' | 'lost', SentFrame[]> = { taken: [], lost: [] };
    for (const [series, line] of this.lines) {
      for (let left = line.length, frame = line.peek(); left > 0 && frame !== undefined; left--, frame = line.peek()) {
        const state = frame.receipt.state();
        if (state === 'waiting' && series !== undefined) break;
        line.shift();
        if (state === 'waiting') line.push(frame);
        else decided[state].push(frame);
      }
      if (line.length === 0) this.lines.delete(series);
    }
    return decided;
  }

  clear(): void {
    this.lines.clear();
  }
}
