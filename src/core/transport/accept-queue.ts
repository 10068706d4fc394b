// The connections of a port that wait to be served: in a storm, or while the port has no listener.
//
// libuv accepts one connection in each round of the event loop, and the kernel's queue hides how long the others have
// waited. So when connections come without a pause, that queue is emptied into this one, as bare descriptors that cost
// next to nothing. Only a few are started in a round, in their order. Once they are late, they are sorted:
//   1. A peer that sent something and left at once will not come back. No later connection overtakes it.
//   2. A peer that waits for an answer joins a WaitingLine, where later ones may overtake it.
//   3. A peer that has hung up is closed without any work, unless the listener still wants its input.
// Sources: accept4(2); libuv's uv__server_io.
import { readSync } from 'node:fs';
import { type Server, Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { Fifo } from '../base/collections/fifo.ts';
import { AT_ONCE_MS, LATE_MS, WaitingLine } from '../base/flow/waiting-line.ts';
import { optionalLibc } from '../base/system/libc.ts';
import { ACCEPT_RESERVE, Descriptors } from './descriptors.ts';
import { tcpInfo } from './peer/own-socket.ts';
import { descriptorOf, errorName } from './socket.ts';

/**
 * Without TCP keep-alive, since a connection must not be probed while it waits. A peer that left at once would answer,
 * and so seem to have lingered, or would reset the connection before its address is known.
 */
export const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true } as const;

/** This many connections without a pause of the event loop are a storm. */
const STORM_COUNT = 8;
/** Descriptors that are accepted, or closed, in one round: a few milliseconds. */
const BATCH_COUNT = 128;
/** Without libc, the rounds that only accept, for each that serves. */
const GATHER_ROUNDS = 8;
/** Further connections are left in the kernel's queue. */
const MOST_WAITING = 16_384;
/** How much of its input a peer is judged by. */
const PEEK_BYTES = 4096;
/** Each read is copied out of it at once. A buffer for each connection would raise the peak of a storm by megabytes. */
const SCRATCH = Buffer.alloc(PEEK_BYTES);
const NOTHING = Buffer.alloc(0);

/** Serves the connections of a port. */
export interface PortUser {
  /** How many connections it can begin in one round of the event loop. */
  readonly perRound: number;
  /** As in ListenerOptions. */
  readonly isWanted?: (sent: Buffer, overtaken: boolean) => boolean;
  take(socket: Socket, arrivedMs: number): void;
  /** A connection has ended before it was served. */
  lost(reason: string): void;
}

interface Arrival {
  readonly sinceMs: number;
  readonly socket: Socket | number;
  /** What has been read to see whether the peer is still there. */
  sent: Buffer;
}

export class AcceptQueue {
  private user: PortUser | null = null;
  private readonly unsorted = new Fifo<Arrival>();
  private readonly departed = new Fifo<Arrival>();
  private readonly line = new WaitingLine<Arrival>();
  private readonly mono: () => number;
  /** Those that have accepted in this round, and may have more. */
  private readonly servers = new Set<Server>();
  private readonly descriptors = new Descriptors();
  private round: NodeJS.Immediate | null = null;
  /** Connections since the event loop last waited, and its idle time then. */
  private streak = { count: 0, idleMs: -1 };
  private gathered = 0;
  /** Waiting for a listener is no overload, so nobody is late before this time. */
  private servedSinceMs = 0;
  /** Some connection has been late since the queue was last empty. */
  private isBehind = false;

  constructor(mono: () => number = () => performance.now()) {
    this.mono = mono;
  }

  /** The connections that wait, once they wait for long. */
  get lateCount(): number {
    return this.isBehind ? this.length : 0;
  }

  /** With null, connections are kept for the next user. */
  serve(user: PortUser | null): void {
    this.user = user;
    this.servedSinceMs = this.mono();
    if (this.length > 0) this.schedule();
  }

  add(socket: Socket, server: Server): void {
    const idleMs = performance.nodeTiming.idleTime;
    if (idleMs !== this.streak.idleMs) this.streak = { count: 0, idleMs };
    const isStorm = ++this.streak.count >= STORM_COUNT;
    if (this.user !== null && this.length === 0 && !isStorm) this.user.take(socket, this.mono());
    else if (this.user === null && this.length >= MOST_WAITING) socket.destroy();
    else {
      this.unsorted.push({ sinceMs: this.mono(), socket: socket.on('error', ignore), sent: NOTHING });
      if (isStorm) this.servers.add(server);
      this.schedule();
    }
  }

  close(): void {
    while (this.length > 0) discard(this.departed.shift() ?? this.line.takeOldest() ?? this.unsorted.shift());
  }

  private get length(): number {
    return this.unsorted.length + this.departed.length + this.line.length;
  }

  /** Those that wait leave as many descriptors free as they hold. */
  private hasRoom(): boolean {
    return this.length < Math.min(MOST_WAITING, (this.descriptors.free ?? MOST_WAITING) - ACCEPT_RESERVE);
  }

