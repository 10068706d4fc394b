// What the commands share in handling their arguments: errors, and repeated options. Source: sysexits(3), EX_USAGE.

import { GatewayError } from '../../core/base/errors.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';

/** A CLI-USAGE error. @param text one line, without the command's name */
export function usage(text: string): GatewayError {
  return new GatewayError('CLI-USAGE', text);
}

/** The parser of an option that may be repeated. */
export function collect(value: string, before: readonly string[] = []): string[] {
  return [...before, value];
}

/** CLI-FAILED for a file or folder that an argument names. */
export function cannotRead(file: string, cause: unknown): GatewayError {
  return new GatewayError('CLI-FAILED', `cannot read ${file}: ${systemErrorText(cause)}`, cause);
}
