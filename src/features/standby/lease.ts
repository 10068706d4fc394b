// The statements by which gateways agree on a broker's owner. All times are the database's. Has no timers: the caller
// decides when to claim and to renew. Invariants: a claim succeeds only after the last lease has ended or was released,
// and raises the epoch; an owner of an earlier epoch can neither renew nor write.
import { randomUUID } from 'node:crypto';
import { version } from '../../core/base/version.ts';
import type { PostgresConnection, PostgresError } from './connection.ts';
import { RECORD_KINDS } from './records.ts';
import { migratePostgres, readFormat } from './schema.ts';

/** The right to write a broker's data. */
export interface Tenure {
  readonly broker: number;
  readonly epoch: number;
  /** Tells claims apart whose epochs are equal, because a promoted replica had missed the first. */
  readonly instance: string;
  /** The number of the last batch that is known to be committed; the writer raises it. */
  batch: number;
}

export interface LeaseSettings {
  readonly broker: string;
  readonly node: string;
  readonly leaseMs: number;
}

/** What a gateway says about itself. */
export interface NodeReport {
  /** Why it could not take over; null if it can. */
  readonly problem: string | null;
  /** What would not work after a take-over. */
  readonly warnings: readonly string[];
  /** It has rehearsed since a hand-over was asked for. */
  readonly nominated: boolean;
  /** Digests of its configuration, by key. */
  readonly sections: Readonly<Record<string, string>>;
  /** Its host name, and what it listens on as the owner. */
  readonly machine: string;
  readonly addresses: readonly string[];
}

export interface NodeStatus {
  readonly name: string;
  readonly version: string;
  /** Of its configuration. */
  readonly digest: string;
  readonly report: NodeReport;
}

export interface BrokerStatus {
  readonly id: number;
  /** Changes with the files that move with the owner. */
  readonly files: string | null;
  /** null while no lease runs. */
  readonly owner: string | null;
  readonly epoch: number;
  readonly leaseLeftMs: number;
  /** The node that is to take over. */
  readonly successor: string | null;
  /** Those that are alive. */
  readonly nodes: readonly NodeStatus[];
}

const after = (ms: string): string => `clock_timestamp() + ${ms} * interval '1 millisecond'`;

const CREATE = `INSERT INTO tidegate.broker (name) SELECT $1
  WHERE NOT EXISTS (SELECT FROM tidegate.broker WHERE name = $1) ON CONFLICT DO NOTHING`;
/** The report follows the instance's UUID, since a new column would lock the owner out during an upgrade. */
const ATTEND = `INSERT INTO tidegate.node AS n VALUES ($1, $2, $3 || $8, $4, $5, ${after('$6')})
  ON CONFLICT (broker, name) DO UPDATE
  SET instance = excluded.instance, version = $4, digest = $5, alive_until = excluded.alive_until
  WHERE left(n.instance, 36) = $3 OR n.alive_until < clock_timestamp() OR n.alive_until::text = $7 RETURNING 1`;
/** For one lease after the owner's has ended, only the successor that it named may claim. */
const CLAIM = `UPDATE tidegate.broker
  SET owner = $2, instance = $3, epoch = epoch + 1, successor = NULL, lease_end = ${after('$4')}
  WHERE id = $1 AND (instance = $3 OR lease_end <= ${after('CASE WHEN successor <> $2 THEN -$4::float8 ELSE 0 END')})
  RETURNING epoch, batch`;
/**
 * Ends the sessions that have kept a lock for $2 ms and stand in the way: those that wait for their client, as one does
 * whose machine died before the last byte of a statement, and whichever holds the row of a lease that has ended. No
 * server setting times the first kind out. To a client that is alive, this is a commit in doubt.
 */
