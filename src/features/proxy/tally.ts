// Sums one client's bytes in and out over the stages of its connection. Reports them to the metrics incrementally.
// Owned by relay.ts; splice.ts and tap.ts count as they forward.
import type { Cell } from '../../core/base/metrics.ts';

/** A stage that counts the bytes it forwards. */
export interface Counts {
  readonly bytesIn: number;
  readonly bytesOut: number;
}

export class ByteTally {
  /** Bytes outside any stage: the preread data and the proxy's own responses. */
  ownIn = 0;
  ownOut = 0;
  /** The current forwarding stage. */
  stage: Counts | null = null;
  private readonly cellIn: Cell;
  private readonly cellOut: Cell;
  private toldIn = 0;
  private toldOut = 0;

  constructor(cellIn: Cell, cellOut: Cell) {
    this.cellIn = cellIn;
    this.cellOut = cellOut;
  }

  get bytesIn(): number {
    return this.ownIn + (this.stage?.bytesIn ?? 0);
  }

  get bytesOut(): number {
    return this.ownOut + (this.stage?.bytesOut ?? 0);
  }

  /** Brings the metrics up to date. */
  tell(): void {
    const { bytesIn, bytesOut } = this;
    this.cellIn.value += bytesIn - this.toldIn;
    this.cellOut.value += bytesOut - this.toldOut;
    this.toldIn = bytesIn;
    this.toldOut = bytesOut;
  }
}
