// What a gateway needs to know of its place in a cluster. Types only; member.ts makes a new gateway for each role.

import type { JournalOptions } from '../../../core/store/journal/options.ts';
import type { Journal } from '../../../core/store/store.ts';
import type { Config, Loaded } from '../../../gateway/config/config.ts';
import type { ClusterControl } from '../../../tools/admin/admin.ts';
import type { Accounts } from '../../accounts/accounts.ts';

export interface ClusterRole extends ClusterControl {
  /** The configuration as the parts get it: a standby's has nothing that serves. */
  inForce(loaded: Loaded): Loaded;
  /** Before a reload. A standby throws for what inForce() leaves out, as a lone gateway would. */
  admit(loaded: Loaded): Promise<void>;
  /** For a standby: its files with the owner's kept changes, which say who may log in. Null for the owner. */
  logins(): Config | null;
  journal(options: JournalOptions): Journal;
  /** Once true, nothing may leave for clients or bridges. Null for a standby, which has none. */
  readonly fenced: (() => boolean) | null;
  /** What an operator should know; null if all is well. */
  problem(): string | null;
}

/** The state of a running gateway that lives in files and must move with the owner. */
export interface MovingState {
  /** null while the files are not in force for good: on trial, or taken back. */
  readonly confirmed: Loaded | null;
  /** A new object after each change, and again when a revoked login is saved, which is after it comes into force. */
  readonly revision: object;
  readonly accounts: Accounts | null;
}