  private schedule(): void {
    this.round ??= setImmediate(() => {
      this.round = null;
      if (this.user === null) return;
      try {
        if (this.acceptRest() || ++this.gathered % GATHER_ROUNDS === 0) this.startSome(this.user);
      } finally {
        if (this.length > 0) this.schedule();
        else this.isBehind = false;
      }
    });
  }

  /** Empties the kernel's queues, as far as there is room. Returns false if only libuv can do that. */
  private acceptRest(): boolean {
    if (this.servers.size === 0) return true;
    const listening = [...this.servers].map(descriptorOf);
    this.servers.clear();
    const libc = optionalLibc();
    if (libc === null) return !this.hasRoom();
    for (const server of listening) {
      for (let n = 0; n < BATCH_COUNT && this.hasRoom(); n++) {
        const socket = libc.accept(server);
        if (socket < 0) break;
        this.unsorted.push({ sinceMs: this.mono(), socket, sent: NOTHING });
      }
    }
    return true;
  }

  private startSome(user: PortUser): void {
    const { unsorted, departed, line } = this;
    const nowMs = this.mono();
    this.isBehind ||= nowMs - Math.max(this.servedSinceMs, unsorted.peek()?.sinceMs ?? nowMs) > LATE_MS;
    if (this.isBehind && user.isWanted !== undefined) this.sort(nowMs);
    for (let n = 0, started = 0; n < BATCH_COUNT && started < user.perRound && this.user === user; n++) {
      const hasWaited = departed.length === 0 && line.length > 0;
      const arrival = departed.shift() ?? line.take(nowMs) ?? unsorted.shift();
      if (arrival === undefined) return;
      if (hasWaited && this.hasGivenUp(arrival)) this.drop(arrival);
      else {
        started++;
        start(arrival, user);
      }
    }
  }

  private sort(nowMs: number): void {
    const { unsorted, line } = this;
    for (let n = 0; n < BATCH_COUNT && this.hasGivenUp(line.oldest()); n++) this.drop(line.takeOldest());
    for (let n = 0; n < BATCH_COUNT; n++) {
      const arrival = unsorted.peek();
      if (arrival === undefined || nowMs - arrival.sinceMs < AT_ONCE_MS) return;
      unsorted.shift();
      const { socket } = arrival;
      const [sent, info] = [wholeInput(arrival), tcpInfo(typeof socket === 'number' ? socket : descriptorOf(socket))];
      // The kernel knows of an end before a Socket does.
      if (info === null ? sent === null : info.isOpen || info.lingeredMs >= AT_ONCE_MS) line.push(arrival);
      else if (sent === null || this.user?.isWanted?.(sent, false)) this.departed.push(arrival);
      else this.drop(arrival);
    }
  }

  private hasGivenUp(arrival: Arrival | undefined): boolean {
    const sent = arrival === undefined ? null : wholeInput(arrival);
    return sent !== null && this.user?.isWanted?.(sent, true) === false;
  }

  private drop(arrival: Arrival | undefined): void {
    discard(arrival);
    this.user?.lost('gave-up');
  }
}

function start(arrival: Arrival, user: PortUser): void {
  const { socket: given } = arrival;
  const socket = typeof given === 'number' ? socketOf(given) : given;
  // Of those that start together, the ones with input at hand would otherwise be heard first.
  if (user.perRound > 1 && socket.bytesRead === 0) readAhead(arrival, descriptorOf(socket));
  if (arrival.sent.length > 0) socket.unshift(arrival.sent);
  if (socket.readable) user.take(socket, arrival.sinceMs);
  else {
    socket.destroy();
    user.lost('gone');
  }
}

function socketOf(fd: number): Socket {
  const { allowHalfOpen, noDelay } = SOCKET_OPTIONS;
  return new Socket({ fd, allowHalfOpen }).setNoDelay(noDelay);
}

function discard(arrival: Arrival | undefined): void {
  if (typeof arrival?.socket === 'number') optionalLibc()?.close(arrival.socket);
  else arrival?.socket.destroy();
}

/** What a peer has sent, if its input has ended; otherwise null. None of it is lost for the later reader. */
function wholeInput(arrival: Arrival): Buffer | null {
  const { socket } = arrival;
  if (typeof socket !== 'number') {
    // A Socket reads ahead by itself.
    if (!socket.readable) return NOTHING;
    if (!Reflect.get(socket, '_readableState').ended) return null;
    const sent: Buffer = socket.read() ?? NOTHING;
    socket.unshift(sent);
    return sent;
  }
  const info = tcpInfo(socket);
  if (info?.isOpen) return null;
  // On a Unix socket, only a second read shows the end of the input.
  return readAhead(arrival, socket) || info !== null || readAhead(arrival, socket) ? arrival.sent : null;
}

/** Returns whether it has found the end of the input. */
function readAhead(arrival: Arrival, descriptor: number): boolean {
  if (arrival.sent.length >= PEEK_BYTES) return false;
  try {
    const bytes = readSync(descriptor, SCRATCH);
    arrival.sent = Buffer.concat([arrival.sent, SCRATCH.subarray(0, bytes)]);
    return bytes === 0;
  } catch (error) {
    return errorName(error as Error) !== 'EAGAIN';
  }
}

function ignore(): void {}
