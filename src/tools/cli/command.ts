// What a command receives from the command line: streams, an exit code, a program to register on. Types only, so that
// cli.ts depends on the commands and no command depends on cli.ts.
import type { Readable, Writable } from 'node:stream';
import type { Command } from 'commander';

/** The streams of a command. */
export interface Io {
  readonly stdin: Readable;
  readonly stdout: Writable;
  readonly stderr: Writable;
}

/** Passed to each command along with the program it registers on. */
export interface Context {
  readonly io: Io;
  /** Sets the exit code of a command that returns normally (default 0). */
  exit(code: number): void;
}

export type Register = (program: Command, context: Context) => Promise<void> | void;

export interface CommandRow {
  readonly name: string;
  readonly summary: string;
  readonly load: () => Promise<Register>;
}
