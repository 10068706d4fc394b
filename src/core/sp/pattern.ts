// The interface of a Scalability Protocol: a row of constants and a pattern. The pattern selects the peers for a
// message and interprets received ones. Implemented in protocols/, one file per protocol; native.ts hosts a pattern,
// and pipe.ts implements its peers. Sources: the nanomsg RFCs (sp-pubsub, sp-pipeline, sp-pair, sp-reqrep, sp-survey,
// sp-bus) and nng's protocol table.

import type { SharedBytes } from '../base/bytes/shared-bytes.ts';
import type { Clock } from '../base/clock.ts';
import type { FlowLabel } from '../base/flow/fair-backlog.ts';

/** Policy for a new message when a pipe's send queue is full. */
export type Overflow = 'drop_oldest' | 'drop_newest' | 'block';

/** Messages without a label wait as one topic. */
export const UNLABELLED: FlowLabel = { topic: '', publisher: '', priority: 0, conflate: null };

/** Read-only view of a peer. */
export interface PipeView {
  readonly id: number;
  readonly url: string;
  /** "127.0.0.1:50312", "ipc", "inproc" ... */
  readonly remote: string;
  /** Wall-clock milliseconds. */
  readonly since: number;
  readonly queuedBytes: number;
  /** Bytes that the operating system has taken, or with receipts the peer's machine; absent without a socket. */
  readonly wireBytes?: number;
  /** While output waits for the peer: the most of those that it has not read. null = unknown. */
  readonly unreadBytes?: number | null;
  readonly messagesSent: number;
  readonly messagesReceived: number;
  readonly dropped: number;
  /** False while its machine is known not to answer. Messages then go to others, or wait. */
  readonly reachable?: boolean;
  /** It has been unreachable for so long that it no longer counts as a peer, although it is still connected. */
  readonly silent?: boolean;
  /** The next connection would repeat or pass its output, so that must not outlive it on a broken line. */
  resetIfCutOff?(): void;
  /** Takes effect only if we have dialled the peer, and it is neither a pair nor on this machine. */
  inOutage?(policy: OutagePolicy): void;
  /** Whether the receipts of a push0 wait until this peer has read the message, even if we have not dialled it. */
  awaitReading?(awaits: boolean): void;
}

/**
 * What happens to a peer's frames while its machine does not answer.
 * hold: they wait in its backlog, or with their sender.
 * write: unless another peer answers, they go to the kernel, which delivers them after the outage, even if we have
 * stopped by then; the next connection waits for that. It is for a sender that could only make its sources wait.
 * reset: as hold and resetIfCutOff().
 * Under the last two, the frames without a receipt that are lost with the connection count as dropped.
 */
export type OutagePolicy = 'hold' | 'write' | 'reset';

/** A pattern's interface to a peer. */
export interface SpPeer extends PipeView {
  /** The receipt of the message that has just been sent to this peer. */
  receipt(): Receipt;
  /** Whether a body of `bytes` would be sent immediately. */
  takes(bytes: number): boolean;
  /** Whether messages wait for this peer, and one of this priority would go before them all. */
  overtakes(priority: number): boolean;
  /** Whether the system has accepted everything that was sent to this peer in earlier turns. */
  readonly keepsUp: boolean;
  /** Gives the last message to a Unix socket at once: its buffer holds several times fewer single writes. */
  writeSingly(): void;
  /** Connection.widenFor(). Not for peers that share work, since a slow one would hold more of it. */
  widenFor?(bytes: number): void;
  /** A peer may be given a moment to refuse a large frame. Ends that moment if `bytes` more are too many to wait. */
  hurry(bytes: number): void;
  /** Whether a body of `bytes` would be queued or sent rather than dropped. */
  fits(bytes: number): boolean;
  /** Sends head + body[start, end), queues it, or drops by the socket's policy. See SpSocket in sp.ts. */
  send(
    head: Uint8Array,
    body: Uint8Array,
    start: number,
    end: number,
    shared?: SharedBytes | null,
    label?: FlowLabel,
  ): void;
  /** Closes the peer for invalid input. */
  refuse(reason: string): void;
}

/**
 * Delivery state of a sent message. SP has no acknowledgement, and a peer refuses by closing: a pair that has a peer,
 * a message above its size limit. So a message larger than any its peer has accepted stays 'waiting' for a moment after
 * it has arrived, as do those behind it. 'taken': some peer's machine has it and has not refused it. 'lost':
 * all its peers closed before they had read it, or do not answer while another peer does.
 */
export interface Receipt {
  /** Receipts of one series are decided in the order in which they were issued. */
  readonly series?: object;
  state(): 'waiting' | 'taken' | 'lost';
  /** Whether its peers have closed, and it is not known yet whether they had read it. */
  closing?(): boolean;
}

/** A message in pieces: head + bytes[start, end). The head is copied, and so are the bytes unless they are shared. */
export interface FrameBytes {
  readonly head: Uint8Array;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly shared: SharedBytes | null;
}

