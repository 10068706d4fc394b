// Runs a tool of the system, if it is installed, with a short timeout.
import { execFile } from 'node:child_process';

/** Timeout per program. */
const ASK_MS = 3000;

export type Ask = (program: string, args: readonly string[]) => Promise<string | null>;

/** Standard output of a program; null if it is missing, fails or times out. */
export const askSystem: Ask = (program, args) =>
  new Promise((resolve) => {
    execFile(program, [...args], { timeout: ASK_MS, maxBuffer: 65_536 }, (error, stdout) => {
      resolve(error === null ? stdout : null);
    });
  });
