// `tidegate doctor` for persistence.url: whether PostgreSQL answers, whether its commits survive a failure, and whether
// the standbys can take over. Only reads.
// Source: PostgreSQL manual, "Reliability and the Write-Ahead Log" and "Synchronous Replication".
import { systemClock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import type { Config } from '../../gateway/config/config.ts';
import { type Finding, Findings } from '../../tools/cli/doctor/finding.ts';
import { PostgresConnection } from './connection.ts';
import { findBroker, readStatus } from './lease.ts';
import { clusterSettings } from './part/settings.ts';
import { readFormat } from './schema.ts';

/** Longer than the 5 s that a silent first name server takes. */
const LIMIT_MS = 8000;
const SETTINGS = `SELECT current_setting('server_version_num')::int / 10000 AS major,
  current_setting('fsync')::bool AS fsync, current_setting('full_page_writes')::bool AS "fullPages",
  current_setting('autovacuum')::bool AS vacuum, current_setting('synchronous_commit') AS commits,
  current_setting('synchronous_standby_names') AS wanted,
  ARRAY(SELECT application_name FROM pg_stat_replication WHERE coalesce(state, 'streaming') = 'streaming') AS replicas,
  EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '1s') AS hangs,
  to_regnamespace('tidegate') IS NOT NULL OR has_database_privilege(current_database(), 'CREATE') AS creates`;
/** For generated columns and plan_cache_mode. */
const OLDEST = 12;

type Settings = Readonly<
  Record<'fsync' | 'fullPages' | 'vacuum' | 'hangs' | 'creates', boolean> & {
    major: number;
    commits: string;
    wanted: string;
    replicas: string[];
  }
>;

export async function checkDatabase(config: Config): Promise<Finding[]> {
  const found = new Findings('database');
  const db = new PostgresConnection({ ...clusterSettings(config), connectMs: LIMIT_MS, clock: systemClock });
  try {
    const [settings] = await db.query<Settings>(SETTINGS, [], LIMIT_MS);
    const format = await readFormat(db, LIMIT_MS);
    found.ok(`PostgreSQL ${settings.major}, ${format === 0 ? 'no schema yet' : `format ${format}`}`);
    judge(settings, found);
    judgeReplicas(settings, found);
    const broker = await findBroker(db, config.persistence.broker, LIMIT_MS);
    const status = broker === null ? undefined : await readStatus(db, broker, LIMIT_MS);
    for (const { name, report } of status?.nodes ?? []) {
      if (name === status?.owner) continue;
      if (report.problem === null) found.ok(`${name} can take over`);
      else found.fail(`${name} cannot take over: ${report.problem}`, `correct that on ${name}; it notices by itself`);
    }
  } catch (error) {
    const advice = "check persistence.url and password_file, and the server's listen_addresses and pg_hba.conf";
    found.fail(errorText(error), advice);
  } finally {
    db.close();
  }
  if (config.persistence.sync !== 'ack')
    found.warn('a take-over loses the messages of the last interval', 'set persistence.sync = "ack"');
  return found.list;
}

function judge({ major, fsync, fullPages, vacuum, creates }: Settings, found: Findings): void {
  if (major < OLDEST) found.fail('this PostgreSQL is too old', `use version ${OLDEST} or later`);
  if (!creates) found.fail('this user may not create the schema', 'make it the owner of the database');
  if (!fsync) found.fail('fsync is off: a power cut loses acknowledged messages', 'set fsync = on');
  if (!fullPages) found.warn('full_page_writes is off: a power cut may tear pages', 'set full_page_writes = on');
  if (!vacuum) found.warn('autovacuum is off: delivered messages keep their space', 'set autovacuum = on');
}

/** Compares the names, since only a privileged role sees which replicas are synchronous. */
function judgeReplicas({ commits, wanted, replicas, hangs }: Settings, found: Findings): void {
  const [, count = '1', list = wanted] = /^\s*(?:first|any)?\s*(\d+)\s*\((.*)\)\s*$/is.exec(wanted) ?? [];
  const names = Array.from(
    list.toLowerCase().matchAll(/"((?:[^"]|"")*)"|[^\s,]+/g),
    ([word, quoted]) => quoted?.replaceAll('""', '"') ?? word,
  );
  const matching = replicas.filter((name) => names.includes('*') || names.includes(name.toLowerCase()));
  const connected = replicas.join(', ') || 'none';
  const waits = names.length > 0 && commits !== 'local';
  if (waits && matching.length < Number(count))
    found.fail(
      `commits hang: synchronous_standby_names is '${wanted}', and the connected replicas are: ${connected}`,
      'start the replica, or make the application_name in its primary_conninfo match',
    );
  else if (hangs) found.fail('commits hang: the synchronous replica does not confirm them', 'see its log and its disk');
  else if (replicas.length === 0)
    found.warn('no replica: the broker stops when this server does', 'add a synchronous replica');
  else if (waits) found.ok('commits wait for a replica');
  else
    found.warn(
      'the replicas are asynchronous: promoting one loses acknowledged messages',
      'set synchronous_standby_names, and synchronous_commit = on',
    );
}
