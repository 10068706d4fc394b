// Names the key that would admit a client which a security default has refused. The text goes into the log line of the
// refusal, never to the peer.

const HINTS: ReadonlyMap<unknown, string> = new Map([
  ['ws-origin', 'add the page to origins of the listener; origins = "*" admits every page'],
  ['token-no-expiry', 'auth.jwt.require_expiry = false admits tokens without exp'],
  ['the session of this client id belongs to another user', 'auth.session_owner = client_id lets any user continue it'],
]);

/** The fields of a CON-REFUSED line, with a `hint` if a key changes the outcome for its `reason`. */
export function withHint(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const hint = HINTS.get(fields.reason);
  return hint === undefined ? fields : { ...fields, hint };
}
