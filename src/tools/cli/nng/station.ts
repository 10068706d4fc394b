// A station: one SP socket for the command line, with peer count, wake-ups and a timeout. Used by nng.ts and
// request.ts. Opens the native driver over the gateway's own transports; needs no configuration or broker.

import { BlockPool } from '../../../core/base/bytes/writer.ts';
import { systemClock } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import { Turn } from '../../../core/base/flow/turn.ts';
import { nativeDriver } from '../../../core/sp/native.ts';
import type { SpOptions, SpSocket } from '../../../core/sp/sp.ts';
import { MemoryNetwork } from '../../../core/transport/memory.ts';
import { spTransports } from '../../../gateway/transports.ts';
import type { Io } from '../command.ts';
import { usage } from '../usage.ts';
import type { NngCommon } from './options.ts';

/** Time to flush queued messages on exit. */
const STOP_MS = 2000;
const SEND_BUFFER = 64 << 20;
const RECV_MAX_SIZE = 256 << 20;
const RECONNECT_MAX_MS = 1000;
/** Limit on error lines printed until the next peer connects. */
const MOST_TOLD = 20;

/** Descriptions of the refusal reasons in sp.ts. */
const REFUSALS: ReadonlyMap<string, string> = new Map([
  ['bad-greeting', 'the peer does not speak SP'],
  ['greeting-timeout', 'the peer has sent no SP greeting'],
  ['too-large', 'the peer has sent a message that is too large'],
  ['bad-frame', 'the peer sent an invalid SP frame'],
]);

/** A socket and its endpoints, reduced to what a script needs: whether peers are connected. */
export class Station {
  readonly socket: SpSocket;
  peers = 0;
  private changed: (() => void)[] = [];
  private readonly io: Io;
  /** Errors printed since a peer last connected. */
  private readonly told = new Set<string>();

  constructor(options: NngCommon, io: Io) {
    this.io = io;
    const transports = spTransports(new MemoryNetwork());
    const driver = nativeDriver({ transports, clock: systemClock, turn: new Turn(), pool: new BlockPool() });
    this.socket = driver.open(options.protocol, spOptions(options));
    this.socket.onRoom(() => this.wake());
    this.socket.onEvent((event) => {
      if (event.kind === 'pipe-up') {
        this.peers++;
        this.told.clear();
      }
      if (event.kind === 'pipe-down') this.peers--;
      if (event.kind === 'refused')
        this.note(`${event.remote}: ${event.error ?? event.hint ?? REFUSALS.get(event.reason) ?? event.reason}`);
      if (event.kind === 'endpoint') this.noteEndpoint(event.endpoint.lastError);
      this.wake();
    });
  }

  open(options: NngCommon): void {
    try {
      for (const url of options.listen) this.socket.listen(url);
      for (const url of options.dial) this.socket.dial(url);
    } catch (error) {
      throw usage(errorText(error));
    }
  }

  /** Resolves on the next event. */
  change(): Promise<void> {
    return new Promise((resolve) => this.changed.push(resolve));
  }

  wake(): void {
    const changed = this.changed;
    this.changed = [];
    for (const resolve of changed) resolve();
  }

  /** Skips refusals, which their own event has already reported. */
  private noteEndpoint(error: string | null): void {
    if (error !== null && !REFUSALS.has(error) && !error.startsWith('wrong-protocol')) this.note(error);
  }

  /** Prints one line on standard error, without repeating it on each retry. */
  private note(text: string): void {
    if (this.told.has(text) || this.told.size >= MOST_TOLD) return;
    this.told.add(text);
    this.io.stderr.write(`tidegate: ${text}\n`);
  }
}

function spOptions(options: NngCommon): SpOptions {
  return {
    sendBuffer: SEND_BUFFER,
    overflow: 'block',
    recvMaxSize: RECV_MAX_SIZE,
    reconnectMaxMs: RECONNECT_MAX_MS,
    ipcMode: null,
    ipcGroup: null,
    interface: null,
    tlsServer: options.tlsServer,
    tlsClient: options.tlsClient,
  };
}

/** Runs `work` with a deadline and returns the exit code. Keeps the process alive, as gateway timers do not. */
export async function within(
  options: NngCommon,
  io: Io,
  station: Station,
  work: (over: () => boolean) => Promise<void>,
): Promise<number> {
  const endMs = options.timeoutMs > 0 ? systemClock.mono() + options.timeoutMs : Number.POSITIVE_INFINITY;
  const over = (): boolean => systemClock.mono() >= endMs;
  let ticks: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => {
    ticks = setInterval(() => {
      station.wake();
      if (over()) resolve();
    }, 100);
  });
  try {
    station.open(options);
    // The work may be waiting for input, an interval or a reply, where it cannot see the deadline.
    await Promise.race([work(over), late]);
  } finally {
    clearInterval(ticks);
    await station.socket.stop(STOP_MS);
  }
  if (!over()) return 0;
  io.stderr.write('tidegate: timed out\n');
  return 1;
}
