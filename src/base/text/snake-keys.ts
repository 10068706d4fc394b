// Converts keys to the REST API's snake_case: `lastError` becomes `last_error`. Only for objects whose keys are defined
// in code; user-supplied names must be values.

/** Members that 0.1.0 served in camelCase, by their present name. Both names are served; the old one is deprecated. */
export const FORMER_NAMES: ReadonlyMap<string, string> = new Map([
  ['effective_clientid', 'clientId'],
  ['last_error', 'lastError'],
  ['queued_bytes', 'queuedBytes'],
  ['messages_sent', 'messagesSent'],
  ['messages_received', 'messagesReceived'],
  ['users_added', 'usersAdded'],
  ['users_removed', 'usersRemoved'],
  ['users_changed', 'usersChanged'],
  ['clients_dropped', 'clientsDropped'],
  ['need_restart', 'needRestart'],
]);

/** A JSON copy of `value` with the keys of all its objects in snake_case, and under their former names too. O(size). */
export function snakeKeys(value: object): unknown {
  return JSON.parse(JSON.stringify(value), (_key, member: unknown) => {
    if (typeof member !== 'object' || member === null || Array.isArray(member)) return member;
    return Object.fromEntries(
      Object.entries(member).flatMap(([key, inner]) => {
        const name = key.replace(/[A-Z]/g, '_$&').toLowerCase();
        const former = FORMER_NAMES.get(name);
        return (former === undefined ? [name] : [name, former]).map((one) => [one, inner]);
      }),
    );
  });
}
