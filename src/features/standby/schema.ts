// The schema `tidegate` of a PostgreSQL database, as a list of migrations. Never edit a released one; add another.
// Several brokers may share it. Only the function `apply` changes a broker's data, so nothing gets past the fence.
//
//   broker  one row each: who owns it, in which epoch and until when; the number of its last batch; its size
//   node    the gateways that run for a broker
//   record  everything but queued messages, as packed rows (records.ts)
//   block   queued messages, and `body` those that several queues share (../block.ts)
import { type PostgresConnection, PostgresError } from './connection.ts';

const VERSION_1 = `
CREATE TABLE tidegate.broker (
  id serial PRIMARY KEY, name text UNIQUE NOT NULL, owner text, instance text, successor text,
  epoch bigint NOT NULL DEFAULT 0, batch bigint NOT NULL DEFAULT 0, used bigint NOT NULL DEFAULT 0,
  lease_end timestamptz NOT NULL DEFAULT 'epoch') WITH (fillfactor = 20);
CREATE TABLE tidegate.node (
  broker int, name text, instance text NOT NULL, version text NOT NULL, digest text NOT NULL,
  alive_until timestamptz NOT NULL, PRIMARY KEY (broker, name)) WITH (fillfactor = 20);
CREATE TABLE tidegate.record (
  broker int, slot bigint, kind smallint, key bytea, data bytea NOT NULL,
  size int GENERATED ALWAYS AS (100 + 2 * octet_length(key) + octet_length(data)) STORED,
  PRIMARY KEY (broker, slot, kind, key));
CREATE TABLE tidegate.block (
  broker int, slot bigint, last bigint, count int NOT NULL, bytes bigint NOT NULL, sent int NOT NULL,
  queued_at bigint NOT NULL, marks bytea, bodies bytea, entries bytea NOT NULL, data bytea NOT NULL,
  size int GENERATED ALWAYS AS (120 + octet_length(entries) + octet_length(data)) STORED,
  PRIMARY KEY (broker, slot, last));
CREATE TABLE tidegate.body (
  broker int, id bigint, holders int NOT NULL, data bytea NOT NULL,
  size int GENERATED ALWAYS AS (80 + octet_length(data)) STORED, PRIMARY KEY (broker, id));
ALTER TABLE tidegate.block ALTER data SET STORAGE EXTERNAL,
  ALTER entries SET STORAGE MAIN, ALTER marks SET STORAGE MAIN;
ALTER TABLE tidegate.body ALTER data SET STORAGE EXTERNAL;

-- Writes batch number n, and returns the broker's size; NULL if the caller is not the owner or a batch is missing.
-- A batch that is there already is not applied again, but the call still commits a write: once that has reached the
-- replicas, so has the batch.
CREATE FUNCTION tidegate.apply(
  b int, e bigint, who text, n bigint, cleared bigint[],
  r_slot bigint[], r_kind smallint[], r_key bytea[], r_data bytea[],
  k_slot bigint[], k_last bigint[], k_count int[], k_bytes bigint[], k_sent int[], k_at bigint[],
  k_marks bytea[], k_bodies bytea[], k_entries bytea[], k_data bytea[],
  m_slot bigint[], m_last bigint[], m_count int[], m_bytes bigint[], m_sent int[], m_marks bytea[],
  o_id bigint[], o_holders int[], o_data bytea[], f_id bigint[], f_count int[]
) RETURNS bigint LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan AS $apply$
DECLARE
  latest bigint;
  total bigint;
BEGIN
  SELECT batch, used INTO latest, total FROM tidegate.broker WHERE id = b AND epoch = e AND instance = who FOR UPDATE;
  IF NOT FOUND OR latest < n - 1 THEN RETURN NULL; END IF;
  IF latest >= n THEN
    UPDATE tidegate.broker SET batch = latest WHERE id = b;
    RETURN total;
  END IF;
  IF cardinality(cleared) > 0 THEN
    WITH d AS (DELETE FROM tidegate.record WHERE broker = b AND slot = ANY (cleared) AND kind <= 4 RETURNING size)
    SELECT total - coalesce(sum(size), 0) INTO total FROM d;
  END IF;
  FOR i IN 1 .. cardinality(r_slot) LOOP
    WITH d AS (DELETE FROM tidegate.record
      WHERE broker = b AND slot = r_slot[i] AND kind = r_kind[i] AND key = r_key[i] RETURNING size)
    SELECT total - coalesce(sum(size), 0) INTO total FROM d;
  END LOOP;
  IF cardinality(r_slot) > 0 THEN
    WITH d AS (INSERT INTO tidegate.record
      SELECT b, * FROM unnest(r_slot, r_kind, r_key, r_data) u(s, k, y, v) WHERE v IS NOT NULL RETURNING size)
    SELECT total + coalesce(sum(size), 0) INTO total FROM d;
  END IF;
  IF cardinality(k_slot) > 0 THEN
    WITH d AS (INSERT INTO tidegate.block SELECT b, * FROM unnest(
      k_slot, k_last, k_count, k_bytes, k_sent, k_at, k_marks, k_bodies, k_entries, k_data) RETURNING size)
    SELECT total + coalesce(sum(size), 0) INTO total FROM d;
  END IF;
  FOR i IN 1 .. cardinality(m_slot) LOOP
    IF m_count[i] > 0 THEN
      UPDATE tidegate.block SET count = m_count[i], bytes = m_bytes[i], sent = m_sent[i], marks = m_marks[i]
      WHERE broker = b AND slot = m_slot[i] AND last = m_last[i];
    ELSE
      WITH d AS (DELETE FROM tidegate.block WHERE broker = b AND slot = m_slot[i] AND last = m_last[i] RETURNING size)
      SELECT total - coalesce(sum(size), 0) INTO total FROM d;
    END IF;
  END LOOP;
  IF cardinality(o_id) > 0 THEN
    WITH d AS (INSERT INTO tidegate.body SELECT b, * FROM unnest(o_id, o_holders, o_data) RETURNING size)
    SELECT total + coalesce(sum(size), 0) INTO total FROM d;
  END IF;
  FOR i IN 1 .. cardinality(f_id) LOOP
    WITH d AS (DELETE FROM tidegate.body WHERE broker = b AND id = f_id[i] AND holders <= f_count[i] RETURNING size)
    SELECT total - coalesce(sum(size), 0) INTO total FROM d;
    UPDATE tidegate.body SET holders = holders - f_count[i] WHERE broker = b AND id = f_id[i];
  END LOOP;
  UPDATE tidegate.broker SET batch = n, used = total WHERE id = b;
  RETURN total;
END $apply$;

-- The blocks of a queue from a sequence on, until they hold at least the given number of bytes.
CREATE FUNCTION tidegate.page(b int, s bigint, first bigint, most bigint)
RETURNS SETOF tidegate.block LANGUAGE plpgsql STABLE AS $page$
DECLARE
  one tidegate.block;
BEGIN
  FOR one IN SELECT * FROM tidegate.block WHERE broker = b AND slot = s AND last >= first ORDER BY last LOOP
    RETURN NEXT one;
    most := most - greatest(one.bytes, octet_length(one.data));
    EXIT WHEN most <= 0;
  END LOOP;
END $page$;
`;

