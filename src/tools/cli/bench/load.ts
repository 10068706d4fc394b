// Load generator options and the interfaces between run.ts and the MQTT and SP clients. Closed loop: a publisher sends
// whole prebuilt blocks while the run's window has room.
import type { Qos, Version } from '../../../core/mqtt/packet.ts';
import type { DialTarget } from '../../../core/transport/transport.ts';

export interface WorkloadOptions {
  readonly broker: DialTarget;
  /** Where subscribers connect: the same broker, or the far end of a bridge. */
  readonly subscribersBroker: DialTarget;
  readonly version: Version;
  readonly username: string | null;
  readonly password: string | null;
  readonly publishers: number;
  readonly subscribers: number;
  readonly topics: number;
  /** Each topic is this prefix plus a fixed-width number. */
  readonly topicPrefix: string;
  readonly topicFilter: string;
  /** Each publisher has its own topics, received only by the subscriber with the same index. */
  readonly apart: boolean;
  /** Added to every message; MQTT 5.0 only. */
  readonly userProperties: [string, string][];
  /** Payload bytes. */
  readonly size: number;
  readonly qos: Qos;
  readonly subscriptionQos: Qos;
  /** Subscribers use persistent sessions, so a broker with a store persists their messages. */
  readonly durable: boolean;
  /** Total messages; 0 = run for `seconds`. */
  readonly count: number;
  readonly seconds: number;
  /** Seconds at the start that are not measured. */
  readonly warmupSeconds: number;
  /** Total messages per second; 0 = as fast as the window allows. */
  readonly rate: number;
  /** Messages sent and not yet received by the slowest subscriber. */
  readonly window: number;
  /** Limit on unacknowledged QoS 1 and 2 messages per publisher. */
  readonly inflight: number;
  /** Publish over one SP socket to this target instead of MQTT. */
  readonly publishTo: SpTarget | null;
  /** Receive over SP sockets from this target instead of MQTT. */
  readonly receiveFrom: SpTarget | null;
  /** SP sockets are pair0 instead of pub0 and sub0. */
  readonly pair: boolean;
  /** Precedes the payload in published frames. */
  readonly framePrefix: string;
  /** After this long without a message, the missing ones count as lost. */
  readonly stallMs: number;
  /** Verify every message instead of samples. */
  readonly checkAll: boolean;
}

export interface SpTarget {
  readonly address: DialTarget;
  /** The ipc mapping has one extra byte before each frame. */
  readonly ipc: boolean;
}

export interface LoadEvents {
  /** Something was received, acknowledged or written: there may be room for more. */
  progress(): void;
  failed(why: string): void;
}

export interface Subscriber {
  readonly ready: Promise<void>;
  readonly meter: { readonly received: number; readonly disorder: number; readonly gaps: number };
  close(): void;
  /** Call after close(). Resolves once the session is deleted at the broker, or the attempt fails. */
  forget(): Promise<void>;
}

/** The topic prefix of publisher `index`. */
export function prefixOf({ apart, topicPrefix }: WorkloadOptions, index: number): string {
  return apart ? `${topicPrefix}${index}/` : topicPrefix;
}

/** Maximum block size: what the kernel accepts in one non-blocking write on loopback. */
export const BLOCK_BYTES = 65_536;

/** Messages of size `bytes` per block, so that about four blocks fill `window`. */
export function blockCount(bytes: number, window: number, rate: number): number {
  const share = Math.max(1, Math.floor(window / 4));
  // At a fixed rate, the messages due are sent about every millisecond.
  const due = rate > 0 ? Math.ceil(rate / 500) : share;
  return Math.max(1, Math.min(share, due, Math.floor(BLOCK_BYTES / bytes)));
}
