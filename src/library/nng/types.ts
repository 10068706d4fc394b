// The public types of `tidegate/nng`. Each pattern has only the calls that it supports.
import type { ProgramTransports } from '../../gateway/program-transport.ts';

interface Abortable {
  /** Ends the wait with the signal's reason. For a time limit, pass AbortSignal.timeout(ms). */
  readonly signal?: AbortSignal;
}

interface AnyNngSocket {
  /** The address, with the real port if a listener was given port 0. */
  readonly url: string;
  /** Resolves as soon as the socket has a peer. */
  connected(options?: Abortable): Promise<void>;
  /** Finishes running jobs and sends what waits, for up to `timeoutMs` (5000). Until then the process keeps running. */
  close(options?: { readonly timeoutMs?: number }): Promise<void>;
}

interface SendingSocket extends AnyNngSocket {
  /**
   * Waits until a peer has room for the frame. Only a pub0 or bus0 that listens does not wait for its first peer.
   * Frames keep the order of the calls, and you may reuse the bytes at once.
   */
  send(frame: Uint8Array | string, options?: Abortable): Promise<void>;
}

/** After close(), a loop gets the frames that have already arrived, and ends. */
interface ReceivingSocket extends AnyNngSocket, AsyncIterable<Buffer> {
  receive(options?: Abortable): Promise<Buffer>;
}

interface RequestingSocket extends AnyNngSocket {
  /** Resolves with the answer. If the peer disconnects first, the request is sent again, three times in all. */
  request(frame: Uint8Array | string, options?: Abortable): Promise<Buffer>;
}

interface SurveyingSocket extends AnyNngSocket {
  /** Resolves with the answers that have come within `timeoutMs` (1000). */
  survey(frame: Uint8Array | string, options?: Abortable & { readonly timeoutMs?: number }): Promise<Buffer[]>;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement must fit.
type JobAnswer = Uint8Array | string | void;
export type JobFunction = (frame: Buffer) => JobAnswer | Promise<JobAnswer>;

interface ServingSocket extends AnyNngSocket {
  /**
   * Answers each request with the result of `work`, or with an empty frame if there is none. Runs `concurrency` (1)
   * jobs at a time, and resolves after close(). If `work` throws, the error goes to `onError` and nothing is answered.
   * A rep0 socket then also disconnects that peer, which is how NNG asks for a request again.
   */
  serve(work: JobFunction, options?: Abortable & { readonly concurrency?: number }): Promise<void>;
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
