// The script format: settings, four clients, and steps of clients and of their environment. Plain JSON, made by
// generate.ts and run by play.ts. Every key but `do` and every element of a list may be left out, which is all that
// shrink.ts needs to know. Intervals are in seconds.
import type { Violation } from './violations.ts';

export type Qos = 0 | 1 | 2;
export type Version = 3 | 4 | 5;

/** `main` has the global users and rights, `side` the same users and its own rights, `outer` its own of both. */
export const LISTENERS = ['main', 'side', 'outer'] as const;
export type Listener = (typeof LISTENERS)[number];
export const USERS = ['alice', 'bob'] as const;
export const PASSWORD = 'secret';
export const CLIENTS = ['a', 'b', 'c', 'd'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** Limits have the names of their keys in the block `mqtt`; absent = out of a script's reach. */
export interface Limits {
  max_inflight_window?: number;
  max_mqueue_len?: number;
  max_sessions?: number;
  max_subscriptions?: number;
  max_total_subscriptions?: number;
  max_retained_messages?: number;
  max_session_expiry?: number;
  max_topic_alias_out?: number;
  queue_qos0?: boolean;
}

/** The settings that a reload changes. */
export interface Access {
  /**
   * Lines of ACL files as "listener user access filter"; the user `-` is the anonymous one. A user without a line
   * that allows something may do all that is not denied.
   */
  rules?: string[];
  /** "main alice", "outer bob": not in that password file. */
  removed?: string[];
  noAnonymous?: boolean;
}

export interface Settings {
  limits?: Limits;
  access?: Access;
  /** auth.session_owner = client_id. */
  anyOwner?: boolean;
}

export interface Content {
  topic?: string;
  qos?: Qos;
  retain?: boolean;
  expiry?: number;
  /** Payloads are numbered; `large` is beyond the Maximum Packet Size of a `small` client. */
  size?: 'empty' | 'large';
  properties?: boolean;
}

export interface Login {
  /** Absent = the name of the client. */
  clientId?: string;
  version?: Version;
  listener?: Listener;
  user?: string;
  wrongPassword?: boolean;
  clean?: boolean;
  /** Absent = a day. */
  expiry?: number;
  keepAlive?: number;
  receiveMaximum?: number;
  small?: boolean;
  aliases?: number;
  will?: Content & { delay?: number };
  /** Acknowledges only when the script says so. */
  slow?: boolean;
  /** Bytes travel in pieces of this size. */
  chunkBytes?: number;
}

export interface Filter {
  filter?: string;
  qos?: Qos;
  noLocal?: boolean;
  retainAsPublished?: boolean;
  retainHandling?: number;
}

export type Action =
  /** `release`: at QoS 2, PUBREL follows at once. */
  | ({ do: 'publish'; alias?: number; times?: number; release?: boolean } & Content)
  | { do: 'subscribe'; filters?: Filter[]; identifier?: number }
  | { do: 'unsubscribe'; filter?: string }
  /** Sends one of the acknowledgements that the client owes. */
  | { do: 'acknowledge'; skip?: number; how?: 'refusing' | 'wrong kind' }
  /** Resends a QoS 2 message that has not been released. */
  | { do: 'repeat' }
  /** PUBREL for an identifier that is not in use. */
  | { do: 'stray' }
  | { do: 'ping' }
  | { do: 'disconnect'; withWill?: boolean; expiry?: number }
  | { do: 'violate'; how?: Violation };

export type Step =
  /** On a new connection, with `login` on top of the client's own; an older connection is left open. */
  | { do: 'connect'; client?: ClientName; login?: Login; killAfter?: number }
  /** In one write. A client that is not connected connects first. */
  | { do: 'send'; client?: ClientName; actions?: Action[] }
  /** Leaves before anything is committed; `back`: and connects again before the broker has noticed. */
  | { do: 'send and leave'; client?: ClientName; actions?: Action[]; back?: boolean }
  /** One packet; the gateway is killed at its answer, or after `turns` of the event loop. */
  | { do: 'send and kill'; client?: ClientName; action?: Action; turns?: number }
  /** Messages whose write to the disk fails. The disk recovers afterwards. */
  | { do: 'send and fail'; client?: ClientName; messages?: Content[] }
  | { do: 'drop'; client?: ClientName }
  | { do: 'wait'; seconds?: number }
  | { do: 'set clock'; days?: number }
  | { do: 'reload'; access?: Access }
  | { do: 'disk'; full?: boolean }
  | { do: 'kill' | 'stop'; downSeconds?: number };

export interface Script {
  settings?: Settings;
  clients?: Partial<Record<ClientName, Login>>;
  steps?: Step[];
}