/** Callbacks of a request: the reply (for a survey, each response), then the outcome. */
export interface ReplyHandler {
  /** req0: replaces the socket's option of this name for one request. */
  readonly resendMs?: number;
  /** bytes[start, end) is valid until it returns. */
  reply(bytes: Uint8Array, start: number, end: number): void;
  /** Called once, last. */
  ended(how: RequestEnd): void;
}

/**
 * answered: the reply arrived. too-large: it was above the size limit. lost: the peer disconnected, and the request is
 * not sent again. stopped: the socket was closed.
 */
export type RequestEnd = 'answered' | 'timeout' | 'too-large' | 'lost' | 'stopped';

/** Answers one request; false when its peer is gone or was answered already. Copies before it returns. */
export type SendReply = (body: Uint8Array) => boolean;

/**
 * Handles a request. bytes[start, end) is valid until the handler returns; `answer` may be called later.
 * @param from its peer and its backtrace, which ends with the request id: a repeated request has the same
 */
export type OnRequest = (bytes: Uint8Array, start: number, end: number, answer: SendReply, from: RequestSource) => void;

export interface RequestSource {
  readonly peer: PipeView;
  readonly backtrace: Uint8Array;
}

/** The socket's interface to its pattern. */
export interface Host {
  readonly row: ProtocolRow;
  /** Peers past the greeting, in connection order. */
  readonly peers: readonly SpPeer[];
  /** Those whose machine answers. What is sent to any other waits in its backlog. */
  readonly reachablePeers: readonly SpPeer[];
  readonly stats: { messagesSent: number; bytesSent: number; dropped: number };
  readonly overflow: Overflow;
  /** Queue limit in bytes per peer; also limits the total size of pending requests. */
  readonly sendBuffer: number;
  /** req0: an unanswered request is sent again after this time; 0 = never. */
  readonly resendMs: number;
  /** req0: the most open requests that request() gives one peer; 0 = no limit. */
  readonly window: number;
  readonly clock: Clock;
  /** Set by a pattern that has refused a message: the socket calls onRoom once there may be room. */
  waiting: boolean;
  /** Passes a body to the socket's message handler. */
  deliver(bytes: Uint8Array, start: number, end: number, peer: SpPeer): void;
}

export interface Pattern {
  /** Whether received bodies go straight to the handler. Read for every message. */
  readonly plain: boolean;
  /** See SpSocket in sp.ts. */
  send(
    head: Uint8Array,
    body: Uint8Array,
    start: number,
    end: number,
    shared?: SharedBytes | null,
    label?: FlowLabel,
  ): boolean;
  ready(bytes: number, priority?: number): boolean;
  receipt(): Receipt;
  /** Handles a message when `plain` is false. Without this method, a peer that sends is closed. */
  received?(peer: SpPeer, bytes: Uint8Array, start: number, end: number): void;
  /** Called when a peer connects or has room again. */
  peerReady?(): void;
  peerGone?(peer: SpPeer): void;
  /**
   * With this method, a message above the size limit is skipped and its peer stays. `word` is its first four bytes, or
   * null if the transport has closed the connection over it.
   */
  oversize?(peer: SpPeer, word: number | null): void;
  subscribe?(prefix: Uint8Array): void;
  unsubscribe?(prefix: Uint8Array): void;
  request?(body: Uint8Array, timeoutMs: number, asking: ReplyHandler, startWithinMs?: number): (() => void) | null;
  requestFrom?(peer: SpPeer, frame: FrameBytes, asking: ReplyHandler): () => void;
  onRequest?(handler: OnRequest): void;
  /** Called when the socket stops: cancels timers and notifies pending requests. */
  stop?(): void;
}

export interface ProtocolRow {
  /** Protocol numbers on the wire: ours and the one expected from peers. */
  readonly number: number;
  readonly peer: number;
  /** The `<word>` in the WebSocket subprotocol `<word>.sp.nanomsg.org`: ours and the peers'. */
  readonly word: string;
  readonly peerWord: string;
  readonly sends: boolean;
  readonly receives: boolean;
  /** One peer at a time; others are refused. */
  readonly single: boolean;
  /** Maximum size of the protocol header before a received body. */
  readonly headerBytes: number;
  /** pair1: a four-byte hop count precedes each body; the pipe adds and strips it. */
  readonly hops: boolean;
  open(host: Host): Pattern;
}

/** The peers that a message depends on: unreachable ones only if there is no other. */
export function preferredPeers({ peers, reachablePeers }: Host): readonly SpPeer[] {
  return reachablePeers.length > 0 ? reachablePeers : peers;
}

/** The largest message on the wire; 0 = any. The user's limit leaves out the header of the protocol. */
export function maxMessageOf({ headerBytes }: ProtocolRow, recvMaxSize: number): number {
  return recvMaxSize > 0 ? recvMaxSize + headerBytes : 0;
}
