// Streams for a command under test: output is captured as text, input comes from a string.
import { PassThrough, Readable, Writable } from 'node:stream';
import type { Io } from '../../src/tools/cli/command.ts';
import { Conditions } from './wait.ts';

/** A Writable that captures its data and can be waited on. */
export class Sink extends Writable {
  private readonly chunks: Buffer[] = [];
  private readonly conditions = new Conditions();

  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: () => void): void {
    this.chunks.push(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
    done();
    this.conditions.check();
  }

  bytes(): Buffer {
    return Buffer.concat(this.chunks);
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  /** Resolves as soon as the text so far matches. */
  until(pattern: RegExp): Promise<void> {
    return this.conditions.wait(() => pattern.test(this.text()));
  }
}

export interface FakeIo extends Io {
  readonly stdout: Sink;
  readonly stderr: Sink;
}

/** Streams whose standard input yields `input` and then ends; null leaves it open and silent. */
export function fakeIo(input: string | Uint8Array | null = ''): FakeIo {
  const stdin = input === null ? new PassThrough() : Readable.from([Buffer.from(input)]);
  return { stdin, stdout: new Sink(), stderr: new Sink() };
}
