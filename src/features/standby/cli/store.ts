// `tidegate store` for a broker in PostgreSQL. check and export read one snapshot, so the broker may run meanwhile;
// import takes the lease, and is refused while a gateway has it.
import type { Writable } from 'node:stream';
import { systemClock } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { PageDecoder } from '../../../core/store/format/block.ts';
import type { JournalOptions } from '../../../core/store/journal/options.ts';
import type { Journal, Restored, StoredMessage } from '../../../core/store/store.ts';
import { entryLine, linesOf } from '../../../tools/cli/store/lines.ts';
import { PostgresConnection, PostgresError } from '../connection.ts';
import { READ_MS, readContents, readFiles, readPage } from '../contents.ts';
import { findBroker, Lease, readStatus } from '../lease.ts';
import { readFormat } from '../schema.ts';
import { PostgresJournal } from '../writer.ts';

export interface PostgresPlace {
  readonly url: string;
  readonly broker: string;
  readonly passwordFile: string | null;
  /** Says what an export or import leaves behind. */
  readonly note: (text: string) => void;
}

const CONNECT_MS = 10_000;
const LEASE_MS = 30_000;
const PAGE_BYTES = 1024 * 1024;

interface Snapshot {
  readonly format: number;
  readonly nowMs: number;
  readonly restored: Restored;
  /** Whether a gateway serves the broker, or stands by for it. */
  readonly isRunning: boolean;
  readonly files: ReadonlyMap<string, string>;
  /** Every queued message, with its queue's key. */
  entries(): AsyncIterable<[string, StoredMessage]>;
}

async function connected<T>(place: PostgresPlace, work: (db: PostgresConnection) => Promise<T>): Promise<T> {
  let db: PostgresConnection | undefined;
  try {
    db = new PostgresConnection({ ...place, clock: systemClock, connectMs: CONNECT_MS });
    return await work(db);
  } catch (error) {
    if (!(error instanceof PostgresError)) throw error;
    throw new GatewayError('STORE-OPEN', `${maskUrl(place.url)}: ${errorText(error)}`, error);
  } finally {
    db?.close();
  }
}

/** Returns what could not be read. */
function inspect(place: PostgresPlace, work: (snapshot: Snapshot) => Promise<void>): Promise<string[]> {
  return connected(place, async (db) => {
    const broker = await findBroker(db, place.broker, READ_MS);
    if (broker === null) throw new PostgresError('unusable', `it has no broker named "${place.broker}"`);
    await db.snapshot(READ_MS);
    const { restorer, extents, nowMs } = await readContents(db, broker);
    const faults = restorer.skipped > 0 ? [`${restorer.skipped} rows are invalid`] : [];
    async function* entries(id: number): AsyncIterable<[string, StoredMessage]> {
      const decoder = new PageDecoder();
      for (const [key, slot] of restorer.slots) {
        const top = extents.get(slot)?.top ?? -1;
        for (let from = 0, last = false; !last; ) {
          const { page } = await readPage(db, id, { slot, from, maxBytes: PAGE_BYTES, top }, READ_MS);
          if (page.damaged > 0) faults.push(`${page.damaged} queued messages from ${from} on fail their checksum`);
          for (const entry of decoder.decode(page, from)) yield [key, entry];
          ({ next: from, last } = page);
        }
      }
    }
    await work({
      format: await readFormat(db, READ_MS),
      nowMs,
      restored: restorer.finish(),
      isRunning: ((await readStatus(db, broker, READ_MS))?.nodes.length ?? 0) > 0,
      files: await readFiles(db, broker, READ_MS),
      entries: () => entries(broker),
    });
    return faults;
  });
}

/** Prints what the broker holds; returns false if any of it is damaged. */
export async function checkPostgres(place: PostgresPlace, out: Writable): Promise<boolean> {
  const faults = await inspect(place, async ({ format, restored: { sessions, retained, queues }, entries }) => {
    const counts = { format, session: sessions.length, retained: retained.length, queued: 0, spool: 0 };
    for await (const [key] of entries()) counts[queues.has(key) ? 'spool' : 'queued']++;
    for (const [name, count] of Object.entries(counts)) out.write(`${name.padEnd(14)}${count}\n`);
  });
  out.write(faults.length === 0 ? 'ok\n' : faults.map((fault) => `damaged: ${fault}\n`).join(''));
  return faults.length === 0;
}

/** Passes the broker's lines to `write`. Returns what could not be read. */
export function readPostgres(
  place: PostgresPlace,
  write: (lines: AsyncIterable<string>) => Promise<void>,
): Promise<string[]> {
  async function* textOf({ nowMs, restored, isRunning, entries }: Snapshot): AsyncIterable<string> {
    // The clients of a running gateway use their QoS 2 packet ids again: see store/sqlite/copy-mark.ts.
    const sessions = restored.sessions.map((one) => ({ ...one, queue: [], inbound: isRunning ? [] : one.inbound }));
    const dump = { sessions, retained: restored.retained, queues: new Map() };
    const noted = { steadyMs: nowMs, wallMs: systemClock.now(), boot: systemClock.boot() };
    for (const line of linesOf(dump, noted)) yield `${JSON.stringify(line)}\n`;
    for await (const [key, entry] of entries()) yield `${JSON.stringify(entryLine(key, entry))}\n`;
  }
  return inspect(place, (snapshot) => {
    const left = userFiles(snapshot.files);
    if (left !== '') place.note(`not exported: ${left}. The gateway that owned the broker last has them as files`);
    return write(textOf(snapshot));
  });
}

function userFiles(files: ReadonlyMap<string, string>): string {
  return [files.get('accounts') && 'accounts', files.get('kept') && 'kept changes'].filter(Boolean).join(' and ');
}

/** Runs `work` with a journal that owns the broker. `work` must call `imported` if it succeeds, and close it. */
export function owning<T>(
  place: PostgresPlace,
  options: JournalOptions,
  work: (journal: Journal, imported: (wasEmpty: boolean) => Promise<void>) => Promise<T>,
): Promise<T> {
  return connected(place, async (db) => {
    const lease = new Lease(db, { broker: place.broker, node: 'store import', leaseMs: LEASE_MS });
    await lease.prepare();
    const tenure = (await lease.status())?.nodes.length === 0 ? await lease.claim() : null;
    if (tenure === null) throw new PostgresError('unusable', 'the broker is in use; stop its gateways first');
    const postgres = { connection: db.options, tenure, limitMs: LEASE_MS, deposed: (): void => {} };
    const journal = new PostgresJournal(options, postgres);
    const renewing = systemClock.every(LEASE_MS / 5, () => {
      lease.renew(tenure).catch(() => journal.writer.abandon());
    });
    // The timers of a writer that waits for its database do not keep the process alive.
    const alive = setInterval(() => {}, LEASE_MS);
    const imported = async (wasEmpty: boolean): Promise<void> => {
      const files = await readFiles(db, tenure.broker, READ_MS);
      const had = userFiles(files);
      if (!wasEmpty && had !== '') return place.note(`the broker keeps its ${had}; they replace those of each gateway`);
      // They are from a trial, and would replace those of the site that moves in.
      for (const name of files.keys()) await journal.writer.putFile(name, null);
      if (had !== '') place.note(`the empty broker's ${had} are dropped; its last owner still has them as files`);
      place.note('an export has no accounts or kept changes: start the gateway that has them first');
    };
    try {
      return await work(journal, imported);
    } finally {
      renewing.cancel();
      clearInterval(alive);
      await lease.release(tenure).catch(() => {});
    }
  });
}
