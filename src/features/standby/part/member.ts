// A process that shares a broker with others through PostgreSQL: a standby until it wins the lease, then the owner
// until it loses or hands it over. Runs in place of a gateway. Each role gets a new gateway, so a take-over is a start
// after a crash, and nothing of a lost term stays in memory.

import { mkdir } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { sleep, type Timer, within } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { type Log, limitLog } from '../../../core/base/log/log.ts';
import type { Metrics } from '../../../core/base/metrics.ts';
import { Mutex } from '../../../core/base/mutex.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { withoutReceivers } from '../../../core/base/receivers.ts';
import type { Service } from '../../../core/base/service.ts';
import { memoryJournal } from '../../../core/store/memory.ts';
import { addressKeys } from '../../../gateway/addresses.ts';
import { startsWith } from '../../../gateway/changes/saved.ts';
import type { Config, Loaded } from '../../../gateway/config/config.ts';
import { keptPath } from '../../../gateway/edits/kept.ts';
import { Gateway, type GatewayParts } from '../../../gateway/gateway.ts';
import type { ClusterView } from '../../../tools/admin/admin.ts';
import { PostgresConnection, PostgresError } from '../connection.ts';
import { type BrokerStatus, Lease, type NodeStatus } from '../lease.ts';
import { digestOf, problemsOf, sectionsOf } from './comparison.ts';
import type { MovingFiles } from './files.ts';
import { StandbyLogins } from './logins.ts';
import { CLUSTER_METRICS } from './metrics.ts';
import { instantOf, Ownership, STALLED } from './ownership.ts';
import { NOT_REHEARSED, Rehearsal, type RehearsalParts } from './rehearsal.ts';
import type { ClusterRole } from './role.ts';
import { type ClusterSettings, clusterSettings } from './settings.ts';

/** How often a node shows that it is alive and looks at the lease; more often with a short lease. */
const TICK_MS = 400;
/** A process with this node's name that is silent for this many ticks counts as dead. */
const SILENT_TICKS = 4;
/** Limits for draining at a hand-over, and for telling the database about a stop. */
const DRAIN_MS = 1000;
const GRACE_MS = 1000;
/** How many ticks a hand-over waits for its successor's rehearsal. */
const REHEARSAL_TICKS = 40;

export class ClusterMember implements Service {
  private readonly parts: GatewayParts;
  private readonly settings: ClusterSettings;
  private readonly tickMs: number;
  private readonly db: PostgresConnection;
  private readonly lease: Lease;
  private readonly complain: Log;
  /** The configuration in force: a standby starts with it, and a take-over lays the kept changes over it. */
  private loaded: Loaded;
  /** From the end of the last term. */
  private served: MovingFiles['shared'] = null;
  private described: { readonly of: Loaded; readonly sections: Record<string, string> } | null = null;
  /** These two are new for each time as a standby. */
  private rehearsal: Rehearsal;
  private logins: StandbyLogins;
  /** Until the requests for a hand-over are answered; a change of role would close their connections. */
  private answering: Promise<unknown> = Promise.resolve();
  private gateway: Gateway | null = null;
  private ownership: Ownership | null = null;
  private joined = false;
  private stopping = false;
  /** The last answer of the database, or why there is none. */
  private status: BrokerStatus | string = 'it has not answered yet';
  /** Changes of role, one after the other. */
  private readonly changing = new Mutex();
  private changes = 0;
  /** After a take-over has failed, others get their turn until then. */
  private claimAtMs = 0;
  private standbyRetry: Timer | null = null;
  /** Only the first gateway of the process stands in for a start that has failed. */
  private fallback: GatewayParts['fallback'];

