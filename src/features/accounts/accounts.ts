// SEAM of features/accounts/: users, groups and roles managed at run time, stored in one file. Serves users.ts (login)
// and auth/authorizer.ts (permissions). The control topic and the REST API change it, one request at a time. A change
// is persisted before it takes effect and is answered; if the write fails, nothing changes.

import type { Explanation } from '../../core/auth/acl/file.ts';
import type { Subject } from '../../core/auth/acl/placeholder.ts';
import type { Gate } from '../../core/auth/gate.ts';
import type { AccountAction } from '../../core/auth/source.ts';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import { Mutex } from '../../core/base/mutex.ts';
import { type Account, type Book, EMPTY_BOOK, objectOf } from '../../core/credentials/accounts.ts';
import { BookError, bookText, parseBook, type ReadBook } from '../../core/credentials/accounts-file.ts';
import { PBKDF2 } from '../../core/credentials/hash-formats.ts';
import { missingPackage, type PasswordHash, parseHash } from '../../core/credentials/password-hash.ts';
import { answerAll, type CommandResult } from './commands.ts';
import { BookDraft } from './draft.ts';
import { allowsByDefault, Judge } from './judge.ts';
import { KeptText, type ReadText } from './kept-text.ts';

/** Limits on commands per request and on queued requests. */
export const MOST_COMMANDS = 1000;
export const MOST_WAITING = 64;
/** Maximum size of a request. */
export const MOST_REQUEST_BYTES = 1024 * 1024;

/** The author of a change, for the log. */
export interface Changer {
  readonly user: string;
  readonly remote: string;
  readonly via: 'mqtt' | 'http';
}

/** The effect of a request. `ended`: users who must be disconnected. */
export interface AccountsChange {
  readonly ended: ReadonlySet<string>;
  /** The commands that changed something, for auditing. */
  readonly done: readonly { readonly command: string; readonly name: string }[];
  readonly by: Changer | null;
}

/** What a request would make of the accounts. */
export interface AccountsForecast {
  /** A copy that has the change, and is never saved. */
  readonly accounts: Accounts;
  readonly ended: ReadonlySet<string>;
}

export interface RunOptions<Refusal> {
  /** One failure undoes all commands. */
  readonly whole?: boolean;
  /** Nothing is changed, and the outcome has a `forecast`. */
  readonly dryRun?: boolean;
  /** Asked once all earlier requests are done. */
  readonly precondition?: () => Refusal | null;
}

export type CommandsOutcome =
  | {
      readonly ok: true;
      readonly responses: readonly CommandResult['response'][];
      readonly forecast?: AccountsForecast;
    }
  /** Nothing has been changed. */
  | { readonly ok: false; readonly why: 'busy' | 'unwritable'; readonly message: string };

/** A book that has been read but is not yet in effect. */
export interface Reading {
  readonly book: Book;
  readonly text: ReadText;
  readonly warnings: readonly string[];
}

export interface AccountsDeps {
  readonly log: Log;
  readonly gate: Gate;
}

export class Accounts {
  readonly path: string;
  /** Whether authorized clients may send commands over MQTT. */
  served = false;
  /** A reload has selected another file, or none: changes to this one would have no effect. */
  retired = false;
  /** Called once a change is in effect. The response waits until its revocations are complete. Never rejects. */
  onChange: (change: AccountsChange) => Promise<void> = async () => {};
  private readonly deps: AccountsDeps;
  private readonly file: KeptText;
  private current: Book = EMPTY_BOOK;
  private judge = new Judge(EMPTY_BOOK);
  private readonly texts = new WeakMap<object, string>();
  private readonly mutex = new Mutex();
  private waiting = 0;

  constructor(path: string, deps: AccountsDeps) {
    this.path = path;
    this.deps = deps;
    this.file = new KeptText(path);
  }

  get book(): Book {
    return this.current;
  }

  get(username: string): Account | undefined {
    return this.current.accounts.get(username);
  }

