// The interface of a user source (local users, HTTP, JWT). Sources are queried in order; the first that knows the user
// decides. A source never throws or rejects: internal errors become refusals.
import type { Via } from '../mqtt/message.ts';
import type { Credentials } from './auth.ts';

export type SourceAnswer =
  | {
      readonly kind: 'accept';
      /** From a token, if it has them; otherwise the client's own values apply. */
      readonly clientId?: string;
      readonly username?: string | null;
      /** JSON values, persisted with the client's identity. */
      readonly claims?: ReadonlyMap<string, unknown>;
      /** Expiry in wall-clock milliseconds; absent: never. */
      readonly validUntil?: number;
      /** The source that accepted the client. */
      readonly via: Via;
    }
  | { readonly kind: 'refuse'; readonly reasonCode: number; readonly why: string }
  /** This source does not know the user; try the next. */
  | { readonly kind: 'unknown' };

export interface UserSource {
  /** Credentials have a user name or a password, and the password has no NUL. */
  check(credentials: Credentials): SourceAnswer | Promise<SourceAnswer>;
}
