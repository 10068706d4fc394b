// A standby's proof that it can take over: the prepare() of every part, over the configuration that it would serve with
// the owner's kept changes, aborted before anything is served or stored. That is repeated whenever the configuration, a
// file that it names or one of the owner's changes. Addresses and a new connection to the database can fail without
// any such sign, so they are tried once a lease.
import { hostname } from 'node:os';
import { errorText } from '../../../core/base/errors.ts';
import { nullLog } from '../../../core/base/log/log.ts';
import { stampOf } from '../../../core/base/net/tls-source.ts';
import { Addresses } from '../../../gateway/addresses.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { isRead, namedFiles } from '../../../gateway/config/named-files.ts';
import type { GatewayParts } from '../../../gateway/gateway.ts';
import { dryRun, dryStart } from '../../../gateway/installation/dry-start.ts';
import { missingPackages } from '../../../gateway/installation/packages.ts';
import { pluginFiles, tryPlugins } from '../../plugins/try-out.ts';
import { PostgresConnection, PostgresError } from '../connection.ts';
import { readFiles } from '../contents.ts';
import type { BrokerStatus, NodeReport } from '../lease.ts';
import { checkFiles, movingPaths, type StoredFiles } from './files.ts';

type RehearsalResult = Pick<NodeReport, 'problem' | 'warnings' | 'nominated'>;

export interface RehearsalParts extends GatewayParts {
  readonly db: PostgresConnection;
  readonly leaseMs: number;
  /** `own` with these kept changes. Throws like loadConfig. */
  readonly withKept: (own: Loaded, kept: string | undefined) => Promise<Loaded>;
}

export const NOT_REHEARSED: RehearsalResult = { problem: 'it has not rehearsed yet', warnings: [], nominated: false };
/** In leases: the time until an address or a login that has failed is tried again. */
const RETRY = 0.2;

export class Rehearsal {
  verdict = NOT_REHEARSED;
  /** What the parts have accepted, whatever the addresses say; null if they have not. */
  prepared: { readonly loaded: Loaded; readonly warnings: readonly string[] } | null = null;
  running: Promise<void> | null = null;
  private readonly parts: RehearsalParts;
  private stored: StoredFiles = new Map();
  /** What the parts were last prepared with. */
  private last: { own: Loaded; cues: string; files: string[]; stamp: string } | null = null;
  private dueMs = 0;

  constructor(parts: RehearsalParts) {
    this.parts = parts;
  }

  /** Rehearses if that is due. Never rejects. */
  update(own: Loaded, status: BrokerStatus): Promise<void> {
    this.running ??= this.rehearse(own, status).finally(() => {
      this.running = null;
    });
    return this.running;
  }

  /** Throws what a lone gateway would, unless only the kept changes are at fault: a standby cannot mend those. */
  async admit(own: Loaded): Promise<void> {
    const { withKept } = this.parts;
    try {
      await this.prepare(await withKept(own, this.stored.get('kept')));
    } catch {
      await this.prepare(await withKept(own, '').catch(() => own));
    }
  }

  private async rehearse(own: Loaded, status: BrokerStatus): Promise<void> {
    const { clock, log, leaseMs, withKept } = this.parts;
    const cues = JSON.stringify([status.owner, status.successor, status.files]);
    const { last } = this;
    const isSame = last?.own === own && last.cues === cues && last.stamp === stampOf(last.files);
    if (isSame && clock.mono() < this.dueMs) return;
    let [problem, pause]: [string | null, number] = [null, 1];
    const db = new PostgresConnection(this.parts.db.options);
    try {
      if (isSame && this.prepared !== null) await db.query('SELECT 1', [], leaseMs);
      else {
        this.prepared = null;
        this.last = { own, cues, files: [], stamp: '' };
        this.stored = await readFiles(db, status.id, leaseMs);
        const loaded = await withKept(own, this.stored.get('kept'));
        const files = watchedFiles(loaded);
        this.last = { own, cues, files, stamp: stampOf(files) };
        const warnings = [...(await this.prepare(loaded)), ...(await checkFiles(this.stored, loaded))];
        this.prepared = { loaded, warnings };
      }
      await this.tryAddresses(this.prepared.loaded, status);
    } catch (error) {
      problem = errorText(error);
      if (this.prepared !== null || error instanceof PostgresError) pause = RETRY;
    } finally {
      db.close();
    }
    if (problem !== null && problem !== this.verdict.problem) log('error', 'CLU-UNFIT', { reason: problem });
    this.dueMs = clock.mono() + pause * leaseMs;
    this.verdict = { problem, warnings: this.prepared?.warnings ?? [], nominated: status.successor !== null };
  }

  /** The standby's proxies have their addresses already, and an owner on this machine frees its own. */
  private async tryAddresses(loaded: Loaded, { owner, nodes }: BrokerStatus): Promise<void> {
    const report = nodes.find(({ name }) => name === owner)?.report;
    const addresses = new Addresses(nullLog, report?.machine === hostname() ? report.addresses : []);
    await dryRun([addresses], { ...loaded, config: { ...loaded.config, proxy: [] } }, this.parts);
  }

  /** Returns what would not work although the take-over succeeds. */
  private async prepare(loaded: Loaded): Promise<string[]> {
    const { config } = loaded;
    await tryPlugins(loaded);
    // The owner's accounts are not in a file yet; checkFiles() reads them.
    const file = this.stored.has('accounts') ? null : movingPaths(loaded).accounts;
    const warnings = await dryStart(loaded, file, this.parts);
    return [...warnings, ...missingPackages(config).map(({ key, message }) => `${key}: ${message}`)];
  }
}

/** What the gateway only writes is left out, since it changes all the time. */
function watchedFiles(loaded: Loaded): string[] {
  const read = namedFiles(loaded.tree).flatMap((file) => (isRead(file) ? file.path : []));
  const moving = Object.values(movingPaths(loaded)).filter((file) => file !== null);
  return [...read, ...pluginFiles(loaded), ...moving];
}