  /** Runs `work` after earlier requests and before later ones. A reload must read() and adopt() within one call. */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    return this.mutex.run(work);
  }

  /** Reads the file without applying it. A missing file is an empty book. Throws AUTH-SOURCE. */
  async read(): Promise<Reading> {
    let text: ReadText;
    try {
      text = await this.file.read();
    } catch (error) {
      throw new GatewayError('AUTH-SOURCE', `${this.path}: ${errorText(error)}`, error);
    }
    // A file that has disappeared must not wipe all accounts.
    if (text.text === null && this.current.accounts.size > 0)
      throw new GatewayError('AUTH-SOURCE', `${this.path}: no such file`);
    if (text.text === null) return { book: EMPTY_BOOK, text, warnings: [] };
    try {
      return { ...(await usableBook(text.text)), text };
    } catch (error) {
      if (error instanceof BookError) throw new GatewayError('AUTH-SOURCE', `${this.path}: ${error.message}`, error);
      throw error;
    }
  }

  /** The users who must be disconnected if the result of read() is adopted. */
  endedBy({ book }: Reading): ReadonlySet<string> {
    const draft = new BookDraft(this.current);
    draft.replace(book);
    return draft.ended;
  }

  /** Applies the result of read(). */
  adopt({ book, text, warnings }: Reading): void {
    for (const warning of warnings) this.deps.log('warn', 'AUTH-WARNING', { text: `${this.path}: ${warning}` });
    if (text.text !== null && (text.mode & 0o007) !== 0)
      this.deps.log('warn', 'AUTH-WARNING', { text: `${this.path}: every user of this machine can read or change it` });
    this.file.take(text);
    this.hold(book);
  }

  /** See Judge.judge(). */
  verdict(who: Subject, action: AccountAction, topic: string, isConfined = false): Explanation | null {
    return this.judge.judge(who, action, topic, isConfined);
  }

  /** Whether the default access allows an action. */
  allowsByDefault(action: AccountAction, topic: string): boolean {
    return allowsByDefault(this.book, action, topic);
  }

  /** Why the account bars this client, whichever source authenticated it; null if it does not. */
  bar(username: string | null, clientId: string): 'disabled' | 'client-id' | null {
    const account = username === null ? undefined : this.get(username);
    if (account === undefined) return null;
    if (account.disabled) return 'disabled';
    return account.clientId === null || fitsClientId(account, clientId) ? null : 'client-id';
  }

  /** Runs the commands of a request in order, with one response each. */
  run<Refusal = never>(
    requests: readonly unknown[],
    by: Changer,
    { whole = false, dryRun = false, precondition }: RunOptions<Refusal> = {},
  ): Promise<CommandsOutcome | Refusal> {
    return this.inLine<Refusal>(async () => {
      const refusal = precondition?.() ?? null;
      if (refusal !== null) return refusal;
      const hashes = await this.hashesOf(requests);
      const draft = new BookDraft(this.current);
      const answered = await answerAll(draft, requests, hashes);
      const responses = answered.map(({ response }) => response);
      const done = answered.flatMap(({ changed }) => changed ?? []);
      if (!draft.changed || (whole && responses.some(({ error }) => error !== undefined)))
        return { ok: true, responses };
      if (!dryRun) return this.keep(draft, { ended: draft.ended, done, by }, responses);
      const accounts = new Accounts(this.path, this.deps);
      accounts.hold(draft.book);
      return { ok: true, responses, forecast: { accounts, ended: draft.ended } };
    });
  }

  /** Replaces the whole book. Rejects with BookError if the text cannot be used. */
  replace(text: string, by: Changer): Promise<CommandsOutcome> {
    return this.inLine(async () => {
      const { book } = await usableBook(text);
      const draft = new BookDraft(this.current);
      draft.replace(book);
      return this.keep(draft, { ended: draft.ended, done: [{ command: 'replace', name: '' }], by }, []);
    });
  }

  /** The file as it would be written now. */
  text(): string {
    return bookText(this.current, this.texts);
  }

  // ---- inside

  private async keep(
    draft: BookDraft,
    change: AccountsChange,
    responses: CommandResult['response'][],
  ): Promise<CommandsOutcome> {
    if (this.retired) return { ok: false, why: 'busy', message: `${this.path}: no longer in use since a reload` };
    const { book } = draft;
    try {
      await this.file.write(bookText(book, this.texts));
    } catch (error) {
      const message = `${this.path}: ${errorText(error)}`;
      this.deps.log('error', 'AUTH-NOT-KEPT', { error: message });
      return { ok: false, why: 'unwritable', message };
    }
    this.hold(book);
    for (const { command, name } of change.done) this.deps.log('warn', 'AUTH-CHANGE', { ...change.by, command, name });
    await this.onChange(change);
    return { ok: true, responses };
  }

  private hold(book: Book): void {
    this.current = book;
    this.judge = new Judge(book);
  }

  private inLine<Refusal = never>(work: () => Promise<CommandsOutcome | Refusal>): Promise<CommandsOutcome | Refusal> {
    if (this.waiting >= MOST_WAITING)
      return Promise.resolve({ ok: false, why: 'busy', message: `more than ${MOST_WAITING} requests are waiting` });
    this.waiting++;
    return this.exclusively(work).finally(() => {
      this.waiting--;
    });
  }

  /** Hashes the password of each request, off the event loop. */
  private async hashesOf(requests: readonly unknown[]): Promise<(PasswordHash | null)[]> {
    const hashes: (PasswordHash | null)[] = [];
    for (const request of requests) {
      const password = objectOf(request)?.password;
      hashes.push(typeof password === 'string' && password !== '' ? await this.hash(password) : null);
    }
    return hashes;
  }

  private async hash(password: string): Promise<PasswordHash> {
    const text = await PBKDF2.create(Buffer.from(password));
    const parsed = parseHash(text);
    if (typeof parsed === 'string') throw new GatewayError('AUTH-SOURCE', parsed);
    return parsed;
  }
}

/** Parses a book. Throws BookError if it is invalid or has a hash that cannot be verified on this machine. */
export async function usableBook(text: string): Promise<ReadBook> {
  const read = parseBook(text);
  const missing = await missingPackage(read.book.accounts, ([, { hash }]) => hash?.format);
  if (missing !== null) throw new BookError('/clients', `client ${missing.entry[0]}: ${missing.message}`);
  return read;
}

/** A `*` in a pattern matches any text. Linear: each part is searched for once. */
function fitsClientId({ clientId, isPattern }: Account, given: string): boolean {
  if (clientId === null || !isPattern) return clientId === given;
  const parts = clientId.split('*');
  const first = parts[0];
  const last = parts[parts.length - 1];
  if (parts.length === 1) return clientId === given;
  if (given.length < first.length + last.length || !given.startsWith(first) || !given.endsWith(last)) return false;
  let at = first.length;
  const end = given.length - last.length;
  for (const part of parts.slice(1, -1)) {
    const found = given.indexOf(part, at);
    if (found < 0 || found + part.length > end) return false;
    at = found + part.length;
  }
  return true;
}
