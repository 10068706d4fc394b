// The public types of `tidegate/nng`. Each pattern has only the calls that it supports.
import type { ProgramTransports } from '../../../gateway/program-transport.ts';

interface Abortable {
  /** Ends the wait with the signal's reason. For a time limit, pass AbortSignal.timeout(ms). */
  readonly signal?: AbortSignal;
}

interface AnyNngSocket {
  /** The address, with the real port if a listener was given port 0. */
  readonly url: string;
  /** Resolves as soon as the socket has a peer. */
  connected(options?: Abortable): Promise<void>;
  /**
   * Finishes running jobs, sends what waits and receives what is on its way, for up to `timeoutMs` (5000). It always
   * resolves: if the time does not suffice for the frames, `onError` hears of it. An open socket keeps Node.js running.
   */
  close(options?: { readonly timeoutMs?: number }): Promise<void>;
  /** Calls close(), for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

interface SendingSocket extends AnyNngSocket {
  /**
   * Waits until a peer has room for the frame. Only a pub0 or bus0 that listens does not wait for its first peer.
   * Frames keep the order of the calls, and you may reuse the bytes at once.
   */
  send(frame: Uint8Array | string, options?: Abortable): Promise<void>;
}

/** After close(), a loop gets all frames that were sent to the socket, and ends. `break` leaves the socket open. */
interface ReceivingSocket extends AnyNngSocket, AsyncIterable<Buffer> {
  receive(options?: Abortable): Promise<Buffer>;
}

interface NngRequestOptions extends Abortable {
  /** Rejects with SP-TIMEOUT after this time, which includes the wait for a peer. The default, 0, is no limit. */
  readonly timeoutMs?: number;
  /** Sends the request again whenever it has been unanswered for this long. The default, 0, is never. */
  readonly resendMs?: number;
}

interface RequestingSocket extends AnyNngSocket {
  /** Resolves with the answer. If the peer disconnects first, the request is sent again, three times in all. */
  request(frame: Uint8Array | string, options?: NngRequestOptions): Promise<Buffer>;
}

interface SurveyingSocket extends AnyNngSocket {
  /** Resolves with the answers that have come within `timeoutMs` (1000). */
  survey(frame: Uint8Array | string, options?: Abortable & { readonly timeoutMs?: number }): Promise<Buffer[]>;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement must fit.
type JobAnswer = Uint8Array | string | void;
export type JobFunction = (frame: Buffer) => JobAnswer | Promise<JobAnswer>;

interface NngServeOptions extends Abortable {
  readonly concurrency?: number;
  /**
   * How long a running job may delay the disconnect after another job has thrown (30,000), or delay its own
   * repeat after a connection was lost. Choose more than your longest job takes, and at most half of `work_timeout`.
   */
  readonly graceMs?: number;
}

interface ServingSocket extends AnyNngSocket {
  /**
   * Answers each request with the result of `work`, or with an empty frame if there is none. Runs `concurrency` (1)
   * jobs at a time, and resolves after close(). If `work` throws, the error goes to `onError` and nothing is answered.
   * A rep0 socket then answers that peer's running jobs and disconnects it, which is how NNG asks for a request again.
   */
  serve(work: JobFunction, options?: NngServeOptions): Promise<void>;
}

interface SocketsByPattern {
  pub0: SendingSocket;
  sub0: ReceivingSocket;
  push0: SendingSocket;
  pull0: ReceivingSocket;
  pair0: SendingSocket & ReceivingSocket;
  pair1: SendingSocket & ReceivingSocket;
  bus0: SendingSocket & ReceivingSocket;
  req0: RequestingSocket;
  rep0: ServingSocket;
  surveyor0: SurveyingSocket;
  respondent0: ServingSocket;
}

export type NngPattern = keyof SocketsByPattern;
export type NngSocket<P extends NngPattern = NngPattern> = SocketsByPattern[P];

export interface NngOptions<P extends NngPattern = NngPattern> extends Abortable {
  /** sub0 takes the frames that begin with one of these; by default, all frames. They are not MQTT filters. */
  readonly prefixes?: P extends 'sub0' ? readonly (Uint8Array | string)[] : never;
  /**
   * What a pub0 or bus0 does once 4 MB wait for one peer. With `block`, the default, send() waits for that peer. With
   * `drop_oldest`, that peer loses its oldest frames, and send() waits only for the fastest peer.
   */
  readonly overflow?: P extends 'pub0' | 'bus0' ? 'block' | 'drop_oldest' : never;
  /** A peer that sends a larger frame is disconnected. The default is 16 MB for listen(), and 0 (none) for dial(). */
  readonly recvMaxSize?: number;
  /** Paths of PEM files, for tls+tcp and wss. With `ca`, a listener admits only peers with a certificate from it. */
  readonly tls?: Readonly<Partial<Record<'ca' | 'cert' | 'key' | 'keyPassword' | 'serverName', string>>>;
  /** The rights of a listener's socket file, such as "0660", and its group. */
  readonly ipcMode?: string;
  readonly ipcGroup?: string;
  /** Your own streams, for program:// addresses. */
  readonly transports?: ProgramTransports;
  /** Gets what no call can throw: failed jobs, refused peers and lost frames. By default it becomes a warning. */
  readonly onError?: (error: unknown) => void;
  /** Called when a peer connects or disconnects. */
  readonly onPeer?: (event: NngPeerEvent) => void;
}

export interface NngPeerEvent {
  readonly connected: boolean;
  /** The peer's address, as warnings name it. */
  readonly remote: string;
  /** The number of peers that the socket has now. */
  readonly peerCount: number;
  /** Why the connection has ended, for people to read. */
  readonly reason?: string;
}

export type NngErrorCode =
  /** A wrong argument or option, or a call that the pattern lacks. */
  | 'SP-USAGE'
  | 'SP-URL'
  /** A frame lacks the delimiter, or a topic contains it. */
  | 'SP-DELIMITER'
  | 'SP-CLOSED'
  | 'SP-TIMEOUT'
  /** A frame is above recvMaxSize. */
  | 'SP-TOO-LARGE'
  /** Frames or a request may have been lost with a connection. */
  | 'SP-LOST'
  /** Too many calls wait for a peer. */
  | 'SP-FULL'
  /** A peer was disconnected for its pattern, its certificate or invalid input. */
  | 'SP-REFUSED'
  | 'TRANSPORT-BIND'
  | 'TRANSPORT-DIAL'
  | 'TRANSPORT-TLS';

/** Every error of a socket. What your function throws, and the reason of a signal, are passed on unchanged. */
export interface NngError extends Error {
  readonly code: NngErrorCode;
}

/** A frame of a rule with `payload = json`, as JSON.parse() returns it. */
export interface MessageJson {
  topic: string;
  qos?: 0 | 1 | 2;
  retain?: boolean;
  /** The time of arrival, in milliseconds since 1970. Like `properties`, it needs `metadata = true`. */
  time?: number;
  properties?: {
    payload_format_indicator?: 0 | 1;
    message_expiry_interval?: number;
    content_type?: string;
    response_topic?: string;
    /** In base64. */
    correlation_data?: string;
    user_properties?: [name: string, value: string][];
  };
  /** Text, or base64 if `encoding` says so. */
  payload?: string;
  payload_base64?: string;
  encoding?: 'base64';
}
