// The placeholders of access rules: each stands for a name of the client. Used by file.ts, tree.ts, rules.ts and
// accounts/judge.ts, which decide what a missing or unsafe name means in their language.

/** The names that placeholders stand for. */
export interface Subject {
  readonly clientId: string;
  readonly username: string | null;
}

export interface Placeholder {
  /** In ACL files and roles, as a whole topic level (mosquitto). */
  readonly level: string;
  /** In acl.rules, as ${variable} anywhere in a topic (NanoMQ). */
  readonly variable: string;
  /**
   * Untrusted: may contain / + # and $. Empty if the client has no such name: ACL files and acl.rules then skip the
   * rule, even a denial; roles deny.
   */
  readonly nameOf: (subject: Subject) => string;
}

/** As in mosquitto, a client gets no `pattern` line at all if any of these names contains + or #, used or not. */
export const PLACEHOLDERS: readonly Placeholder[] = [
  { level: '%c', variable: 'clientid', nameOf: (subject) => subject.clientId },
  { level: '%u', variable: 'username', nameOf: (subject) => subject.username ?? '' },
];

const BY_LEVEL: ReadonlyMap<string, Placeholder> = new Map(PLACEHOLDERS.map((row) => [row.level, row]));

/** The placeholder that a whole topic level spells, if any. */
export function placeholderAt(level: string): Placeholder | undefined {
  return BY_LEVEL.get(level);
}

/** Whether substituting the name would add a wildcard to a rule. */
export function isWildName(name: string): boolean {
  return name.includes('+') || name.includes('#');
}
