// A gateway's resource usage at one moment, as probe.cjs measures it from inside. Used by churn.ts and verdict.ts.
import { connect } from 'node:net';
import path from 'node:path';
import { json } from 'node:stream/consumers';

export const PROBE = path.join(import.meta.dirname, 'probe.cjs');

export interface Sample {
  /** Of the main thread, after a full garbage collection. */
  readonly heapBytes: number;
  readonly externalBytes: number;
  /** Of all threads, before that collection. */
  readonly residentBytes: number;
  readonly descriptors: number;
  /** Handles of libuv. */
  readonly handles: number;
  /** Running timers, those of sockets included. */
  readonly timers: number;
  /** Delay of the event loop since the last sample: median and 99th percentile. */
  readonly delayMs: number;
  readonly delayP99Ms: number;
  /** Times that an hourly timer has fired. */
  readonly hours: number;
  /** Since the start of the process. */
  readonly processorMs: number;
}

/** A run has twelve windows (five minutes each in an hour) of five samples. */
export const WINDOWS = 12;
export const WINDOW_SAMPLES = 5;

/** @param folder working directory of the gateway */
export function takeSample(folder: string): Promise<Sample> {
  return json(connect(path.join(folder, 'probe.sock'))) as Promise<Sample>;
}

export function lowest(samples: readonly Sample[], field: keyof Sample): number {
  return Math.min(...samples.map((sample) => sample[field]));
}
