// Answers what a peer's machine has, what its program has read, and whether the machine still answers.
//
//   peer                         its machine has   its program has read
//   Unix socket                  all               unread.ts, or own-socket.ts to the nearest write
//   TCP, this network namespace  own-socket.ts     unread.ts
//   TCP, elsewhere               own-socket.ts     unknown
//
// Without koffi or sock_diag, tcp-table.ts gives the same answers for TCP, a moment later. Invariants:
//   1. null means "unknown", and never "nothing is left".
//   2. A number is an upper bound. A late or failed question leaves the last answer in force, as does a closed socket.
import type { Socket } from 'node:net';
import { isLoopback } from '../../base/net/networks.ts';
import { plainAddress } from '../address.ts';
import { descriptorOf } from '../socket.ts';
import type { PeerState } from '../transport.ts';
import { hasHungUp, pendingOutput, setPatientKeepAlive, setResetOnClose, tcpInfo } from './own-socket.ts';
import { type TcpRow, type TcpTable, tcpTable } from './tcp-table.ts';
import { unreadByPeer } from './unread.ts';

/** A single retransmission or probe is common on a line that works. */
const MISSES = 2;
/** A table that changes while it is read can skip a row, so a socket counts as hidden only after this many reads. */
const TABLE_TRIES = 3;

interface SocketOutput {
  readonly kind: string;
  readonly sentBytes: number;
  readonly outputEnded: boolean;
  readonly inputEnded: boolean;
}

export class SocketPeerState implements PeerState {
  private readonly socket: Socket;
  private readonly output: SocketOutput;
  private readonly isUnix: boolean;
  /** Whether the peer's end of a TCP connection is in this network namespace. */
  private readonly isNear: boolean;
  /** How far in the output the peer's machine and its program have come; null until the kernel has told. */
  private acknowledged: number | null = null;
  private read: number | null = null;
  /** Whether sock_diag finds the peer's end; null until it has been asked. */
  private isVisible: boolean | null = null;
  /** When the machine was last found not to answer; null if it answers. */
  private unansweredMs: number | null = null;
  private readonly table = { isAwaited: false, triesLeft: TABLE_TRIES, misses: null as number | null };

  /** @param socket the one below TLS, if there is TLS */
  constructor(socket: Socket, output: SocketOutput) {
    const { remoteAddress, localAddress } = socket;
    this.socket = socket;
    this.output = output;
    this.isUnix = output.kind === 'unix';
    this.isNear = !this.isUnix && (remoteAddress === localAddress || isLoopback(plainAddress(remoteAddress)));
  }

  get hasClosed(): boolean {
    return this.output.inputEnded;
  }

  unacknowledgedBytes(): number | null {
    if (this.isUnix) return 0;
    const { sentBytes } = this.output;
    const bytes = pendingOutput(descriptorOf(this.socket));
    if (bytes !== null) this.acknowledged = sentBytes - this.withoutFin(bytes);
    else this.askTable(this.acknowledged);
    return this.bytesAfter(this.acknowledged);
  }

  unreadBytes(isRough = false): number | null {
    if (!this.isUnix && !this.isNear) return null;
    if (!this.hasClosed && this.read !== this.output.sentBytes) this.askUnread(isRough);
    return this.bytesAfter(this.read);
  }

  showsOnlyWholeWrites(): boolean {
    if (this.isUnix && this.isVisible === null) this.askPeersEnd();
    return this.isUnix && this.isVisible === false && (this.read ?? this.unreadBytes()) !== null;
  }

  answers(): boolean | null {
    if (this.isUnix) return true;
    const [info, nowMs] = [tcpInfo(descriptorOf(this.socket)), performance.now()];
    if (info === null) {
      this.askTable(null);
      return this.table.misses === null ? null : this.table.misses < MISSES;
    }
    // The count of misses wraps in a long outage, so only a packet ends the silence.
    const isSilent = info.misses >= MISSES || (this.unansweredMs !== null && info.silentMs > nowMs - this.unansweredMs);
    this.unansweredMs = isSilent ? nowMs : null;
    return !isSilent;
  }

  probePatiently(idleMs: number): boolean {
    return setPatientKeepAlive(descriptorOf(this.socket), idleMs / 1000);
  }

  discardOnClose(discards: boolean): void {
    setResetOnClose(descriptorOf(this.socket), discards);
  }

  async afterOrphans(): Promise<void> {
    const { socket } = this;
    const { localPort = 0, remotePort = 0 } = socket;
    const orphan = async (): Promise<TcpRow['orphan']> => (await tcpTable())(localPort, remotePort)?.orphan;
    if (this.isUnix || (await orphan()) !== 'stuck') return;
    while (!socket.destroyed && (await orphan()) !== undefined);
  }

  /** Call at the end of the peer's output. The descriptor may close next. */
  ended(): void {
    if (this.acknowledged !== null) this.unacknowledgedBytes();
  }

  private askUnread(isRough: boolean): void {
    // Our end is asked first, so that bytes which move on meanwhile are counted twice and not missed.
    const ours = pendingOutput(descriptorOf(this.socket));
    if (isRough && this.isUnix && this.read !== null && ours !== 0) return;
    const theirs = ours === null || (this.isUnix && ours === 0) ? ours : this.askPeersEnd();
    // The kernel discards the input of a closed socket, which would pass for reading. So this is asked last.
    if (ours !== null && hasHungUp(descriptorOf(this.socket))) this.read ??= 0;
    else if (ours !== null && this.isUnix) this.read = this.output.sentBytes - (theirs ?? ours);
    else if (ours !== null && theirs !== null) this.read = this.output.sentBytes - this.withoutFin(ours + theirs);
    else if (!this.isUnix) this.askTable(this.read);
  }

  private askPeersEnd(): number | null {
    const bytes = this.isVisible === false ? null : unreadByPeer(this.socket);
    this.isVisible ??= bytes !== null;
    return bytes;
  }

  /** @param position the one that is wanted; nothing is asked if it is at the end of the output already */
  private askTable(position: number | null): void {
    const { table, socket } = this;
    const { sentBytes } = this.output;
    const isHidden = table.triesLeft <= 0 && table.misses === null;
    if (table.isAwaited || isHidden || position === sentBytes || socket.destroyed) return;
    const { localPort = 0, remotePort = 0 } = socket;
    table.isAwaited = true;
    void tcpTable().then((rowOf: TcpTable) => {
      const [ours, theirs] = [rowOf(localPort, remotePort), rowOf(remotePort, localPort)];
      table.isAwaited = false;
      table.triesLeft--;
      if (ours === undefined) return;
      table.misses = ours.misses;
      this.acknowledged = Math.max(this.acknowledged ?? 0, sentBytes - this.withoutFin(ours.unacknowledged));
      if (theirs !== undefined && !this.hasClosed)
        this.read = sentBytes - this.withoutFin(ours.unacknowledged + theirs.unread);
    });
  }

  private bytesAfter(position: number | null): number | null {
    const isDue = !this.isUnix && this.table.triesLeft > 0;
    return position === null && !isDue ? null : this.output.sentBytes - (position ?? 0);
  }

  /** The FIN counts as one byte in the queues of TCP. */
  private withoutFin(bytes: number): number {
    return this.output.outputEnded ? Math.max(0, bytes - 1) : bytes;
  }
}
