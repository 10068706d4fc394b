// The one way in which a gateway changes: a transaction over an ordered list of parts (parts.ts). A start is the change
// from no configuration. Invariants:
//  - Whatever can fail is done in prepare(), which leaves the running gateway and its stored state as they are.
//  - No part commits until every part has prepared. If one throws, those before it abort, in reverse order.
//  - One change runs at a time (running.ts sees to that), and none commits once a stop has begun.
//  - Parts stop in reverse order, each within what is left of the deadline. A stopped part starts again with the next
//    change.

import type { Realm } from '../core/auth/realm.ts';
import type { BlockPool } from '../core/base/bytes/writer.ts';
import { type ResumedClock, within } from '../core/base/clock.ts';
import { errorText, GatewayError } from '../core/base/errors.ts';
import type { Ledger } from '../core/base/flow/ledger.ts';
import type { Turn } from '../core/base/flow/turn.ts';
import type { Log } from '../core/base/log/log.ts';
import type { Metrics } from '../core/base/metrics.ts';
import type { ClusterRole } from '../features/standby/part/role.ts';
import type { Config, Loaded } from './config/config.ts';
import { type Change, diffConfig } from './config/reload.ts';

/** What every part may use. */
export interface Common {
  readonly clock: ResumedClock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly ledger: Ledger;
  readonly turn: Turn;
  readonly pool: BlockPool;
  /** See GatewayParts. */
  readonly print?: (line: string) => void;
  /** Absent unless the broker is shared through PostgreSQL. */
  readonly cluster?: ClusterRole;
}

/** What a change does to those who use the gateway. The parts fill it in while they prepare. */
export class Effects {
  /** What is closed and opened again, or closed for good: "listeners.tcp", "bridges.mqtt.cloud". */
  readonly restarts: string[] = [];
  /** Clients that are disconnected, with the reason. */
  readonly disconnects = new Map<string, string>();
  /** What will not work, although the change is accepted. */
  readonly warnings: string[] = [];
  /** The logins and rights of a listener after the change. Absent until the part `auth` is prepared. */
  realmAfter?: (listener: string) => Realm;
  usersAdded = 0;
  usersRemoved = 0;
  usersChanged = 0;
  /** Clients that lost their login; counted at the commit. */
  clientsDropped = 0;
}

/** A change, as one part sees it. */
export interface Transition {
  /** null: the part is not running yet. */
  readonly before: Loaded | null;
  readonly next: Loaded;
  /** The differences; empty if `before` is null. */
  readonly changes: readonly Change[];
  /** Files that the configuration names are to be read again. */
  readonly reread: boolean;
  /** It will be aborted, so prepare() must not disturb anything even for a moment. */
  readonly dryRun: boolean;
  readonly effects: Effects;
}

/** Exactly one of the two is called. */
export interface Prepared {
  commit?(): Promise<void> | void;
  /** Not needed for what the first prepare() of a part has made: that part is stopped. */
  abort?(): Promise<void> | void;
}

/** Something that does not work although the gateway runs. */
export interface Degradation {
  /** A key of the configuration, or "store" or "configuration". */
  readonly part: string;
  readonly problem: string;
}

export interface Part {
  readonly name: string;
  /** A change that rereads no files passes the part by unless one of these sections is new. Absent: never passed by. */
  readonly reads?: readonly (keyof Config)[];
  /** Throws to refuse the change, and then leaves nothing behind that stop() would not remove. */
  prepare?(transition: Transition): Promise<Prepared> | Prepared;
  stop?(deadlineMs: number): Promise<void> | void;
  /** How long past the deadline a stop waits for it, if not GRACE_MS. */
  readonly graceMs?: number;
  /** However long its stop takes, the parts after it get at least this share of the deadline. */
  readonly leavesShare?: number;
  /** What it could not set up yet. While there is any, the part is prepared again from time to time. */
  pending?(): readonly Degradation[];
  /** Other faults, which end without a change. */
  faults?(): readonly Degradation[];
}

export interface ChangeOptions {
  /** Read the files that the configuration names again: users, rights, schemas. */
  readonly reread: boolean;
  readonly dryRun?: boolean;
}

export type Decided = () => Promise<void> | void;

/** Time a part gets beyond the deadline, to close what it has given up on. */
const GRACE_MS = 2000;

export class Lifecycle {
  private readonly parts: readonly Part[];
  private readonly common: Pick<Common, 'clock' | 'log' | 'cluster'>;
  /** The running parts, and the configuration that each runs with. */
  private readonly running = new Map<Part, Loaded>();
  private changing: Promise<unknown> = Promise.resolve();
  private stopping = false;

  constructor(parts: readonly Part[], common: Pick<Common, 'clock' | 'log' | 'cluster'>) {
    this.parts = parts;
    this.common = common;
  }

  /**
   * Takes every part to `next`, or none: throws what a part has thrown. Calls `decided` once all have prepared; it can
   * still refuse the change by throwing.
   */
  change(next: Loaded, options: ChangeOptions, decided: Decided = () => {}): Promise<Effects> {
    const changing = this.transact(next, options, decided);
    this.changing = changing;
    return changing;
  }

  pending(): Degradation[] {
    return this.parts.flatMap((part) => (this.running.has(part) ? (part.pending?.() ?? []) : []));
  }

