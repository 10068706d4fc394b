#!/usr/bin/env node
// Entry point of the `tidegate` command. Passes arguments and streams to cli/ and exits with its code. Sets V8 flags
// before any other module loads. Nothing else belongs here.
import { setFlagsFromString } from 'node:v8';

// User patterns (ACL, proxy routes) fall back to the non-backtracking engine, so no input can make them hang.
setFlagsFromString('--enable-experimental-regexp-engine-on-excessive-backtracks');
// Let the heap double between full collections. By default V8 collects a heap of queued messages each time it grows by
// a third. At 10,000 durable messages a second, that doubled the number of 20 ms pauses and the p99 PUBACK latency.
setFlagsFromString('--heap-growing-percent=100');
// Startup code runs only once, so do not optimise it or grow the young generation for it; this saves 8 MB. cli/start.ts
// restores both before serving traffic (gateway/tidy.ts, fullSpeed).
const isStart = process.argv[2] === 'start';
if (isStart) {
  setFlagsFromString('--no-opt');
  setFlagsFromString('--semi-space-growth-factor=1');
}

const run = isStart ? (await import('./cli/run.ts')).runStart : (await import('./cli/cli.ts')).runCli;

/** A closed pipe (`tidegate sub ... | head`) ends the command successfully; a full disk is an error. */
async function onWritten(error: NodeJS.ErrnoException): Promise<void> {
  if (error.code === 'EPIPE') process.exit(0);
  const { systemErrorText } = await import('./base/system-error.ts');
  process.stderr.write(`tidegate: standard output: ${systemErrorText(error)}\n`, () => process.exit(1));
}

process.stdout.on('error', onWritten);

const code = await run(process.argv.slice(2), process);
// Flush both streams, then exit without waiting for idle connections or library timers.
process.stdout.write('', (error) => {
  // A write failure is reported by the 'error' event, which follows this callback.
  if (error == null) process.stderr.write('', () => process.exit(process.exitCode ?? code));
});
