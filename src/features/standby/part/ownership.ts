// One term as the owner, from the claim to its end: renews the lease and fences the output. Invariant: output leaves
// only within FENCE leases of sending the last successful renewal. The database starts a lease no earlier than that, so
// this gateway has fallen silent before another can claim. A term that has ended stays ended.
import { type Clock, sleep, type Timer } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import type { JournalOptions } from '../../../core/store/journal/options.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import type { LoadKept } from '../../../gateway/edits/kept.ts';
import type { PostgresConnection } from '../connection.ts';
import { readFiles } from '../contents.ts';
import type { Lease, Tenure } from '../lease.ts';
import { PostgresJournal } from '../writer.ts';
import { MovingFiles } from './files.ts';
import type { MovingState } from './role.ts';

/** The rest of a lease allows for clocks that run at different rates, and for output on its way. */
const FENCE = 0.8;
/** In leases: the time between renewals, and before a failed one is repeated. */
const RENEWAL = 0.2;
const RETRY = 0.02;
/** In leases: the writer replaces a silent connection and counts as stalled; after a whole lease the term ends. */
const STALL = 0.4;
export const STALLED = 'the store has not been written for a whole lease';
const LAPSED = 'the lease could not be renewed in time';
const DEPOSED = 'another gateway has claimed the broker, or the database has lost a commit';

export interface OwnershipParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Rate-limited. */
  readonly complain: Log;
  readonly db: PostgresConnection;
  readonly lease: Lease;
  readonly leaseMs: number;
  readonly load: LoadKept;
  /** Called once, unless end() came first. */
  readonly lost: (ownership: Ownership, reason: string) => void;
}

/** A moment on both clocks, since the monotonic one stands still while a machine is suspended. */
export interface Instant {
  readonly monoMs: number;
  readonly wallMs: number;
}

export function instantOf(clock: Clock): Instant {
  return { monoMs: clock.mono(), wallMs: clock.now() };
}

export class Ownership {
  readonly tenure: Tenure;
  files: MovingFiles | null = null;
  private readonly parts: OwnershipParts;
  /** When the last successful claim or renewal was sent. */
  private renewed: Instant;
  private ended = false;
  private timer: Timer | null = null;
  private store: PostgresJournal | null = null;
  private sharing: Promise<unknown> = Promise.resolve();

  constructor(tenure: Tenure, claimed: Instant, parts: OwnershipParts) {
    this.tenure = tenure;
    this.renewed = claimed;
    this.parts = parts;
  }

  /** How long output may still leave without another renewal. */
  get leftMs(): number {
    const { clock, leaseMs } = this.parts;
    const { monoMs, wallMs } = this.renewed;
    return this.ended ? 0 : Math.max(0, FENCE * leaseMs - Math.max(clock.mono() - monoMs, clock.now() - wallMs));
  }

  /** Whether the writer gets no answer, although the lease may still be renewed over its own connection. */
  isStalled(leases = STALL): boolean {
    return (this.store?.writer.db.stalledMs ?? 0) > leases * this.parts.leaseMs;
  }

  readonly fenced = (): boolean => {
    if (this.leftMs === 0) this.lose(LAPSED);
    return this.ended;
  };

  /** Renews the lease from now on. */
  keep(): void {
    this.watch();
    void this.keepRenewing();
  }

  /** Fetches the files that move with the owner. Returns the configuration to run. */
  async begin(withKept: (kept: string | undefined) => Promise<Loaded>): Promise<Loaded> {
    const { db, load, log, leaseMs } = this.parts;
    const put = async (name: string, text: string): Promise<void> => {
      if (this.store === null) throw new Error('the store is not open');
      await this.store.writer.putFile(name, text);
    };
    const stored = await readFiles(db, this.tenure.broker, leaseMs);
    const loaded = await withKept(stored.get('kept'));
    this.files = new MovingFiles(stored, put, load);
    await this.files.fetch(loaded, log);
    return loaded;
  }

  journal(options: JournalOptions): PostgresJournal {
    const { db, leaseMs } = this.parts;
    const limitMs = Math.ceil(STALL * leaseMs);
    const deposed = (): void => this.lose(DEPOSED);
    this.store = new PostgresJournal(options, { connection: db.options, tenure: this.tenure, limitMs, deposed });
    if (this.ended) this.store.writer.abandon();
    return this.store;
  }

  /** Whether a successor would find `state()`, and this gateway may still say so. Never rejects. */
  async share(state: () => MovingState | null): Promise<boolean> {
    const sharing = this.sharing.then(async () => {
      const now = state();
      if (now !== null) await this.files?.share(now);
      return now !== null;
    });
    this.sharing = sharing.catch(() => {});
    try {
      return (await sharing) && !this.fenced();
    } catch (error) {
      this.parts.complain('error', 'STO-FAILED', { reason: errorText(error) });
      return false;
    }
  }

  end(): void {
    this.ended = true;
    this.timer?.cancel();
    this.store?.writer.abandon();
  }

  private lose(reason: string): void {
    if (this.ended) return;
    this.end();
    this.parts.lost(this, reason);
  }

  /** Ends a term whose lease lapses while nothing is sent. */
  private watch(): void {
    if (!this.fenced()) this.timer = this.parts.clock.after(Math.ceil(this.leftMs), () => this.watch());
  }

  /** Runs in the main loop, so that a gateway that hangs loses its lease. */
  private async keepRenewing(): Promise<void> {
    const { clock, lease, leaseMs, complain } = this.parts;
    for (let pause = RENEWAL; ; ) {
      await sleep(clock, pause * leaseMs);
      if (this.isStalled(1)) this.lose(STALLED);
      if (this.fenced()) return;
      const sent = instantOf(clock);
      try {
        if (!(await lease.renew(this.tenure))) this.lose(DEPOSED);
        else if (!this.fenced()) this.renewed = sent;
        pause = RENEWAL;
      } catch (error) {
        if (!this.ended) complain('error', 'CLU-DATABASE', { error: errorText(error) });
        pause = RETRY;
      }
    }
  }
}