  /** Everything that is degraded. */
  faults(): Degradation[] {
    const faults = this.parts.flatMap((part) => (this.running.has(part) ? (part.faults?.() ?? []) : []));
    return [...this.pending(), ...faults];
  }

  async stop(deadlineMs: number): Promise<void> {
    const { clock } = this.common;
    let endMs = clock.mono() + deadlineMs;
    this.stopping = true;
    // A change under way would open things behind the stop's back.
    await within(clock, deadlineMs + GRACE_MS, this.changing);
    for (const part of this.parts.toReversed()) {
      if (this.running.delete(part)) await this.stopPart(part, Math.max(0, endMs - clock.mono()));
      endMs = Math.max(endMs, clock.mono() + deadlineMs * (part.leavesShare ?? 0));
    }
  }

  private async transact(whole: Loaded, options: ChangeOptions, decided: Decided): Promise<Effects> {
    const { cluster } = this.common;
    if (cluster !== undefined && options.reread && this.running.size > 0) await cluster.admit(whole);
    const next = cluster?.inForce(whole) ?? whole;
    const effects = new Effects();
    const prepared = await this.prepare(next, options, effects);
    try {
      if (options.dryRun !== true) await decided();
    } catch (error) {
      await this.abort(prepared);
      throw error;
    }
    await (options.dryRun === true ? this.abort(prepared) : this.commit(prepared, next));
    return effects;
  }

  private async prepare(next: Loaded, options: ChangeOptions, effects: Effects): Promise<Map<Part, Prepared>> {
    const { reread, dryRun = false } = options;
    const prepared = new Map<Part, Prepared>();
    const diffs = new Map<Loaded, Change[]>();
    try {
      for (const part of this.parts) {
        this.refuseIfStopping();
        const before = this.running.get(part) ?? null;
        // Entered first: a part that throws in its first prepare() is stopped like the others.
        prepared.set(part, {});
        if (part.prepare === undefined || (before !== null && !reread && !concerns(part, before, next))) continue;
        const changes = before === null ? [] : (diffs.get(before) ?? diffConfig(before, next));
        if (before !== null) diffs.set(before, changes);
        prepared.set(part, await part.prepare({ before, next, changes, reread, dryRun, effects }));
      }
      this.refuseIfStopping();
      return prepared;
    } catch (error) {
      await this.abort(prepared);
      throw error;
    }
  }

  private refuseIfStopping(): void {
    if (this.stopping) throw new GatewayError('GW-STATE', 'the gateway is not running');
  }

  private async abort(prepared: ReadonlyMap<Part, Prepared>): Promise<void> {
    for (const [part, step] of [...prepared].reverse()) {
      try {
        await step.abort?.();
      } catch (error) {
        this.internal(part, error);
      }
      if (!this.running.has(part)) await this.stopPart(part, 0);
    }
  }

  /** A commit is not meant to fail. If one does, the others still commit, and the caller gets a CommitError. */
  private async commit(prepared: ReadonlyMap<Part, Prepared>, next: Loaded): Promise<void> {
    const errors: unknown[] = [];
    for (const part of prepared.keys()) this.running.set(part, next);
    for (const [part, step] of prepared) {
      try {
        await step.commit?.();
      } catch (error) {
        errors.push(error);
        this.internal(part, error);
      }
    }
    if (errors.length > 0) throw new CommitError(errors[0]);
  }

  private async stopPart(part: Part, deadlineMs: number): Promise<void> {
    let isOver = false;
    const stop = async (): Promise<void> => {
      try {
        await part.stop?.(deadlineMs);
      } catch (error) {
        this.internal(part, error);
      }
      isOver = true;
    };
    await within(this.common.clock, deadlineMs + (part.graceMs ?? GRACE_MS), stop());
    if (!isOver) this.internal(part, 'did not stop in time');
  }

  private internal(part: Part, error: unknown): void {
    this.common.log('error', 'GW-INTERNAL', { part: part.name, error: errorText(error) });
  }
}

/** The new configuration is in force but for a part of it; the caller goes back to the old one. */
export class CommitError extends Error {
  constructor(cause: unknown) {
    super(errorText(cause), { cause });
  }
}

function concerns(part: Part, before: Loaded, next: Loaded): boolean {
  if (part.reads === undefined || (part.pending?.() ?? []).length > 0) return true;
  return part.reads.some((section) => before.config[section] !== next.config[section]);
}

/** Whether the part starts now, or its section differs. */
export function touches({ before, changes }: Transition, section: Change['part']): boolean {
  return before === null || changes.some((change) => change.part === section);
}

export function faultOf(part: string, problem: string | null): Degradation[] {
  return problem === null ? [] : [{ part, problem }];
}

/** What a part has made. Throws GW-STATE if it is not running. */
export function started<T>(made: T | null): T {
  if (made === null) throw new GatewayError('GW-STATE', 'the gateway is not running');
  return made;
}

/** A step of the start and its counterpart in the stop, which is left out if the start did not get that far. */
export function startStop(name: string, start: () => void, stop: NonNullable<Part['stop']>): Part {
  let isStarted = false;
  const commit = (): void => {
    if (!isStarted) start();
    isStarted = true;
  };
  return {
    name,
    prepare: () => ({ commit }),
    stop: (deadlineMs) => {
      if (!isStarted) return;
      isStarted = false;
      return stop(deadlineMs);
    },
  };
}
