// The lifecycle of long-lived objects. Constructors only assign, start() does the work, stop() undoes it in reverse.
// Applies to the gateway and everything it starts; an object that only needs stopping is a Part (gateway/running.ts).

export interface Service {
  start(): Promise<void>;
  /** Stops within `deadlineMs`, gracefully if possible. Safe to call twice. */
  stop(deadlineMs: number): Promise<void>;
}
