// Converts keys to the REST API's snake_case: `lastError` becomes `last_error`. Only for objects whose keys are defined
// in code; user-supplied names must be values.

/** A JSON copy of `value` with the keys of all its objects in snake_case. O(size). */
export function snakeKeys(value: object): unknown {
  return JSON.parse(JSON.stringify(value), (_key, member: unknown) => {
    if (typeof member !== 'object' || member === null || Array.isArray(member)) return member;
    const entries = Object.entries(member).map(([key, inner]) => [key.replace(/[A-Z]/g, '_$&').toLowerCase(), inner]);
    return Object.fromEntries(entries);
  });
}
