// The lifecycle of long-lived objects. Constructors only assign, start() does the work, stop() undoes it in reverse.
// Applies to the gateway and everything it starts; the gateway's own parts follow gateway/lifecycle.ts.

export interface Service {
  start(): Promise<void>;
  /** Stops within `deadlineMs`, gracefully if possible. Safe to call twice. */
  stop(deadlineMs: number): Promise<void>;
}
