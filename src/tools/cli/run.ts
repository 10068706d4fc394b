// Bundle entry for `tidegate start`: imports everything that every start loads. The build turns this into one file
// (scripts/build/core.ts). Imported by main.ts for that command and `check`. Must contain no logic.
import { createGateway } from '../../gateway/gateway.ts';
import { Tidy } from '../../gateway/tidy.ts';
import { runCli } from './cli.ts';
import type { Io } from './command.ts';
import { registerStart } from './start.ts';

/** Preloaded for the dynamic imports of `start`. */
export const LOADED: readonly unknown[] = [createGateway, Tidy, registerStart];

/** runCli for those two commands. */
export function runStart(argv: readonly string[], io: Io): Promise<number> {
  return runCli(argv, io);
}
