// Who may log in at a standby: the users of its own files, as the owner's kept changes amend them. The owner keeps
// every revocation unasked (changes/logins.ts), so a user who is removed there is removed here.
import type { Config, Loaded } from '../../../gateway/config/config.ts';
import { readFiles } from '../contents.ts';
import type { BrokerStatus } from '../lease.ts';
import type { RehearsalParts } from './rehearsal.ts';

export class StandbyLogins {
  /** Null before the first update. */
  config: Config | null = null;
  private readonly parts: Pick<RehearsalParts, 'db' | 'leaseMs' | 'withKept'>;
  private seen: { readonly own: Loaded; readonly files: string | null; readonly kept?: string } | null = null;
  private running: Promise<void> | null = null;
  private next: Promise<void> | null = null;

  constructor(parts: StandbyLogins['parts']) {
    this.parts = parts;
  }

  /** Never rejects: while the database is silent, its last answer holds. */
  update(own: Loaded, status: () => Promise<BrokerStatus | undefined>): Promise<void> {
    this.running ??= this.follow(own, status).finally(() => {
      this.running = null;
    });
    return this.running;
  }

  /** Like update(), but a running one does not count, since it may have asked before a revocation. */
  refresh(own: Loaded, status: () => Promise<BrokerStatus | undefined>): Promise<void> {
    if (this.running === null) return this.update(own, status);
    this.next ??= this.running.then(() => {
      this.next = null;
      return this.update(own, status);
    });
    return this.next;
  }

  private async follow(own: Loaded, status: () => Promise<BrokerStatus | undefined>): Promise<void> {
    const { files = null, kept } = (await this.ownersChanges(status).catch(() => null)) ?? this.seen ?? {};
    if (this.seen?.own !== own || this.seen.kept !== kept) {
      const loaded = await this.parts.withKept(own, kept).catch(() => null);
      this.config = loaded?.config ?? withoutLogins(own.config);
    }
    this.seen = { own, files, kept };
  }

  /** Null if they are the same as before. */
  private async ownersChanges(status: () => Promise<BrokerStatus | undefined>) {
    const { db, leaseMs } = this.parts;
    const now = await status();
    if (now === undefined || now.files === this.seen?.files) return null;
    return { files: now.files, kept: (await readFiles(db, now.id, leaseMs)).get('kept') };
  }
}

/** Kept changes that do not fit this machine's files may still have removed any of its users. */
function withoutLogins(config: Config): Config {
  return { ...config, httpServer: config.httpServer && { ...config.httpServer, users: [], namesUsers: true } };
}
