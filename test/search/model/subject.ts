// The interface between play.ts and a broker under test, and the files of users and rights that gateway and mosquitto
// both read.
import { createHash } from 'node:crypto';
import { type Access, LISTENERS, type Listener, PASSWORD, USERS } from './script.ts';
import type { DiskState } from './trace.ts';

export interface Wire {
  /** `packets`: the maximum number of packets it contains. */
  write(bytes: Buffer, packets: number): void;
  drop(): void;
}

export interface WireEvents {
  onData(bytes: Buffer): void;
  onClose(): void;
  /** Gets what the broker writes, even if it never arrives. Only a subject with a `machine` calls it. */
  onWritten(bytes: Buffer): void;
}

/** A drop that the gateway has counted. */
export interface CountedDrop {
  readonly reason: string;
  /** "" if unknown. */
  readonly topic: string;
  readonly receiver: string;
  readonly count: number;
  readonly atMs: number;
  /** The length of each session's queue at that moment. */
  readonly queued: ReadonlyMap<string, number>;
}

/** A message in a queue, for a client id or for the filter of a shared subscription. */
export interface WaitingCopy {
  readonly receiver: string;
  readonly payload: string;
}

export interface Subject {
  /** Elapsed since the script began. */
  readonly nowMs: number;
  /** Internal errors so far. */
  readonly errors: readonly string[];
  /** Null if the test cannot control time, disk and process; such steps are then skipped. */
  readonly machine: Machine | null;
  dial(listener: Listener, events: WireEvents): Promise<Wire>;
  /** Resolves when the broker has done all it can do without time passing. */
  drain(): Promise<void>;
  close(): Promise<void>;
}

export interface Machine {
  onDrop: (drop: CountedDrop) => void;
  waiting(): Promise<WaitingCopy[]>;
  /** Lets time pass until the next timer has fired, at most until `untilMs`. */
  tick(untilMs: number): void;
  setClock(days: number): void;
  setDisk(state: DiskState): void;
  reload(access: Access): Promise<void>;
  /** From this call on nothing reaches the disk. */
  kill(): void;
  /** Stops gracefully, or cleans up after a kill. */
  stop(): Promise<void>;
  start(downMs: number): Promise<void>;
}

/** [access, filter] for each line of a user in the ACL file of a listener. */
export function rulesOf({ rules = [] }: Access, listener: Listener, user = '-'): string[][] {
  const own = rules.filter((rule) => rule.startsWith(`${listener} ${user} `)).map((rule) => rule.split(' ').slice(2));
  if (own.some(([access]) => access !== 'deny')) return own;
  return [...own, ['readwrite', '#'], ['readwrite', '$app/#']];
}

/** Texts by file name: `<listener>.acl`, `main.passwd`, `outer.passwd`. */
export function accessFiles(access: Access): Record<string, string> {
  const files: Record<string, string> = {};
  // One round of SHA-512 needs no thread, whose timing a seed could not repeat.
  const salt = Buffer.alloc(12, 1);
  const hash = `$6$${salt.toString('base64')}$${createHash('sha512').update(PASSWORD).update(salt).digest('base64')}`;
  for (const realm of ['main', 'outer']) {
    const users = USERS.filter((user) => !access.removed?.includes(`${realm} ${user}`));
    files[`${realm}.passwd`] = users.map((user) => `${user}:${hash}\n`).join('');
  }
  for (const listener of LISTENERS) {
    const lines = (user?: string): string[] => rulesOf(access, listener, user).map((r) => `topic ${r.join(' ')}\n`);
    files[`${listener}.acl`] = [...lines(), ...USERS.flatMap((user) => [`user ${user}\n`, ...lines(user)])].join('');
  }
  return files;
}
