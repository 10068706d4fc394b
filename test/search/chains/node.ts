// One gateway of a chain, with the store that outlives it: the disk of disk.ts, or a real PostgreSQL.
import { randomUUID } from 'node:crypto';
import type { Clock } from '../../../src/core/base/clock.ts';
import { PostgresConnection } from '../../../src/features/standby/connection.ts';
import { Lease, type Tenure } from '../../../src/features/standby/lease.ts';
import type { ClusterRole } from '../../../src/features/standby/part/role.ts';
import type { Gateway } from '../../../src/gateway/gateway.ts';
import { Disk } from '../model/disk.ts';
import type { Build } from './build.ts';

const HOUR_MS = 3_600_000;
const STOP_MS = 5000;

/** One run of a gateway, from its start to its kill or stop. */
export interface Life {
  readonly gateway: Gateway;
  readonly hangUps: (() => unknown)[];
  state: 'starting' | 'running' | 'stopping' | 'over';
}

export interface ChainDrop {
  readonly reason: string;
  /** "" if unknown. */
  readonly topic: string;
  readonly receiver: string;
  readonly count: number;
}

export class ChainNode {
  /** Its state also holds for PostgreSQL, which reports a full disk like any other failure. */
  readonly disk = new Disk();
  /** Statements that PostgreSQL has yet to answer. The fake clock waits for them. */
  readonly statements = new Set<Promise<unknown>>();
  readonly postgres: { readonly db: PostgresConnection; readonly lease: Lease } | null = null;
  /** Gets what any of its lives counts before its kill. */
  onDrop: (drop: ChainDrop) => void = () => {};
  /** How long a commit of SQLite takes. */
  commitMs = 0;
  declare life: Life;
  private readonly build: Build;
  private readonly load: () => ReturnType<Build['loadConfig']>;
  private readonly clock: Clock;
  /** The steps of the writer that wait for a slow commit, and when the last is due. */
  private readonly writing = { steps: 0, untilMs: 0 };

  constructor(build: Build, file: string, clock: Clock, url?: string) {
    this.build = build;
    this.load = () => build.loadConfig({ file, env: {}, cwd: '/' });
    this.disk.fillsDisk = true;
    this.disk.inTurn = (commits, step) =>
      this.write(commits && this.life.state === 'running' ? this.commitMs : 0, step);
    this.clock = clock;
    if (url === undefined) return;
    const db = new PostgresConnection({ url, passwordFile: null, clock, connectMs: HOUR_MS });
    this.postgres = { db, lease: new Lease(db, { broker: randomUUID(), node: 'chain', leaseMs: HOUR_MS }) };
  }

  /** Whether the gateway has found out that its store takes no messages. */
  get degraded(): boolean {
    return this.life.gateway.metrics.value('tidegate_store_ok') === 0;
  }

  async start(prepare: (life: Life) => void): Promise<void> {
    const { clock, load } = this;
    const log = (...line: unknown[]): unknown =>
      process.env.CHAIN_LOG && console.log(clock.mono(), JSON.stringify(line));
    const parts = { log, clock, load, relog: () => {}, cluster: await this.claim() };
    const gateway = this.build.createGateway(load(), parts);
    const life: Life = { gateway, hangUps: [], state: 'starting' };
    this.life = life;
    prepare(life);
    const { drops } = gateway.metrics;
    const report = drops.report.bind(drops);
    drops.report = (reason, topic, source, receiver, count = 1) => {
      report(reason, topic, source, receiver, count);
      if (life.state !== 'over') this.onDrop({ reason, topic, receiver, count });
    };
    await this.disk.mount(() => gateway.start());
    this.life.state = 'running';
  }

  /** As for SIGTERM. Its peers go on until it has ended. */
  async stop(): Promise<void> {
    this.life.state = 'stopping';
    await this.life.gateway.stop(STOP_MS);
    await this.kill();
  }

  async reload(): Promise<void> {
    const result = await this.life.gateway.reload();
    if (!result.ok) throw new Error(`the reload was refused: ${JSON.stringify(result)}`);
  }

  /** From here on, nothing that the gateway does reaches its store or a peer. Resolves when it has shut down. */
  async kill(): Promise<void> {
    const { life } = this;
    life.state = 'over';
    this.disk.cut();
    await Promise.all([life.gateway.stop(0), ...life.hangUps.map((hangUp) => hangUp())]);
  }

  close(): void {
    this.postgres?.db.close();
    this.disk.close();
  }

  private write(takesMs: number, step: () => void): void {
    const { writing, clock } = this;
    if (takesMs === 0 && writing.steps === 0) {
      step();
      return;
    }
    writing.steps++;
    writing.untilMs = Math.max(writing.untilMs, Math.ceil(clock.mono())) + takesMs;
    clock.after(writing.untilMs - clock.mono(), () => {
      writing.steps--;
      step();
    });
  }

  /** Makes the next gateway the owner of the broker in PostgreSQL, without a standby. A start is never failed. */
  private async claim(): Promise<ClusterRole | undefined> {
    const { postgres, build, statements } = this;
    if (postgres === null) return undefined;
    await postgres.lease.prepare();
    const tenure = (await postgres.lease.claim()) as Tenure;
    const journal: ClusterRole['journal'] = (options) => {
      const owner = { connection: postgres.db.options, tenure, limitMs: HOUR_MS, deposed: () => {} };
      const made = new build.PostgresJournal(options, owner);
      // The time of the database is real, and would fall behind.
      Object.defineProperty(made, 'steadyMs', { get: () => this.clock.steady(), set: () => {} });
      const { db } = made.writer;
      const query = db.query.bind(db);
      db.query = ((...statement: Parameters<typeof query>) => {
        const state = statement[3] === 'apply' ? this.life.state : 'starting';
        if (state === 'over') return Promise.resolve([{ used: 0 }]);
        if (state !== 'starting' && this.disk.state !== 'ok')
          return Promise.reject(new build.PostgresError('failed', 'fault on demand'));
        const answer = query(...statement);
        const ended: Promise<unknown> = answer.catch(() => {}).then(() => statements.delete(ended));
        statements.add(ended);
        return answer;
      }) as typeof query;
      return made;
    };
    return {
      inForce: (loaded) => loaded,
      admit: async (_) => {},
      journal,
      fenced: null,
      problem: () => null,
    } as ClusterRole;
  }
}
