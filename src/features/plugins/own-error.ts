// Attributes an uncaught error to a file by its top stack frame. Used by extensions.ts for plugins, whose errors must
// not end the process. Pure.

import { fileURLToPath } from 'node:url';
import { errorText, GatewayError } from '../../core/base/errors.ts';

/** True when the first frame outside of Node.js is in `file`. */
export function isOfFile(error: unknown, file: string): boolean {
  if (!(error instanceof Error) || typeof error.stack !== 'string') return false;
  const frame = error.stack.split('\n').find((line) => /^\s+at /.test(line) && !line.includes('node:'));
  const url = frame === undefined ? undefined : /file:\/\/[^):]*/.exec(frame)?.[0];
  return url !== undefined && fileURLToPath(url) === file;
}

/** A start has failed because a plugin does not load. */
export class PluginsFailed extends GatewayError {
  constructor(cause: unknown) {
    super('CFG-INVALID', errorText(cause), cause);
  }
}
