// The errors of `tidegate/nng` have the standard classes, and a code by which a program tells them apart.
import type { NngError, NngErrorCode } from './types.ts';

export function nngError(code: NngErrorCode, message: string, Kind: new (text: string) => Error = Error): NngError {
  return Object.assign(new Kind(message), { code });
}

export function usageError(message: string): NngError {
  return nngError('SP-USAGE', message, TypeError);
}

/** The default of `onError`. */
export function printError(error: unknown): void {
  process.emitWarning(error instanceof Error ? (error.stack ?? error.message) : String(error), 'tidegate/nng');
}

/** For a state that loses nothing and may pass. It bypasses `onError`, which often ends the program. */
export function printWarning(code: 'SP-ABSENT' | 'SP-STALLED' | 'SP-SHARED', message: string): void {
  process.emitWarning(message, { type: 'tidegate/nng', code });
}