const MIGRATIONS: readonly string[] = [VERSION_1];
export const POSTGRES_FORMAT = MIGRATIONS.length;

/** "TDGT": gateways that start together migrate one after the other. */
const MIGRATION_LOCK = 0x54444754;
const MIGRATION_MS = 60_000;

/** The format of the database; 0 = empty. Throws PostgresError, also for a newer one. */
export async function readFormat(db: PostgresConnection, limitMs: number): Promise<number> {
  const exists = "SELECT to_regclass('tidegate.format') IS NOT NULL AS known";
  const [{ known }] = await db.query<{ known: boolean }>(exists, [], limitMs);
  if (!known) return 0;
  const latest = 'SELECT coalesce(max(version), 0) AS version FROM tidegate.format';
  const [{ version }] = await db.query<{ version: number }>(latest, [], limitMs);
  if (version <= POSTGRES_FORMAT) return version;
  const text = `it has format ${version}, this version knows up to ${POSTGRES_FORMAT}: a newer Tidegate wrote it`;
  throw new PostgresError('unusable', text);
}

/** Brings the schema up to date, each step in one statement. Throws PostgresError. */
export async function migratePostgres(db: PostgresConnection, limitMs: number): Promise<void> {
  for (let version = await readFormat(db, limitMs); version < POSTGRES_FORMAT; version++) {
    const step = `DO $step$ BEGIN
      PERFORM pg_advisory_xact_lock(${MIGRATION_LOCK});
      IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'tidegate') THEN CREATE SCHEMA tidegate; END IF;
      CREATE TABLE IF NOT EXISTS tidegate.format (version int PRIMARY KEY, applied_at timestamptz DEFAULT now());
      INSERT INTO tidegate.format VALUES (${version + 1}) ON CONFLICT DO NOTHING;
      IF FOUND THEN ${MIGRATIONS[version]} END IF;
    END $step$`;
    await db.query(step, [], MIGRATION_MS);
  }
}
