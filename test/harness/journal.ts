// A durable journal for tests, in its own folder, with the writer bundled once per process and the log captured.
// crashCopy() simulates a crash by copying the files while the journal is still open.
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type BuildOptions, build, buildSync, type PluginBuild } from 'esbuild';
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import type { MsgId } from '../../src/core/base/log/messages.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import { Hold, Message, type Origin } from '../../src/core/mqtt/message.ts';
import type { Qos } from '../../src/core/mqtt/packet.ts';
import type { Properties } from '../../src/core/mqtt/property.ts';
import { storedSize } from '../../src/core/mqtt/queued.ts';
import { SESSION } from '../../src/core/store/format/records.ts';
import type { JournalOptions } from '../../src/core/store/journal/options.ts';
import { sqliteJournal } from '../../src/core/store/sqlite/sqlite.ts';
import type {
  Journal,
  QueuedState,
  QueuePage,
  Restored,
  RestoredSession,
  StoredMessage,
  StoredSession,
  StoredSubscription,
} from '../../src/core/store/store.ts';
import type { FakeClock } from './clock.ts';
import { tempFolder } from './folders.ts';

let bundled: URL | null = null;

const BUNDLE = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  logLevel: 'silent',
  write: false,
} as const satisfies BuildOptions;

const WRITER = resolve(import.meta.dirname, '../../src/core/store/sqlite/worker.ts');

/**
 * Writes a bundle inside the project, so that it finds libsql. It is named by its content, so repeated builds share one
 * file.
 */
function kept(name: string, result: { outputFiles: { text: string }[] }): string {
  const { text } = result.outputFiles[0];
  const folder = resolve(import.meta.dirname, '../../node_modules/.cache/tidegate');
  const file = join(folder, `${name}-${createHash('sha256').update(text).digest('hex').slice(0, 16)}.mjs`);
  if (existsSync(file)) return file;
  mkdirSync(folder, { recursive: true });
  writeFileSync(`${file}.${process.pid}`, text);
  renameSync(`${file}.${process.pid}`, file);
  return file;
}

/** The writer as one JavaScript file: threads start ten times faster than through a TypeScript loader. */
export function writerBundle(): URL {
  bundled ??= pathToFileURL(kept('writer', buildSync({ ...BUNDLE, external: ['libsql'], entryPoints: [WRITER] })));
  return bundled;
}

/** A writer whose commits fail on demand (failing-driver.ts). */
export async function faultyWriter(): Promise<URL> {
  const driver = {
    name: 'failing-driver',
    setup: (b: PluginBuild): void => {
      b.onResolve({ filter: /\/driver\.ts$/ }, (args) =>
        args.importer.endsWith('failing-driver.ts')
          ? undefined
          : { path: resolve(import.meta.dirname, 'failing-driver.ts') },
      );
    },
  };
  return pathToFileURL(
    kept('faulty', await build({ ...BUNDLE, external: ['libsql'], entryPoints: [WRITER], plugins: [driver] })),
  );
}

/** A program of test/harness as one JavaScript file, for child processes. */
export function programBundle(name: string): string {
  const entry = resolve(import.meta.dirname, `${name}.ts`);
  return kept(name, buildSync({ ...BUNDLE, external: ['libsql'], entryPoints: [entry] }));
}

/** A new folder with a path for a database in it. */
export function storePath(): string {
  return join(tempFolder(), 'data', 't.db');
}

export interface TestJournal {
  readonly journal: Journal;
  readonly metrics: Metrics;
  readonly path: string;
  /** Ids of the lines logged. */
  readonly logged: MsgId[];
}

export function testJournal(path: string, options: Partial<JournalOptions> = {}): TestJournal {
  const metrics = new Metrics();
  const logged: MsgId[] = [];
  const journal = sqliteJournal({
    path,
    sync: 'ack',
    intervalMs: 20,
    maxSize: 2 ** 30,
    onCorrupt: 'start',
    clock: systemClock,
    log: (_level, id) => logged.push(id),
    metrics,
    worker: writerBundle(),
    ...options,
  });
  return { journal, metrics, path, logged };
}

/** The writer's timestamps come from `time`; its timers run in real time. */
export function storeClock(time: FakeClock): Clock {
  return { ...systemClock, now: () => time.now(), steady: () => time.steady(), boot: () => time.boot() };
}