  constructor(loaded: Loaded, parts: GatewayParts) {
    const { clock, log } = parts;
    this.loaded = loaded;
    this.parts = parts;
    this.fallback = parts.fallback;
    this.settings = clusterSettings(loaded.config);
    this.tickMs = Math.min(TICK_MS, this.settings.leaseMs / 5);
    this.db = new PostgresConnection({ ...this.settings, clock });
    this.lease = new Lease(this.db, this.settings);
    this.complain = limitLog(log, () => clock.mono(), 10_000);
    this.rehearsal = new Rehearsal(this.standbyParts());
    this.logins = new StandbyLogins(this.standbyParts());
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
        await this.rehearsal.update(this.loaded, await this.look());
        if (this.rehearsal.prepared !== null) this.ownership = await this.claim();
        // The others learn the verdict before this gateway says that it has started.
        await this.look();
      } catch (error) {
        if (error instanceof PostgresError && error.fault === 'doubt') this.unanswered(error);
        else throw new GatewayError('STORE-OPEN', `${maskUrl(this.settings.url)}: ${errorText(error)}`, error);
      }
      if (this.rehearsal.prepared === null) await this.rehearsal.admit(this.loaded);
      await (this.ownership === null ? this.standBy() : this.serve(this.ownership));
    });
    await started.finally(() => clearInterval(alive));
    void this.keepLooking();
  }

  async stop(deadlineMs: number): Promise<void> {
    this.stopping = true;
    // A take-over that waits for the database must not hold up the stop.
    if (this.changes > 0) await within(this.parts.clock, GRACE_MS, this.changing.idle());
    if (this.changes > 0) this.ownership?.end();
    await this.change(() => this.retire(deadlineMs));
    if (this.joined) await within(this.parts.clock, GRACE_MS, this.lease.leave());
    this.db.close();
  }

  async reload(): Promise<unknown> {
    await this.changing.idle();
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
    if (!(await this.attend())) {
      // The name may be left from a crash of this very node.
      const sign = await lease.lastSign();
      await sleep(this.parts.clock, SILENT_TICKS * TICK_MS);
      const taken = `another gateway runs as node "${this.settings.node}"; give each its own persistence.node`;
      if (!(await this.attend(sign))) throw new PostgresError('unusable', taken);
    }
    const status = await lease.status();
    this.joined = status !== undefined;
    if (status === undefined) throw new PostgresError('doubt', 'the broker has been deleted from the database');
    this.status = status;
    return status;
  }

  private attend(stale?: string | null): Promise<boolean> {
    this.loaded = this.gateway?.movingState()?.confirmed ?? this.loaded;
    const { loaded } = this;
    if (this.described?.of !== loaded) this.described = { of: loaded, sections: sectionsOf(this.withoutKept()) };
    const { sections } = this.described;
    const report = { ...this.rehearsal.verdict, sections, machine: hostname(), addresses: addressKeys(loaded.config) };
    return this.lease.attend(digestOf(sections), report, stale);
  }

  private async act(status: BrokerStatus): Promise<void> {
    const { owner, successor, nodes } = status;
    const { node } = this.settings;
    if (this.changes > 0 || this.stopping) return;
    const next = nodes.find(({ name }) => name === successor && name !== node);
    if (this.ownership === null) {
      void this.logins.update(this.loaded, async () => status);
      const { problem } = this.rehearsal.verdict;
      const isDue = (owner === null || owner === node) && this.parts.clock.mono() >= this.claimAtMs;
      if (isDue && problem === null) this.changeOrDie(() => this.takeOver());
      else void this.rehearsal.update(this.loaded, status);
      if (isDue && problem !== null && problem !== NOT_REHEARSED.problem)
        this.complain('error', 'CLU-FAILED', { error: problem });
    } else if (successor === null || next?.report.nominated === false) void this.settle();
    else if (next === undefined || next.report.problem) await this.lease.nominate(null);
    else {
      this.parts.log('warn', 'CLU-HAND-OVER', { successor });
      this.changeOrDie(() => this.stepDown(DRAIN_MS));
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
      if (reason === STALLED) this.claimAtMs = clock.mono() + this.settings.leaseMs;
      this.changeOrDie(async () => {
        if (this.ownership === ownership) await this.stepDown(0);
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
    return this.changing.run(() => work().finally(() => this.changes--));
  }

  /** After an unexpected failure the role is unknown: the process ends, and is left to its supervisor. */
  private changeOrDie(work: () => Promise<void>): void {
    void this.change(work).then();
  }

  private async takeOver(): Promise<void> {
    const ownership = await this.claim().catch((error: unknown) => this.unanswered(error));
    if (!ownership) return;
    // It may be trying an address.
    await within(this.parts.clock, GRACE_MS, this.rehearsal.running ?? Promise.resolve());
    await this.retire(0);
    this.ownership = ownership;
    try {
      if (!this.stopping) await this.serve(ownership);
    } catch (error) {
      this.parts.log('error', 'CLU-FAILED', { error: errorText(error) });
      this.claimAtMs = this.parts.clock.mono() + this.settings.leaseMs;
      await this.stepDown(0);
    }
  }

  /** A standby's gateway may fail to start, as with a spoiled certificate. The node then stands by without one. */
  private async stepDown(deadlineMs: number): Promise<void> {
    await this.retire(deadlineMs);
    try {
      await this.standBy();
    } catch (error) {
      this.parts.log('error', 'CLU-STANDBY-FAILED', { error: errorText(error) });
      await this.retire(0);
      const again = async (): Promise<void> => (this.gateway === null ? this.stepDown(0) : undefined);
      this.standbyRetry = this.parts.clock.after(this.settings.leaseMs, () => this.changeOrDie(again));
      this.standbyRetry.keepAlive?.();
    }
  }

  private async serve(ownership: Ownership): Promise<void> {
    const loaded = await ownership.begin((kept) => this.withKept(this.loaded, kept));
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
    this.gateway = new Gateway(loaded, { ...this.parts, fallback: this.fallback, cluster: this.roleOf(ownership) });
    this.fallback = undefined;
    this.measure(this.gateway.metrics);
    await this.gateway.start();
  }

  /** Stops the gateway, and only then gives up the lease. */
  private async retire(deadlineMs: number): Promise<void> {
    const { gateway, ownership } = this;
    this.standbyRetry?.cancel();
    await within(this.parts.clock, GRACE_MS, this.answering);
    if (deadlineMs > 0) await within(this.parts.clock, GRACE_MS, this.settle());
    this.loaded = gateway?.movingState()?.confirmed ?? this.loaded;
    await gateway?.stop(deadlineMs);
    this.gateway = null;
    this.ownership = null;
    if (ownership === null) return;
    ownership.end();
    this.served = ownership.files?.shared ?? this.served;
    this.rehearsal = new Rehearsal(this.standbyParts());
    this.logins = new StandbyLogins(this.standbyParts());
    await within(this.parts.clock, GRACE_MS, this.lease.release(ownership.tenure));
  }

  // ---- the configuration

  /** Never reads the files again: they may be half edited, or have been refused. Throws like loadConfig. */
  private async withKept(own: Loaded, kept: string | undefined): Promise<Loaded> {
    if (this.served?.loaded === own && this.served.kept === (kept ?? '')) return own;
    if (kept && keptPath(own) === null)
      throw new Error('the broker has kept changes, which need a gateway with a configuration file');
    return startsWith(this.parts.load([], kept, own.insteadOf ?? own));
  }

  /** For comparing the nodes, since only the owner has the kept changes. */
  private withoutKept(): Loaded {
    try {
      return this.parts.load([], '', this.loaded);
    } catch {
      // The files are valid only with them.
      return this.loaded;
    }
  }

  private standbyParts(): RehearsalParts {
    const { db, parts, settings } = this;
    return { ...parts, db, leaseMs: settings.leaseMs, withKept: (own, kept) => this.withKept(own, kept) };
  }

  // ---- what the gateway sees

  private roleOf(ownership: Ownership | null): ClusterRole {
    return {
      role: ownership === null ? 'standby' : 'owner',
      inForce: (loaded) => (ownership === null ? { ...loaded, config: withoutService(loaded.config) } : loaded),
      admit: async (loaded) => (ownership === null ? this.rehearsal.admit(loaded) : undefined),
      journal: (options) => ownership?.journal({ ...options, path: maskUrl(this.settings.url) }) ?? memoryJournal(),
      logins: () => (ownership === null ? this.logins.config : null),
      followOwner: async () => (ownership === null ? this.followOwner() : undefined),
      fenced: ownership?.fenced ?? null,
      settle: async () => ownership === this.ownership && (await this.settle()),
      holdsLease: () => ownership !== null && !ownership.fenced(),
      isStalled: () => ownership?.isStalled() ?? false,
      view: () => this.view(),
      problem: () => this.problem(),
      handOver: (to) => {
        const answer = this.handOver(to);
        this.answering = Promise.all([this.answering, answer]).then(() => sleep(this.parts.clock, 0));
        return answer;
      },
    };
  }

  /** The owner may have revoked a login since the last tick. */
  private async followOwner(): Promise<void> {
    const own = this.gateway?.movingState()?.confirmed ?? this.loaded;
    // Only the wait for a silent database is limited. A change that it has reported is read, however long that takes.
    await this.logins.refresh(own, async () => {
      let status: BrokerStatus | undefined;
      const ask = async (): Promise<void> => {
        status = await this.lease.status();
      };
      if (typeof this.status !== 'string') await within(this.parts.clock, GRACE_MS, ask());
      return status;
    });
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
    const { owner = null, epoch = 0, leaseLeftMs = 0, successor = null } = known ?? {};
    const nodes = (known?.nodes ?? []).map(({ report, ...node }) => {
      const verdict = node.name === owner ? null : report;
      return { ...node, canTakeOver: verdict && verdict.problem === null, reason: verdict?.problem ?? null };
    });
    return { ...this.names(), owner, epoch, leaseLeftMs, successor, nodes, problem: this.problem() };
  }

  private problem(): string | null {
    const { status } = this;
    return typeof status === 'string' ? `the database: ${status}` : problemsOf(status).join('; ') || null;
  }

  private async handOver(to: string | null): ReturnType<ClusterRole['handOver']> {
    try {
      const { owner, nodes } = await this.look();
      const { node } = this.settings;
      const standbys = nodes.filter(({ name }) => name !== owner);
      const named = standbys.find(({ name }) => name === (to ?? node));
      if (to !== null && named === undefined) return { refused: `"${to}" is not standing by` };
      const next = named ?? standbys.find(({ report }) => !report.problem) ?? standbys[0];
      if (next === undefined) return { refused: 'no other gateway is standing by' };
      const problem = await this.nominate(next);
      return problem === null ? { successor: next.name } : { refused: `${next.name} cannot take over: ${problem}` };
    } catch (error) {
      return { refused: `the database: ${errorText(error)}` };
    }
  }

  /** A nomination makes the standby rehearse again, and the owner waits for that. Returns why it was withdrawn. */
  private async nominate({ name }: NodeStatus): Promise<string | null> {
    await this.lease.nominate(name);
    let problem = 'it has not rehearsed in time';
    for (let n = 0; n < REHEARSAL_TICKS; n++) {
      const { owner, successor, nodes } = await this.look();
      const report = nodes.find((node) => node.name === name)?.report;
      if (owner === name || (report?.nominated && report.problem === null)) return null;
      if (report === undefined || report.nominated || successor !== name) {
        problem = report?.problem ?? 'it has left, or another hand-over was asked for';
        break;
      }
      await sleep(this.parts.clock, this.tickMs / 2);
    }
    await this.lease.nominate(null);
    return problem;
  }

  private measure(metrics: Metrics): void {
    const leftMs = (): number => this.ownership?.leftMs ?? 0;
    metrics.read(CLUSTER_METRICS.owner, () => Number(leftMs() > 0));
    metrics.read(CLUSTER_METRICS.lease, () => Math.round(leftMs()) / 1000);
    metrics.read(CLUSTER_METRICS.epoch, () => this.view().epoch);
    metrics.read(CLUSTER_METRICS.nodes, () => this.view().nodes.length);
    metrics.read(CLUSTER_METRICS.canTakeOver, () => {
      const { node, owner, nodes } = this.view();
      const standbys = nodes.filter(({ name }) => (node === owner ? name !== node : name === node));
      return Number(standbys.some(({ canTakeOver }) => canTakeOver !== false));
    });
    metrics.read(CLUSTER_METRICS.configurations, () => new Set(this.view().nodes.map(({ digest }) => digest)).size);
  }
}

/** Leaves the console, metrics, proxies and log. */
function withoutService(config: Config): Config {
  const { compat } = config.bridges.nng;
  return {
    ...withoutReceivers(config),
    listeners: [],
    // Only the rehearsal reads their files, so that a standby stays up to report what is wrong with them.
    auth: {
      ...config.auth,
      passwordFile: null,
      aclFile: null,
      scramFile: null,
      dynamicSecurity: null,
      jwt: null,
      ldap: null,
      httpAuth: null,
    },
    validation: [],
    bridges: { nng: { compat, pub: [], sub: [], push: [], pull: [], pair: [], req: [], rep: [] }, mqtt: [] },
    rules: [],
    plugins: [],
    presets: [],
    site: null,
  };
}
