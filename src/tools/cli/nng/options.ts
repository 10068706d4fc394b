// The options of the `tidegate nng` commands. Invalid combinations throw CLI-USAGE. Pure. Source:
// docs/reference/nng-bridges.md (command line).

import type { Command } from 'commander';
import { errorText } from '../../../core/base/errors.ts';
import { parseSpUrl } from '../../../core/base/net/sp-url.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import type { Protocol } from '../../../core/sp/sp.ts';
import type { TlsClientOptions, TlsServerOptions } from '../../../core/transport/transport.ts';
import { parseDuration } from '../../../gateway/config/values.ts';
import { collect, usage } from '../usage.ts';

/** Message format: topic + delimiter + payload, or the payload alone. */
export type FrameFormat = 'topic' | 'payload';
/** Handling of the 26-byte trace header before a payload. */
export type Trace = 'strip' | 'keep' | 'add';

export interface NngCommon {
  readonly dial: readonly string[];
  readonly listen: readonly string[];
  readonly protocol: Protocol;
  readonly raw: boolean;
  readonly hex: boolean;
  readonly frame: FrameFormat;
  readonly trace: Trace;
  /** Timeout in milliseconds, 0 = none. */
  readonly timeoutMs: number;
  readonly tlsClient: TlsClientOptions | null;
  readonly tlsServer: TlsServerOptions | null;
}
export interface NngSubOptions extends NngCommon {
  /** Prefixes; none = everything. */
  readonly topics: readonly string[];
  /** Must follow the topic; null = a topic is a plain prefix. */
  readonly delimiter: string | null;
  /** 0 = unlimited. */
  readonly count: number;
}
export interface NngPairOptions extends NngCommon {
  readonly topic: string | null;
  readonly delimiter: string;
  /** null: every line of standard input is a message. */
  readonly data: string | null;
  /** Messages to print before exiting, 0 = unlimited; for pub and push, how often `data` is sent. */
  readonly count: number;
}

export interface NngPubOptions extends NngPairOptions {
  readonly intervalMs: number;
}

export interface NngFlags {
  readonly dial?: string[];
  readonly listen?: string[];
  readonly topic?: string[];
  readonly delimiter?: string;
  readonly data?: string;
  readonly raw?: true;
  readonly hex?: true;
  readonly frame?: string;
  readonly trace?: string;
  readonly count?: string;
  readonly interval?: string;
  readonly timeout?: string;
  readonly protocol: string;
  readonly cafile?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly insecure?: true;
}

/** Defaults to `otherwise`. Throws CLI-USAGE. */
export function wholeNumber(text: string | undefined, option: string, otherwise: number): number {
  if (text === undefined) return otherwise;
  if (!/^[0-9]{1,15}$/.test(text)) throw usage(`${option} takes a whole number`);
  return Number(text);
}

/** Returns milliseconds, 0 by default. Throws CLI-USAGE. */
export function duration(text: string | undefined, option: string): number {
  if (text === undefined) return 0;
  const ms = parseDuration(text, 's');
  if (ms === null) throw usage(`${option} takes a duration such as 200ms, 5s or 1m`);
  return ms;
}

/** One of `words`, the first by default. Throws CLI-USAGE. */
function word<T extends string>(text: string | undefined, option: string, words: readonly [T, ...T[]]): T {
  if (text === undefined) return words[0];
  const found = words.find((one) => one === text);
  if (found === undefined) throw usage(`${option} takes ${words.join(', ')}`);
  return found;
}

/** Parses the common options; `allowed` lists this command's protocols. Throws CLI-USAGE. */
export function commonOf(flags: NngFlags, allowed: readonly Protocol[]): NngCommon {
  const { dial = [], listen = [], raw, hex, cafile, cert, key, insecure } = flags;
  if (dial.length + listen.length === 0) throw usage('--dial URL or --listen URL is missing');
  for (const url of [...dial, ...listen]) {
    try {
      parseSpUrl(url);
    } catch (error) {
      throw usage(errorText(error));
    }
  }
  const protocol = allowed.find((name) => name === flags.protocol);
  if (protocol === undefined) throw usage(`--protocol takes ${allowed.join(', ')}`);
  const tlsClient = { ...SYSTEM_TLS, ca: cafile ?? null, cert: cert ?? null, key: key ?? null, verify: !insecure };
  const server = cert === undefined || key === undefined ? null : { certfile: cert, keyfile: key };
  const tlsServer: TlsServerOptions | null =
    server === null
      ? null
      : {
          ...server,
          cacertfile: cafile ?? null,
          crlfile: null,
          keyPassword: null,
          verifyPeer: cafile !== undefined,
          failIfNoPeerCert: cafile !== undefined,
          alpn: [],
        };
  return {
    dial,
    listen,
    protocol,
    raw: raw === true,
    hex: hex === true,
    frame: frameOf(flags),
    trace: word<Trace>(flags.trace, '--trace', ['keep', 'strip', 'add']),
    timeoutMs: duration(flags.timeout, '--timeout'),
    tlsClient,
    tlsServer,
  };
}

function frameOf(flags: NngFlags): FrameFormat {
  const frame = word<FrameFormat>(flags.frame, '--frame', ['topic', 'payload']);
  if (frame === 'payload' && (flags.topic !== undefined || flags.delimiter !== undefined))
    throw usage('--frame payload cannot be combined with --topic and --delimiter');
  return frame;
}

/** Adds the options common to all commands. */
export function withCommon(command: Command, protocol: string): Command {
  return command
    .option('--dial <url>', 'connect to this address and reconnect automatically (may be repeated)', collect)
    .option('--listen <url>', 'wait for peers at this address (may be repeated)', collect)
    .option('--protocol <name>', 'SP protocol of the socket', protocol)
    .option('--timeout <duration>', 'give up after this time (bare numbers are seconds; default: never)')
    .option('--cafile <file>', 'TLS: certificates to trust; with --listen, peers need one that they have signed')
    .option('--cert <file>', 'TLS: own certificate')
    .option('--key <file>', 'TLS: its key')
    .option('--insecure', 'TLS: accept any certificate');
}

/** Adds the options of sending commands. */
export function withSending(command: Command): Command {
  return command
    .option('--topic <text>', 'topic prefix of the message', collect)
    .option('--delimiter <text>', 'separator between topic and data (default: /)')
    .option('--frame <topic|payload>', 'topic + delimiter + data, or the data alone (default: topic)')
    .option('--data <text>', 'the message; without it each line of standard input is one');
}

/** Parses the options of a command that sends; `count` is the default of --count. Throws CLI-USAGE. */
export function sendingOf(flags: NngFlags, allowed: readonly Protocol[], count: number): NngPairOptions {
  const common = commonOf(flags, allowed);
  const { topic = [], delimiter = '/', data = null } = flags;
  if (topic.length > 1) throw usage('--topic may be given once');
  return { ...common, topic: topic[0] ?? null, delimiter, data, count: wholeNumber(flags.count, '--count', count) };
}
