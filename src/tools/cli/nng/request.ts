// `tidegate nng req`, `rep`, `survey` and `respond`: sends and answers SP requests. For scripts and for inspecting a
// bridge from outside. Registered by nng.ts. Source: nngcat(1) for conventions.
import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import type { Protocol } from '../../../core/sp/sp.ts';
import type { Context, Io } from '../command.ts';
import { cannotRead, usage } from '../usage.ts';
import { bodyOf, printBody } from './body.ts';
import { commonOf, duration, type NngCommon, type NngFlags, wholeNumber, withCommon } from './options.ts';
import { Station, within } from './station.ts';

export interface NngAskOptions extends NngCommon {
  readonly body: Uint8Array;
  /** Number of requests, sent sequentially. */
  readonly count: number;
  /** Reply timeout in milliseconds; also the duration of a survey. */
  readonly waitMs: number;
}

export interface NngAnswerOptions extends NngCommon {
  /** null: echo each request. */
  readonly data: string | null;
  /** Requests to answer before exiting, 0 = unlimited. */
  readonly count: number;
}

interface AskFlags extends NngFlags {
  readonly file?: string;
  readonly wait?: string;
}

const WAIT_MS = 5000;
const SURVEY_MS = 1000;

/** Sends `count` requests and prints the replies. Returns the exit code: 1 if any request times out. */
async function nngAsk(options: NngAskOptions, io: Io): Promise<number> {
  const station = new Station(options, io);
  let unanswered = 0;
  const code = await within(options, io, station, async (over) => {
    while (!over() && station.peers === 0) await station.change();
    for (let i = 0; i < options.count && !over(); i++) if (!(await askOnce(station, options, io))) unanswered++;
  });
  if (code !== 0 || unanswered === 0) return code;
  io.stderr.write(`tidegate: no answer within ${options.waitMs} ms\n`);
  return 1;
}

/** Resolves to true if there was a reply. */
function askOnce(station: Station, options: NngAskOptions, io: Io): Promise<boolean> {
  return new Promise((resolve) => {
    let answers = 0;
    // Socket timers do not keep the process alive; the station's ticks do while the command runs.
    const cancel = station.socket.request(options.body, options.waitMs, {
      reply: (bytes, start, end) => {
        answers++;
        printBody(bytes, start, end, options, io);
      },
      ended: () => resolve(answers > 0),
    });
    if (cancel === null || cancel === undefined) resolve(false);
  });
}

/** Answers and prints `count` requests. Returns the exit code: 1 if `timeoutMs` expires first. */
async function nngAnswer(options: NngAnswerOptions, io: Io): Promise<number> {
  const fixed = options.data === null ? null : bodyOf(options.data, options.hex);
  const station = new Station(options, io);
  let left = options.count > 0 ? options.count : Number.POSITIVE_INFINITY;
  station.socket.onRequest((bytes, start, end, answer) => {
    if (left <= 0) return;
    left--;
    printBody(bytes, start, end, options, io);
    answer(fixed ?? Uint8Array.from(bytes.subarray(start, end)));
    if (left === 0) station.wake();
  });
  return within(options, io, station, async (over) => {
    while (left > 0 && !over()) await station.change();
  });
}

/** Throws CLI-USAGE, or CLI-FAILED if the file cannot be read. */
async function questionOf({ data, file, hex }: AskFlags): Promise<Uint8Array> {
  if (file === undefined) return bodyOf(data ?? '', hex === true);
  if (data !== undefined) throw usage('give either --data or --file');
  try {
    return await readFile(file);
  } catch (error) {
    throw cannotRead(file, error);
  }
}

function addAsker(nng: Command, context: Context, name: 'req' | 'survey', protocol: Protocol, waitMs: number): void {
  const text = name === 'req' ? 'ask one peer and print its answer' : 'ask every peer and print what they answer';
  withCommon(nng.command(name), protocol)
    .description(text)
    .option('--data <text>', 'the question (default: empty)')
    .option('--file <file>', 'the bytes of a file are the question')
    .option('--hex', 'data is written and printed in hexadecimal digits')
    .option('--raw', 'print answers as they are, nothing added')
    .option('--count <n>', 'how often (default: once)')
    .option('--wait <duration>', `how long answers may take (bare numbers are seconds; default: ${waitMs / 1000}s)`)
    .action(async (flags: AskFlags) => {
      const options: NngAskOptions = {
        ...commonOf(flags, [protocol]),
        body: await questionOf(flags),
        count: wholeNumber(flags.count, '--count', 1),
        waitMs: duration(flags.wait, '--wait') || waitMs,
      };
      context.exit(await nngAsk(options, context.io));
    });
}

function addAnswerer(nng: Command, context: Context, name: 'rep' | 'respond', protocol: Protocol): void {
  const text = name === 'rep' ? 'answer requests and print them' : 'answer surveys and print them';
  withCommon(nng.command(name), protocol)
    .description(text)
    .option('--data <text>', 'the answer')
    .option('--echo', 'echo each request')
    .option('--hex', 'read data and print requests as hexadecimal digits')
    .option('--raw', 'print requests as they are, nothing added')
    .option('--count <n>', 'exit after this many requests (default: never)')
    .action(async (flags: NngFlags & { readonly echo?: true }) => {
      if ((flags.data === undefined) === (flags.echo === undefined)) throw usage('either --data or --echo is required');
      const options: NngAnswerOptions = {
        ...commonOf(flags, [protocol]),
        data: flags.data ?? null,
        count: wholeNumber(flags.count, '--count', 0),
      };
      context.exit(await nngAnswer(options, context.io));
    });
}

/** Adds the request and reply subcommands to `nng`. */
export function registerRequests(nng: Command, context: Context): void {
  addAsker(nng, context, 'req', 'req0', WAIT_MS);
  addAnswerer(nng, context, 'rep', 'rep0');
  addAsker(nng, context, 'survey', 'surveyor0', SURVEY_MS);
  addAnswerer(nng, context, 'respond', 'respondent0');
}
