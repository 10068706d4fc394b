// The writer thread's lifecycle: start, load, open failure, crash and stop. Independent of events and batches.
import { dirname } from 'node:path';
import { errorText, GatewayError } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { isInMemory } from '../../base/system/disk-room.ts';
import type { JournalOptions } from '../journal/options.ts';
import type { FromWriter } from '../journal/protocol.ts';
import type { StoreWriter, ThreadUser, WriterLink } from '../journal/writer.ts';
import type { StoreBackup } from '../store.ts';
import { beginBackup } from './backup.ts';
import { type Link, openLink } from './link.ts';
import { diskFaultAt, followLink, setAside } from './open.ts';
import { Opening, type StoreContents } from './opening.ts';
import { Restorer } from './restore.ts';
import { adoptSalvage, hasSalvage, resumeSalvage } from './salvage.ts';

export class WriterThread implements StoreWriter {
  /** null while there is no thread. */
  link: Link | null = null;
  private opening: Opening | null = null;
  /**
   * Why the gateway runs without the file's contents. A damaged file is set aside as soon as its disk allows that. An
   * unreadable one may be intact, so it is left alone until the next start.
   */
  private unloaded: 'damaged' | 'unreadable' | null = null;
  private options: JournalOptions;
  private readonly complain: Log;
  private readonly user: ThreadUser;

  constructor(options: JournalOptions, complain: Log, user: ThreadUser) {
    this.options = options;
    this.complain = complain;
    this.user = user;
  }

  /** Opens the file and reads everything; a damaged one is set aside where that is allowed. Throws STORE-OPEN. */
  async load(): Promise<StoreContents> {
    this.options = { ...this.options, path: followLink(this.options.path) };
    resumeSalvage(this.options.path);
    // SQLite reports a failed read (EIO) as corruption, so try twice before giving up any stored data.
    let found = (await this.open(true, false)) ?? (await this.open(true, this.options.onCorrupt === 'start'));
    const fault = found === null ? diskFaultAt(this.options.path) : null;
    if (fault !== null) {
      this.unloaded = 'damaged';
      this.user.message({ kind: 'unwritten', text: `${this.options.path} is damaged, and ${fault}` });
      return { restorer: new Restorer(), steadyMs: null };
    }
    if (found === null && this.replaceDamaged()) found = await this.open(true, false);
    else if (found === null) found = await this.open(false, false);
    if (found === null) {
      this.replaceDamaged();
      found = await this.open(false, false);
    }
    if (found === null) throw new GatewayError('STORE-OPEN', `${this.options.path} cannot be recreated`);
    if (isInMemory(dirname(this.options.path))) this.options.log('warn', 'STO-VOLATILE', { path: this.options.path });
    return found;
  }

  /** Sets the damaged file aside. Returns true if a copy of its readable rows has taken its place. */
  private replaceDamaged(): boolean {
    const { path, clock, log } = this.options;
    const aside = setAside(path, clock.now());
    const salvaged = adoptSalvage(path);
    log('error', 'STO-DAMAGED', { path, setAside: aside, salvaged });
    this.user.setAside();
    return salvaged;
  }

  /** Fails any load() in progress. */
  abandon(): void {
    this.opening?.fail(new GatewayError('GW-STATE', 'closed while it was opening'));
  }

  /** Starts a writer and reads everything. Null when the file is damaged and may be set aside. */
  private async open(mayBeDamaged: boolean, salvage: boolean): Promise<StoreContents | null> {
    this.opening = new Opening();
    const { answer } = this.opening;
    this.start(true, salvage);
    try {
      const found = await answer;
      if (found?.steadyMs === null) await this.stop();
      if (found !== null) return found;
      await this.stop();
      if (mayBeDamaged && this.options.onCorrupt === 'start') return null;
      throw new GatewayError('STORE-OPEN', `${this.options.path} is damaged`);
    } catch (error) {
      await this.stop();
      throw error;
    } finally {
      this.opening = null;
    }
  }

  start(load: boolean, salvage = false): void {
    if (this.unloaded === 'unreadable') return;
    try {
      if (this.unloaded === 'damaged') this.replaceDamaged();
      this.unloaded = null;
    } catch {
      this.user.refused();
      return;
    }
    this.link = openLink(
      this.options,
      { load, salvage },
      {
        onMessage: (message) => this.message(message),
        onDeath: (reason) => this.died(reason),
      },
    );
  }

  backup(link: WriterLink): Promise<StoreBackup> {
    return beginBackup((port) => link.post({ kind: 'backup', port }));
  }

  async stop(): Promise<void> {
    const link = this.link;
    this.link = null;
    if (link !== null) await link.stop();
  }

  private message(message: FromWriter): void {
    switch (message.kind) {
      case 'pack':
        this.opening?.add(message.pack);
        return;
      case 'loaded':
        this.opening?.loaded(message.steadyMs, message.skipped);
        return;
      case 'refused':
        this.refused(message.text, message.damaged, message.full);
        return;
      case 'unreadable':
        this.unreadable(message.text);
        return;
      default:
        this.user.message(message);
    }
  }

  private unreadable(text: string): void {
    if (this.options.onCorrupt !== 'start') {
      this.opening?.fail(new GatewayError('STORE-OPEN', `${text}, and on_corrupt is stop`));
      return;
    }
    this.unloaded = 'unreadable';
    this.user.message({ kind: 'unwritten', text: `${text}; restart the gateway when the disk is repaired` });
    this.opening?.nothing();
  }

  private refused(text: string, damaged: boolean, full: boolean): void {
    if (this.opening === null) {
      // This is a replacement writer.
      this.complain('error', 'STO-FAILED', { reason: text });
      void this.stop().then(() => this.user.refused());
      return;
    }
    if (full) {
      this.user.message({ kind: 'unwritten', text });
      this.opening.nothing();
      return;
    }
    if (damaged && this.options.onCorrupt === 'start') this.opening.damaged();
    else this.opening.fail(new GatewayError('STORE-OPEN', damaged ? `${text}, and on_corrupt is stop` : text));
  }

  private died(reason: string): void {
    this.link = null;
    if (this.opening !== null) {
      this.opening.fail(new GatewayError('STORE-OPEN', `the writer thread failed: ${reason}`));
      return;
    }
    try {
      if (hasSalvage(this.options.path)) this.replaceDamaged();
      else this.complain('error', 'STO-FAILED', { reason: `the writer thread failed: ${reason}` });
    } catch (error) {
      this.complain('error', 'STO-FAILED', { reason: errorText(error) });
    }
    this.user.died();
  }
}
