// Absentees for a broker under test whose listeners and realms never change.
import type { Absentees } from '../../src/core/auth/auth.ts';

export function absenteesOf(access: Absentees['access']): Absentees {
  return {
    access,
    current: (identity) => identity,
    isSameUser: (owner, client) => owner.username === client.username && (owner.realm ?? '') === (client.realm ?? ''),
  };
}
