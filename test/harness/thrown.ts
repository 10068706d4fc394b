// Captures a thrown error, for tests that inspect it.

/** The error that `call` throws. Fails when it returns. */
export function caught(call: () => unknown): unknown {
  try {
    call();
  } catch (error) {
    return error;
  }
  throw new Error('nothing was thrown');
}
