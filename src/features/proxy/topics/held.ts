// Memory accounting for the clients of a proxy with `topics`. Covers queued packets, copies of unacknowledged ones and
// partial packets. One budget per proxy (split-sessions.ts), with a share per client (split-session.ts). Only counts
// bytes; stores none.

/** The bytes of all clients of a proxy. */
export interface ProxyBudget {
  usedBytes: number;
}

export class ClientMemory {
  private readonly budget: ProxyBudget;
  private readonly maxBytes: number;
  private readonly budgetBytes: number;
  private bytes = 0;

  /** `maxBytes` for this client, `budgetBytes` for all together. */
  constructor(budget: ProxyBudget, maxBytes: number, budgetBytes: number) {
    this.budget = budget;
    this.maxBytes = maxBytes;
    this.budgetBytes = budgetBytes;
  }

  /** False = there is no room. */
  take(bytes: number): boolean {
    const { budget } = this;
    if (this.bytes + bytes > this.maxBytes || budget.usedBytes + bytes > this.budgetBytes) return false;
    this.bytes += bytes;
    budget.usedBytes += bytes;
    return true;
  }

  give(bytes: number): void {
    this.bytes -= bytes;
    this.budget.usedBytes -= bytes;
  }
}
