// Discards a session at the remote whose filters are unknown, as they are after a restart without a store. MQTT cannot
// list them, and one that the configuration no longer has would bring unwanted messages, and copies, for ever. A
// session that the user has asked for, with `clean_start` or a preset, is never discarded.
//
// With MQTT 5, one CONNECT discards a session and keeps the next. Before, a clean session ends with its connection. So
// if the remote reports a session, the bridge connects again with Clean Session, and then once more without.
import type { Version } from '../../../mqtt/packet.ts';
import type { RemoteSession } from './session.ts';

export class FreshStart {
  private readonly isDue: boolean;
  /** By the URL of the server; absent = the bridge has not been there yet. */
  private readonly states = new Map<string, 'found' | 'done'>();

  constructor(isImplied: boolean, session: Pick<RemoteSession, 'isKnown'>) {
    this.isDue = isImplied && !session.isKnown;
  }

  /** Whether the next CONNECT must discard the session. */
  discards(url: string, version: Version): boolean {
    const state = this.states.get(url);
    return this.isDue && (state === 'found' || (state === undefined && version === 5));
  }

  /** The remote has accepted that CONNECT. Returns whether the connection can be used. */
  opened(url: string, version: Version, present: boolean): boolean {
    const state = this.states.get(url);
    const isUsable = !this.isDue || state === 'done' || version === 5 || (state === undefined && !present);
    this.states.set(url, state === undefined && !isUsable ? 'found' : 'done');
    return isUsable;
  }
}
