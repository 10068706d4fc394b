// What the sender of a bridge and its socket both assume about the size limits of SP peers.

/** A frame up to this size has no trial, which would repeat a command that cuts the power at each start. */
export const SMALL_BYTES = 4096;
