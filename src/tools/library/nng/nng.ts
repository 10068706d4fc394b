// The entry point `tidegate/nng`: NNG sockets for Node.js programs, on the gateway's own driver and without its broker.
// These exports are its entire public API, documented in docs/features/typescript.md.
import { PromiseSocket } from './socket.ts';
import type { NngOptions, NngPattern, NngSocket } from './types.ts';

export { joinFrame, splitFrame } from './frames.ts';
export type { MessageJson, NngError, NngErrorCode, NngOptions, NngPattern, NngPeerEvent, NngSocket } from './types.ts';

/**
 * Connects to `url`, and again whenever the connection ends. Resolves after the first attempt, even if nobody listens
 * yet. A mistake that no retry mends, such as the wrong pattern, rejects this call or, if it shows later, all waits.
 */
export function dial<P extends NngPattern>(pattern: P, url: string, options?: NngOptions<P>): Promise<NngSocket<P>> {
  return PromiseSocket.open(pattern, 'dial', url, options ?? {});
}

/** Accepts peers on `url`. Rejects if the address cannot be bound. */
export function listen<P extends NngPattern>(pattern: P, url: string, options?: NngOptions<P>): Promise<NngSocket<P>> {
  return PromiseSocket.open(pattern, 'listen', url, options ?? {});
}