const EVICT = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity a
  WHERE datname = current_database() AND backend_xid IS NOT NULL AND xact_start < ${after('-$2::float8')}
  AND (wait_event_type = 'Client' AND pid IN (SELECT pid FROM pg_locks
      WHERE relation IN ('tidegate.broker'::regclass, 'tidegate.node'::regclass) AND mode <> 'AccessShareLock')
    OR backend_xid = (SELECT xmax FROM tidegate.broker WHERE id = $1 AND lease_end < clock_timestamp()))`;
const OURS = 'id = $1 AND epoch = $2 AND instance = $3';
const RENEW = `UPDATE tidegate.broker SET lease_end = ${after('$4')} WHERE ${OURS} AND batch >= $5 RETURNING 1`;
const RELEASE = `UPDATE tidegate.broker SET lease_end = clock_timestamp(), instance = NULL WHERE ${OURS}`;
const STATUS = `SELECT CASE WHEN lease_end > clock_timestamp() THEN owner END AS owner, id, epoch, successor,
  greatest(0, extract(epoch FROM lease_end - clock_timestamp()) * 1000)::bigint AS "leaseLeftMs",
  (SELECT string_agg(xmin::text, ' ' ORDER BY key) FROM tidegate.record
    WHERE broker = $1 AND slot = 0 AND kind = ${RECORD_KINDS.file}) AS files,
  (SELECT coalesce(json_agg(json_build_object('name', n.name, 'version', version, 'digest', digest,
      'report', substr(n.instance, 37)::json) ORDER BY n.name), '[]')
    FROM tidegate.node n WHERE broker = $1 AND alive_until > clock_timestamp() AND length(n.instance) > 36) AS nodes
  FROM tidegate.broker WHERE id = $1`;

/** The id of a broker; null if the database has none of that name. Throws PostgresError. */
export async function findBroker(db: PostgresConnection, name: string, limitMs: number): Promise<number | null> {
  if ((await readFormat(db, limitMs)) === 0) return null;
  const rows = await db.query<{ id: number }>('SELECT id FROM tidegate.broker WHERE name = $1', [name], limitMs);
  return rows[0]?.id ?? null;
}

/** undefined if the broker's row has been deleted. Throws PostgresError. */
export async function readStatus(
  db: PostgresConnection,
  broker: number,
  limitMs: number,
): Promise<BrokerStatus | undefined> {
  return (await db.query<BrokerStatus>(STATUS, [broker], limitMs))[0];
}

/** Every method throws PostgresError. */
export class Lease {
  private readonly db: PostgresConnection;
  private readonly settings: LeaseSettings;
  private readonly instance = randomUUID();
  /** A connection that is silent for this long is replaced, in time for another renewal. */
  private readonly limitMs: number;
  private broker = 0;
  /** A statement got no answer, perhaps because of a lock. */
  private blocked = false;

  constructor(db: PostgresConnection, settings: LeaseSettings) {
    this.db = db;
    this.settings = settings;
    this.limitMs = Math.ceil(settings.leaseMs * 0.4);
  }

  /** Creates the schema and the broker's row, if they are missing, and clears the way for a claim. */
  async prepare(): Promise<void> {
    const { db, settings, limitMs } = this;
    await migratePostgres(db, limitMs);
    await this.evict();
    await db.query(CREATE, [settings.broker], limitMs);
    this.broker = (await findBroker(db, settings.broker, limitMs)) ?? 0;
  }

  /**
   * Shows this node as alive for one lease. Returns false if another process has its name.
   * @param stale a result of lastSign(); the name is taken from a process that has given no sign since
   */
  async attend(digest: string, report: NodeReport, stale: string | null = null): Promise<boolean> {
    const { node, leaseMs } = this.settings;
    const values = [node, this.instance, version, digest, leaseMs, stale, JSON.stringify(report)];
    return (await this.run(ATTEND, values)).length > 0;
  }

  /** Changes whenever the process that has this node's name calls attend(). */
  async lastSign(): Promise<string | null> {
    const select = 'SELECT alive_until::text AS sign FROM tidegate.node WHERE broker = $1 AND name = $2';
    return (await this.run<{ sign: string }>(select, [this.settings.node]))[0]?.sign ?? null;
  }

  async leave(): Promise<void> {
    await this.run('DELETE FROM tidegate.node WHERE broker = $1 AND left(instance, 36) = $2', [this.instance]);
  }

  /** Returns null while another node has the lease. Ends any earlier tenure of this process. */
  async claim(): Promise<Tenure | null> {
    const { broker, instance, settings } = this;
    const [won] = await this.run<{ epoch: number; batch: number }>(CLAIM, [settings.node, instance, settings.leaseMs]);
    return won === undefined ? null : { broker, instance, ...won };
  }

  /** Returns false if another node has claimed the broker, or the database has lost a committed batch. */
  async renew({ epoch, instance, batch }: Tenure): Promise<boolean> {
    return (await this.run(RENEW, [epoch, instance, this.settings.leaseMs, batch])).length > 0;
  }

  async release({ epoch, instance }: Tenure): Promise<void> {
    await this.run(RELEASE, [epoch, instance]);
  }

  /** Asks the owner to make way for a node; null withdraws that. */
  async nominate(successor: string | null): Promise<void> {
    await this.run('UPDATE tidegate.broker SET successor = $2 WHERE id = $1', [successor]);
  }

  status(): Promise<BrokerStatus | undefined> {
    return readStatus(this.db, this.broker, this.limitMs);
  }

  private async run<R>(text: string, values: readonly unknown[]): Promise<R[]> {
    if (this.blocked) await this.evict();
    try {
      return await this.db.query<R>(text, [this.broker, ...values], this.limitMs);
    } catch (error) {
      this.blocked = true;
      throw error;
    }
  }

  private async evict(): Promise<void> {
    // The session of another role may be out of reach.
    await this.db.query(EVICT, [this.broker, this.limitMs / 2], this.limitMs).catch((error: PostgresError) => {
      if (error.fault === 'doubt') throw error;
    });
    this.blocked = false;
  }
}
