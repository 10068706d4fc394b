// Audit trail of the HTTP API: one log line per action, plus recent entries for the console. Of a body, only what
// audit-keys.ts chooses is recorded: it contains passwords and payloads.
import type { Clock } from '../../../core/base/clock.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { cutText } from '../../../core/base/text/cut.ts';

/** Per kind, so that a script publishing through the API cannot evict configuration changes. */
const KEPT = 500;
/** Characters of a path that are kept. */
const PATH_CHARACTERS = 300;

export interface AuditEntry {
  readonly time: number;
  readonly user: string;
  readonly remote: string;
  readonly method: string;
  readonly path: string;
  readonly status: number;
  /** The keys that an admin's request has named, with spaces between them. */
  readonly keys?: string;
}

/** Stands for the address of a request that came through the broker of a site. */
export const UPLINK = 'uplink';

/**
 * setup: what admins change. use: messages, clients, switches, logins. signed: all other requests of a site's
 * operators. refused: changes for which a role was too low, and what a site did not let through to its API.
 */
export const AUDIT_KINDS = ['setup', 'use', 'signed', 'refused'] as const;
export type AuditKind = (typeof AUDIT_KINDS)[number];

export interface KeptEntry {
  readonly kind: AuditKind;
  readonly entry: AuditEntry;
}

export class Audit {
  onEntry: ((kept: KeptEntry) => void) | null = null;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly entries: Record<AuditKind, AuditEntry[]> = { setup: [], use: [], signed: [], refused: [] };

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.log = log;
  }

  note(kind: AuditKind, user: string, remote: string, method: string, path: string, status: number, keys = ''): void {
    const { time: _, ...fields } = this.keep(kind, user, remote, method, path, status, keys);
    const isDone = status < 400;
    // Successful changes appear at the default log level; failed attempts and routine use only at info.
    const level = kind === 'setup' && isDone ? 'warn' : 'info';
    this.log(level, kind === 'signed' ? 'SITE-REQUEST' : isDone ? 'WEB-CHANGE' : 'WEB-NOT-CHANGED', fields);
  }

  /** A dry run counts as routine use, so that it cannot push real changes out of the trail. */
  noteDryRun(user: string, remote: string, method: string, path: string, status: number, keys = ''): void {
    const { time: _, ...fields } = this.keep('use', user, remote, method, `${path}?dry_run=true`, status, keys);
    this.log('info', 'WEB-DRY-RUN', fields);
  }

  /** Records a login, which has its own log message. */
  loggedIn(user: string, remote: string): void {
    this.keep('use', user, remote, 'POST', '/api/v4/login', 200);
    this.log('info', 'WEB-LOGIN', { user, remote });
  }

  /** Newest first. */
  recent(): AuditEntry[] {
    return Object.values(this.entries)
      .flat()
      .sort((a, b) => b.time - a.time);
  }

  /** Stores an entry without logging it. */
  keep(
    kind: AuditKind,
    user: string,
    remote: string,
    method: string,
    path: string,
    status: number,
    keys = '',
  ): AuditEntry {
    const call = { user, remote, method, path: cutText(path, PATH_CHARACTERS), status };
    const entry = { time: this.clock.now(), ...call, ...(keys !== '' && { keys }) };
    this.restore([{ kind, entry }]);
    this.onEntry?.({ kind, entry });
    return entry;
  }

  all(): KeptEntry[] {
    return AUDIT_KINDS.flatMap((kind) => this.entries[kind].map((entry) => ({ kind, entry })));
  }

  restore(entries: readonly KeptEntry[]): void {
    for (const { kind, entry } of entries) if (this.entries[kind].push(entry) > KEPT) this.entries[kind].shift();
  }
}
