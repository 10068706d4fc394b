// The users of a listener with dynamic security: accounts first, then users from files. If a name has an account, that
// account alone decides. No timing leak: an unknown name costs as much as a known one.

import type { Credentials, EnhancedExchange, EnhancedMethod, EnhancedStep } from '../../core/auth/auth.ts';
import type { Asker, Gate } from '../../core/auth/gate.ts';
import type { Realm } from '../../core/auth/realm.ts';
import type { SourceAnswer } from '../../core/auth/source.ts';
import type { UserTable } from '../../core/auth/users.ts';
import { PBKDF2 } from '../../core/credentials/hash-formats.ts';
import { type PasswordHash, verifyHash } from '../../core/credentials/password-hash.ts';
import { NOT_AUTHORIZED, SERVER_BUSY } from '../../core/mqtt/reason.ts';
import type { Accounts } from './accounts.ts';

function refused(why: string, reasonCode = NOT_AUTHORIZED): SourceAnswer {
  return { kind: 'refuse', reasonCode, why };
}

export class AccountUsers implements UserTable {
  private readonly accounts: Accounts;
  private readonly others: UserTable | null;
  private readonly gate: Gate;

  /** @param others users from files, consulted for names without an account; null = none */
  constructor(accounts: Accounts, others: UserTable | null, gate: Gate) {
    this.accounts = accounts;
    this.others = others;
    this.gate = gate;
  }

  /** The same users from files, behind other accounts. */
  with(accounts: Accounts): AccountUsers {
    return new AccountUsers(accounts, this.others, this.gate);
  }

  mark(username: string): string | null {
    const account = this.accounts.get(username);
    if (account === undefined) return this.others?.mark(username) ?? null;
    return account.disabled ? null : `account:${account.hash?.text ?? ''}`;
  }

  *names(): Iterable<string> {
    const { accounts } = this.accounts.book;
    yield* accounts.keys();
    for (const name of this.others?.names() ?? []) if (!accounts.has(name)) yield name;
  }

  check(
    username: string,
    password: Uint8Array,
    last: boolean,
    asker: Asker,
    clientId: string,
  ): SourceAnswer | Promise<SourceAnswer> {
    const account = this.accounts.get(username);
    if (account === undefined && this.others !== null)
      return this.others.check(username, password, last, asker, clientId);
    if (account === undefined && !last) return { kind: 'unknown' };
    const hash = account?.hash ?? null;
    const verified = this.gate.run(() => (hash === null ? this.decoy(password) : verifyHash(hash, password)), asker);
    if (verified === null) return refused('busy', SERVER_BUSY);
    return verified.then(
      (same) => {
        if (same === null) return refused('busy', SERVER_BUSY);
        if (account === undefined) return { kind: 'unknown' };
        // The account changed during hashing, so the result is stale.
        if (this.accounts.get(username)?.hash !== account.hash) return refused('changed');
        if (!same) return refused('bad-password');
        const bar = this.accounts.bar(username, clientId);
        return bar === null ? { kind: 'accept', via: 'users' } : refused(bar);
      },
      () => refused('hash-error'),
    );
  }

  /** Takes as long as a wrong password of a real account, or of a new one if none has a password. */
  private async decoy(password: Uint8Array): Promise<false> {
    const hash = this.anyHash();
    await (hash === null ? PBKDF2.create(password) : verifyHash(hash, password));
    return false;
  }

  private anyHash(): PasswordHash | null {
    for (const { hash } of this.accounts.book.accounts.values()) if (hash !== null) return hash;
    return null;
  }
}

/** The realm as it would be with these accounts, for a dry run. */
export function realmWith(realm: Realm, accounts: Accounts): Realm {
  const { users } = realm;
  if (realm.accounts === null) return realm;
  return { ...realm, accounts, users: users instanceof AccountUsers ? users.with(accounts) : users };
}

/** Wraps a method to refuse every name that has an account: accounts store no keys for it. */
export function withoutAccounts(method: EnhancedMethod, accounts: Accounts): EnhancedMethod {
  const begin = (credentials: Credentials): EnhancedExchange => {
    const exchange = method.begin(credentials);
    const judged = (step: EnhancedStep): EnhancedStep =>
      step.kind === 'accept' && accounts.get(step.username) !== undefined
        ? { kind: 'refuse', reasonCode: NOT_AUTHORIZED, why: 'account' }
        : step;
    return { step: async (data) => judged(await exchange.step(data)) };
  };
  return { name: method.name, begin };
}
