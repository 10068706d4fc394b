// A process that shares a broker with others through PostgreSQL: a standby until it wins the lease, then the owner
// until it loses or hands it over. Run by cli/start.ts in place of a gateway. Each role gets a new gateway, so a
// take-over is a start after a crash, and nothing of a lost term stays in memory.
import { createHash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { ClusterView } from '../../admin/admin.ts';
import { sleep, within } from '../../base/clock.ts';
import { errorText, GatewayError } from '../../base/errors.ts';
import { type Log, limitLog } from '../../base/log.ts';
import type { Metrics } from '../../base/metrics.ts';
import type { Service } from '../../base/service.ts';
import { maskUrl } from '../../base/url.ts';
import type { Config, Loaded } from '../../config/config.ts';
import { memoryJournal } from '../../store/memory.ts';
import { PostgresConnection, PostgresError } from '../../store/postgres/connection.ts';
import { type BrokerStatus, Lease } from '../../store/postgres/lease.ts';
import { Gateway, type GatewayParts } from '../gateway.ts';
import { CLUSTER_METRICS } from './metrics.ts';
import { instantOf, Ownership } from './ownership.ts';
import type { ClusterRole } from './role.ts';
import { type ClusterSettings, clusterSettings } from './settings.ts';

/** How often a node shows that it is alive and looks at the lease; more often with a short lease. */
const TICK_MS = 400;
/** A process with this node's name that is silent for this many ticks counts as dead. */
const SILENT_TICKS = 4;
/** Limits for draining at a hand-over, and for telling the database about a stop. */
const DRAIN_MS = 1000;
const FAREWELL_MS = 1000;
/** The sections that the nodes of a broker must agree on. Addresses to listen on may differ. */
const SHARED = ['mqtt', 'auth', 'bridges', 'rules', 'topics', 'validation', 'quotas', 'webhook', 'sparkplug', 'preset'];

export class ClusterMember implements Service {
  private readonly parts: GatewayParts;
  private readonly settings: ClusterSettings;
  private readonly tickMs: number;
  private readonly db: PostgresConnection;
  private readonly lease: Lease;
  private readonly complain: Log;
  /** The configuration in force; a standby starts with it. */
  private loaded: Loaded;
  private digested: { readonly of: Loaded | null; readonly digest: string } = { of: null, digest: '' };
  private gateway: Gateway | null = null;
  private ownership: Ownership | null = null;
  private joined = false;
  private stopping = false;
  /** The last answer of the database, or why there is none. */
  private status: BrokerStatus | string = 'it has not answered yet';
  /** Changes of role, one after the other. */
  private line: Promise<unknown> = Promise.resolve();
  private changes = 0;
  /** After a take-over has failed, others get their turn until then. */
  private claimAtMs = 0;

  constructor(loaded: Loaded, parts: GatewayParts) {
    const { clock, log } = parts;
    this.loaded = loaded;
    this.parts = parts;
    this.settings = clusterSettings(loaded.config);
    this.tickMs = Math.min(TICK_MS, this.settings.leaseMs / 5);
    this.db = new PostgresConnection({ ...this.settings, clock });
    this.lease = new Lease(this.db, this.settings);
    this.complain = limitLog(log, () => clock.mono(), 10_000);
  }

  get ledger(): Gateway['ledger'] | undefined {
    return this.gateway?.ledger;
  }

  survives(error: unknown): boolean {
    return this.gateway?.survives(error) ?? false;
  }

  /** Throws STORE-OPEN for what only a person can mend. Waits as a standby for a database that does not answer. */
  async start(): Promise<void> {
    // Between two attempts to reach the database, nothing else keeps the process alive.
    const alive = setInterval(() => {}, this.settings.leaseMs);
    const started = this.change(async () => {
      try {
        await this.look();
        this.ownership = await this.claim();
      } catch (error) {
        if (error instanceof PostgresError && error.fault === 'doubt') this.unanswered(error);
        else throw new GatewayError('STORE-OPEN', `${maskUrl(this.settings.url)}: ${errorText(error)}`, error);
      }
      await (this.ownership === null ? this.standBy() : this.serve(this.ownership));
    });
    await started.finally(() => clearInterval(alive));
    void this.keepLooking();
  }

  async stop(deadlineMs: number): Promise<void> {
    this.stopping = true;
    // A take-over that waits for the database must not hold up the stop.
    if (this.changes > 0) await within(this.parts.clock, FAREWELL_MS, this.line);
    if (this.changes > 0) this.ownership?.end();
    await this.change(() => this.retire(deadlineMs));
    if (this.joined) await within(this.parts.clock, FAREWELL_MS, this.lease.leave());
    this.db.close();
  }

  async reload(): Promise<unknown> {
    await this.line;
    const result = await this.gateway?.reload();
    await this.settle();
    return result;
  }

  // ---- watching the lease

  private async keepLooking(): Promise<void> {
    for (;;) {
      await sleep(this.parts.clock, this.tickMs);
      if (this.stopping) return;
      try {
        await this.act(await this.look());
      } catch (error) {
        if (!this.stopping) this.unanswered(error);
      }
    }
  }

  private unanswered(error: unknown): void {
    this.status = errorText(error);
    this.complain('error', 'CLU-DATABASE', { error: this.status });
  }

  /** Shows this node as alive and reads the broker's status. Throws PostgresError. */
  private async look(): Promise<BrokerStatus> {
    const { lease } = this;
    if (!this.joined) await lease.prepare();
    if (!(await lease.attend(this.digest()))) {
      // The name may be left from a crash of this very node.
      const sign = await lease.lastSign();
      await sleep(this.parts.clock, SILENT_TICKS * TICK_MS);
      const taken = `another gateway runs as node "${this.settings.node}"; give each its own persistence.node`;
      if (!(await lease.attend(this.digest(), sign))) throw new PostgresError('unusable', taken);
    }
    const status = await lease.status();
    this.joined = status !== undefined;
    if (status === undefined) throw new PostgresError('doubt', 'the broker has been deleted from the database');
    this.status = status;
    return status;
  }

  private async act({ owner, successor, nodes }: BrokerStatus): Promise<void> {
    const { node } = this.settings;
    if (this.changes > 0 || this.stopping) return;
    if (this.ownership === null) {
      if ((owner === null || owner === node) && this.parts.clock.mono() >= this.claimAtMs)
        this.changeOrDie(() => this.takeOver());
    } else if (successor === null) void this.settle();
    else if (successor === node || !nodes.some(({ name }) => name === successor)) await this.lease.nominate(null);
    else {
      this.parts.log('warn', 'CLU-HAND-OVER', { successor });
      this.changeOrDie(() => this.retire(DRAIN_MS).then(() => this.standBy()));
    }
  }

  /** Null if another node has the lease. Throws PostgresError. */
  private async claim(): Promise<Ownership | null> {
    const { clock, log, load } = this.parts;
    const { db, lease, complain } = this;
    // A newer version may have migrated the schema meanwhile.
    await lease.prepare();
    const sent = instantOf(clock);
    const tenure = await lease.claim();
    if (tenure === null) return null;
    const lost = (ownership: Ownership, reason: string): void => {
      log('error', 'CLU-FENCED', { reason });
      this.changeOrDie(async () => {
        if (this.ownership === ownership) await this.retire(0).then(() => this.standBy());
      });
    };
    const { leaseMs } = this.settings;
    const ownership = new Ownership(tenure, sent, { clock, log, complain, db, lease, leaseMs, load, lost });
    ownership.keep();
    return ownership;
  }

  // ---- changing roles

  private change(work: () => Promise<void>): Promise<void> {
    this.changes++;
    const next = this.line.then(work).finally(() => this.changes--);
    this.line = next.catch(() => {});
    return next;
  }

  /** A process that cannot even stand by ends with the rejection, and is left to its supervisor. */
  private changeOrDie(work: () => Promise<void>): void {
    void this.change(work).then();
  }

  private async takeOver(): Promise<void> {
    const ownership = await this.claim().catch((error: unknown) => this.unanswered(error));
    if (!ownership) return;
    await this.retire(0);
    this.ownership = ownership;
    try {
      if (!this.stopping) await this.serve(ownership);
    } catch (error) {
      this.parts.log('error', 'CLU-FAILED', { error: errorText(error) });
      this.claimAtMs = this.parts.clock.mono() + this.settings.leaseMs;
      await this.retire(0);
      await this.standBy();
    }
  }

  private async serve(ownership: Ownership): Promise<void> {
    const loaded = await ownership.begin(this.loaded);
    await this.run(loaded, ownership);
    await this.settle();
    if (!ownership.fenced()) this.parts.log('warn', 'CLU-OWNER', { ...this.names(), epoch: ownership.tenure.epoch });
  }

  private async standBy(): Promise<void> {
    if (this.stopping) return;
    await this.run(this.loaded, null);
    this.parts.log('warn', 'CLU-STANDBY', this.names());
  }

  private async run(loaded: Loaded, ownership: Ownership | null): Promise<void> {
    // For the files that lie beside a database file. Whatever needs the folder reports that it is missing.
    await mkdir(dirname(loaded.config.persistence.path), { recursive: true, mode: 0o750 }).catch(() => {});
    this.gateway = new Gateway(loaded, { ...this.parts, cluster: this.roleOf(ownership) });
    this.measure(this.gateway.metrics);
    await this.gateway.start();
  }

  /** Stops the gateway, and only then gives up the lease. */
  private async retire(deadlineMs: number): Promise<void> {
    const { gateway, ownership } = this;
    if (deadlineMs > 0) await within(this.parts.clock, FAREWELL_MS, this.settle());
    this.loaded = gateway?.movingState()?.confirmed ?? this.loaded;
    await gateway?.stop(deadlineMs);
    this.gateway = null;
    this.ownership = null;
    ownership?.end();
    if (ownership !== null) await within(this.parts.clock, FAREWELL_MS, this.lease.release(ownership.tenure));
  }

  // ---- what the gateway sees

  private roleOf(ownership: Ownership | null): ClusterRole {
    return {
      role: ownership === null ? 'standby' : 'owner',
      inForce: (loaded) => (ownership === null ? { ...loaded, config: withoutService(loaded.config) } : loaded),
      journal: (options) => ownership?.journal({ ...options, path: maskUrl(this.settings.url) }) ?? memoryJournal(),
      fenced: ownership?.fenced ?? null,
      settle: async () => ownership === this.ownership && (await this.settle()),
      holdsLease: () => ownership !== null && !ownership.fenced(),
      view: () => this.view(),
      problem: () =>
        this.problem() ?? (ownership === null ? `standing by; the owner is ${this.view().owner ?? 'not known'}` : null),
      handOver: (to) => this.handOver(to),
    };
  }

  private async settle(): Promise<boolean> {
    const { gateway, ownership } = this;
    return (await ownership?.share(() => gateway?.movingState() ?? null)) ?? false;
  }

  private names(): { readonly broker: string; readonly node: string } {
    return { broker: this.settings.broker, node: this.settings.node };
  }

  private view(): ClusterView {
    const { status } = this;
    const known = typeof status === 'string' ? null : status;
    const { owner = null, epoch = 0, leaseLeftMs = 0, successor = null, nodes = [] } = known ?? {};
    return { ...this.names(), owner, epoch, leaseLeftMs, successor, nodes, problem: this.problem() };
  }

  private problem(): string | null {
    const { status } = this;
    if (typeof status === 'string') return `the database: ${status}`;
    if (new Set(status.nodes.map(({ digest }) => digest)).size > 1) return 'the gateways have different configurations';
    return status.nodes.length < 2 ? 'no other gateway is standing by' : null;
  }

  private async handOver(to: string | null): ReturnType<ClusterRole['handOver']> {
    try {
      const { owner, nodes } = await this.look();
      const standbys = nodes.map(({ name }) => name).filter((name) => name !== owner);
      const successor = to ?? (standbys.includes(this.settings.node) ? this.settings.node : standbys[0]);
      if (successor === undefined) return { refused: 'no other gateway is standing by' };
      if (!standbys.includes(successor)) return { refused: `"${successor}" is not standing by` };
      await this.lease.nominate(successor);
      return { successor };
    } catch (error) {
      return { refused: `the database: ${errorText(error)}` };
    }
  }

  /** Of the files without kept changes, which only the owner has. Secrets do not count. */
  private digest(): string {
    const of = this.gateway?.movingState()?.confirmed ?? this.digested.of ?? this.loaded;
    if (of === this.digested.of) return this.digested.digest;
    let { digest } = this.digested;
    try {
      const { masked } = this.parts.load([], '');
      const text = JSON.stringify(SHARED.map((section) => masked[section]));
      digest = createHash('sha256').update(text).digest('hex').slice(0, 12);
    } catch {
      // The files are being edited, or are valid only with the kept changes.
    }
    this.digested = { of, digest };
    return digest;
  }

  private measure(metrics: Metrics): void {
    const leftMs = (): number => this.ownership?.leftMs ?? 0;
    metrics.read(CLUSTER_METRICS.owner, () => Number(leftMs() > 0));
    metrics.read(CLUSTER_METRICS.lease, () => Math.round(leftMs()) / 1000);
    metrics.read(CLUSTER_METRICS.epoch, () => this.view().epoch);
    metrics.read(CLUSTER_METRICS.nodes, () => this.view().nodes.length);
    metrics.read(CLUSTER_METRICS.configurations, () => new Set(this.view().nodes.map(({ digest }) => digest)).size);
  }
}

/** Leaves the console, metrics, proxies and log. */
function withoutService(config: Config): Config {
  const { compat } = config.bridges.nng;
  return {
    ...config,
    listeners: [],
    bridges: { nng: { compat, pub: [], sub: [], push: [], pull: [], pair: [], req: [], rep: [] }, mqtt: [] },
    rules: [],
    webhook: null,
    plugins: [],
    presets: [],
    sparkplug: { ...config.sparkplug, enable: false },
  };
}
