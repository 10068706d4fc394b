// The connections of a port that wait to be served: in a storm, or while the port has no listener.
//
// libuv accepts one connection in each round of the event loop, and the kernel's queue hides how long the others have
// waited. So when connections come without a pause, that queue is emptied into a WaitingLine, as bare descriptors that
// cost next to nothing. Only a few are started in a round. Each round also reads all that were started before, so what
// was begun is finished first. A peer that has hung up meanwhile is closed without any work; its CONNECT would
// otherwise take the session from its own next attempt. Sources: accept4(2); libuv's uv__server_io.
import { closeSync, readSync } from 'node:fs';
import { type Server, Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { optionalLibc } from '../base/libc.ts';
import { LATE_MS, WaitingLine } from '../base/waiting-line.ts';
import { ACCEPT_RESERVE, Descriptors } from './descriptors.ts';
import { descriptorOf, errorName } from './socket.ts';

export const SOCKET_OPTIONS = {
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  /** A dead peer without MQTT keep alive is detected within minutes. */
  keepAliveInitialDelay: 60_000,
} as const;

/** This many connections without a pause of the event loop are a storm. */
const STORM_COUNT = 8;
/** Descriptors that are accepted, or closed, in one round: a few milliseconds. */
const BATCH_COUNT = 128;
/** Without libc, the rounds that only accept, for each that serves. */
const GATHER_ROUNDS = 8;
/** Beyond these, the oldest connection is closed. */
const MOST_WAITING = 16_384;
const LONGEST_WAIT_MS = 120_000;
/** A peer that has sent more than this is served, whether it is still there or not. */
const PEEK_BYTES = 4096;
/** The first byte of TCP_INFO is the state of the connection: tcp(7). */
const [IPPROTO_TCP, TCP_INFO, TCP_ESTABLISHED] = [6, 11, 1];
const NOTHING = Buffer.alloc(0);

/** Serves the connections of a port. */
export interface PortUser {
  /** How many connections it can begin in one round of the event loop. */
  readonly perRound: number;
  /** As in ListenerOptions. */
  readonly needsAnswer?: (sent: Buffer) => boolean;
  take(socket: Socket): void;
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
  private readonly line = new WaitingLine<Arrival>();
  private readonly mono: () => number;
  /** Those that have accepted in this round, and may have more. */
  private readonly servers = new Set<Server>();
  private descriptors: Descriptors | null = null;
  private round: NodeJS.Immediate | null = null;
  /** Connections since the event loop last waited, and its idle time then. */
  private streak = { count: 0, idleMs: -1 };
  private gathered = 0;
  /** Some connection has been late since the line was last empty. */
  private isBehind = false;

  constructor(mono: () => number = () => performance.now()) {
    this.mono = mono;
  }

  /** The connections that wait, once they wait for long. */
  get lateCount(): number {
    return this.isBehind ? this.line.length : 0;
  }

  /** With null, connections are kept for the next user. */
  serve(user: PortUser | null): void {
    this.user = user;
    // Waiting for a listener is no overload, so it does not change their order.
    for (const arrival of this.takeAll()) this.line.push({ ...arrival, sinceMs: this.mono() });
    if (this.line.length > 0) this.schedule();
  }

  add(socket: Socket, server: Server): void {
    const isStorm = this.countInStreak() >= STORM_COUNT;
    if (this.user !== null && this.line.length === 0 && !isStorm) {
      this.user.take(socket);
      return;
    }
    socket.on('error', ignore);
    this.push(socket);
    if (isStorm) this.servers.add(server);
    this.schedule();
  }

  close(): void {
    for (const arrival of this.takeAll()) discard(arrival);
  }

  private takeAll(): Arrival[] {
    return Array.from({ length: this.line.length }, () => this.line.takeOldest() ?? []).flat();
  }

  private countInStreak(): number {
    const idleMs = performance.nodeTiming.idleTime;
    if (idleMs !== this.streak.idleMs) this.streak = { count: 0, idleMs };
    return ++this.streak.count;
  }

  private push(socket: Socket | number): void {
    this.line.push({ sinceMs: this.mono(), socket, sent: NOTHING });
    if (this.line.length > MOST_WAITING) this.drop(this.line.takeOldest(), 'overloaded');
  }

  private schedule(): void {
    this.round ??= setImmediate(() => {
      this.round = null;
      const { user, line } = this;
      if (user === null) return;
      try {
        if (this.acceptRest() || ++this.gathered % GATHER_ROUNDS === 0) this.startSome(user);
      } finally {
        if (line.length > 0) this.schedule();
        else this.isBehind = false;
      }
    });
  }

  /** Empties the kernel's queues. Returns false if only libuv can do that. */
  private acceptRest(): boolean {
    if (this.servers.size === 0) return true;
    const listening = [...this.servers].map(descriptorOf);
    this.servers.clear();
    const libc = optionalLibc();
    if (libc === null) return false;
    this.descriptors ??= new Descriptors();
    for (const server of listening) {
      // Those that wait must leave descriptors for those that are started.
      for (let n = 0; n < BATCH_COUNT && !this.descriptors.short(2 * ACCEPT_RESERVE); n++) {
        const descriptor = libc.accept(server);
        if (descriptor < 0) break;
        this.push(descriptor);
      }
    }
    return true;
  }

  private startSome(user: PortUser): void {
    const { line } = this;
    const nowMs = this.mono();
    this.dropOld(nowMs);
    for (let n = 0, started = 0; n < BATCH_COUNT && started < user.perRound && this.user === user; n++) {
      const arrival = user.needsAnswer === undefined ? line.takeOldest() : line.take(nowMs);
      if (arrival === undefined) return;
      if (this.hasGivenUp(arrival)) this.drop(arrival, 'gave-up');
      else {
        started++;
        this.start(arrival, user);
      }
    }
  }

  private dropOld(nowMs: number): void {
    for (let n = 0; n < BATCH_COUNT; n++) {
      const oldest = this.line.oldest();
      if (oldest === undefined || nowMs - oldest.sinceMs <= LATE_MS) return;
      this.isBehind = true;
      const isOverdue = nowMs - oldest.sinceMs > LONGEST_WAIT_MS;
      if (!isOverdue && !this.hasGivenUp(oldest)) return;
      this.drop(this.line.takeOldest(), isOverdue ? 'overloaded' : 'gave-up');
    }
  }

  private hasGivenUp(arrival: Arrival): boolean {
    const needsAnswer = this.user?.needsAnswer;
    if (!this.isBehind || needsAnswer === undefined) return false;
    const sent = wholeInput(arrival);
    return sent !== null && needsAnswer(sent);
  }

  private start({ socket: given, sent }: Arrival, user: PortUser): void {
    const socket = typeof given === 'number' ? socketOf(given) : given;
    if (sent.length > 0) socket.unshift(sent);
    if (socket.readable) user.take(socket);
    else {
      socket.destroy();
      user.lost('gone');
    }
  }

  private drop(arrival: Arrival | undefined, reason: string): void {
    if (arrival !== undefined) discard(arrival);
    this.user?.lost(reason);
  }
}

function socketOf(fd: number): Socket {
  const { allowHalfOpen, noDelay, keepAlive, keepAliveInitialDelay } = SOCKET_OPTIONS;
  return new Socket({ fd, allowHalfOpen }).setNoDelay(noDelay).setKeepAlive(keepAlive, keepAliveInitialDelay);
}

function discard({ socket }: Arrival): void {
  if (typeof socket === 'number') closeSync(socket);
  else socket.destroy();
}

/** All that a peer has sent, if its input has ended; otherwise null. None of it is lost for the later reader. */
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
  if (isEstablished(socket)) return null;
  const buffer = Buffer.allocUnsafe(PEEK_BYTES);
  try {
    while (arrival.sent.length < PEEK_BYTES) {
      const bytes = readSync(socket, buffer);
      if (bytes === 0) return arrival.sent;
      arrival.sent = Buffer.concat([arrival.sent, buffer.subarray(0, bytes)]);
    }
    return null;
  } catch (error) {
    return errorName(error as Error) === 'EAGAIN' ? null : arrival.sent;
  }
}

/** Whether a TCP peer has not closed its side. A read that finds nothing throws, which costs far more. */
function isEstablished(descriptor: number): boolean {
  const state = Buffer.allocUnsafe(1);
  const code = optionalLibc()?.getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, state, Uint32Array.of(state.length));
  return code === 0 && state[0] === TCP_ESTABLISHED;
}

function ignore(): void {}