/** Copies the files as a crash would leave them; returns the path of the copy. */
export function crashCopy(path: string): string {
  const copy = storePath();
  mkdirSync(resolve(copy, '..'), { recursive: true });
  for (const suffix of ['', '-wal', '-shm']) if (existsSync(path + suffix)) copyFileSync(path + suffix, copy + suffix);
  return copy;
}

/** The reason code a barrier is released with. */
export function settled(journal: Journal): Promise<number> {
  const hold = new Hold();
  journal.barrier(hold);
  return new Promise((resolve) => hold.whenDone(resolve));
}

export type WholeSession = Omit<RestoredSession, 'queue'> & { readonly queue: StoredMessage[] };
export type Whole = Omit<Restored, 'sessions' | 'queues'> & {
  readonly sessions: WholeSession[];
  readonly queues: Map<string, StoredMessage[]>;
};

/** All entries of a stored queue. */
export async function readQueue(journal: Journal, key: string): Promise<StoredMessage[]> {
  const entries: StoredMessage[] = [];
  for (let from = 0, last = false; !last; ) {
    const page = await new Promise<QueuePage>((resolve) => journal.read(key, from, 64 * 1024, resolve));
    // Cuts each payload out of its page, so that equal messages compare as equal.
    for (const { message } of page.entries) void message.payload;
    entries.push(...page.entries);
    ({ next: from, last } = page);
  }
  return entries;
}

/** Loads a journal and reads all its queues. Unless `damaged`, throws if a cursor disagrees with its queue. */
export async function loadWhole(journal: Journal, damaged = false): Promise<Whole> {
  const restored = await journal.load();
  const read = async (key: string, cursor: RestoredSession['queue']): Promise<StoredMessage[]> => {
    const entries = await readQueue(journal, key);
    const bytes = entries.reduce((sum, { size }) => sum + size, 0);
    const found = [entries.length, bytes, entries.filter(({ state }) => state !== 'queued').length].join();
    const said = [cursor?.count ?? 0, cursor?.bytes ?? 0, cursor?.sent ?? 0].join();
    if (!damaged && found !== said) throw new Error(`${key}: the cursor says ${said}, the queue has ${found}`);
    return entries;
  };
  const sessions: WholeSession[] = [];
  for (const one of restored.sessions) sessions.push({ ...one, queue: await read(one.session.clientId, one.queue) });
  const queues = new Map<string, StoredMessage[]>();
  for (const [key, cursor] of restored.queues) queues.set(key, await read(key, cursor));
  return { ...restored, sessions, queues };
}

export const ORIGIN: Origin = { kind: 'client', clientId: 'publisher', username: 'user', bridge: null };

export function message(
  topic: string,
  payload: string | Uint8Array = 'x',
  more: { qos?: Qos; retain?: boolean; properties?: Properties; expiresAt?: number; origin?: Origin } = {},
): Message {
  const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload;
  return new Message(
    topic,
    bytes,
    more.qos ?? 1,
    more.retain ?? false,
    more.properties ?? null,
    more.expiresAt ?? 0,
    more.origin ?? ORIGIN,
  );
}

export function session(clientId: string, more: Partial<StoredSession> = {}): StoredSession {
  return { ...SESSION.defaults, clientId, username: null, expiresAt: 0, expiryInterval: 3600, version: 5, ...more };
}

export function subscription(topicFilter: string, more: Partial<StoredSubscription> = {}): StoredSubscription {
  return {
    topicFilter,
    qos: 1,
    noLocal: false,
    retainAsPublished: false,
    retainHandling: 0,
    subscriptionIdentifier: 0,
    ...more,
  };
}

export function queued(
  sequence: number,
  body: Message,
  state: QueuedState = 'queued',
  more: Partial<StoredMessage> = {},
): StoredMessage {
  return {
    sequence,
    message: body,
    qos: 1,
    retain: false,
    priority: 0,
    tag: 0,
    label: null,
    subscriptionIdentifiers: null,
    reason: null,
    size: storedSize(body),
    queuedAt: 1_700_000_000_000,
    state,
    packetId: state === 'queued' ? 0 : sequence,
    ...more,
  };
}
