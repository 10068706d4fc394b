// The state of the model broker: lists and maps, no indexes, no caches. The model is written from MQTT 3.1.1 and 5.0
// and from docs/, and imports nothing from src/. It sends nothing: it reads a trace, works out what a broker owes, and
// throws a Difference when the trace shows something else. Statements are numbered as in 5.0.
import type { Access, Limits, Listener, Qos, Settings, Version } from '../script.ts';
import type { DiskState, Entry } from '../trace.ts';

export interface Identity {
  readonly clientId: string;
  readonly listener: Listener;
  readonly user: string | undefined;
}

export interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
  /** Those that are passed on unchanged, as text. */
  readonly properties: string;
  readonly from: Identity;
  /** Infinity = never. */
  readonly expiresMs: number;
}

export interface Subscription {
  readonly qos: Qos;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: number;
  readonly identifier: number | undefined;
}

/** A message for one member of a shared subscription. Each member has a copy until the trace shows who got it. */
export interface Offer {
  readonly message: Message;
  readonly filter: string;
  /** excused: the member that may have been chosen could not take it. */
  state: 'open' | 'excused' | 'taken';
}

/** A message on its way to one session. */
export interface Copy {
  readonly message: Message;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly identifiers: readonly number[];
  readonly offer?: Offer;
  /** The filter whose SUBSCRIBE found it among the retained messages. */
  readonly foundBy?: string;
  queuedMs?: number;
  /** The broker may have dropped it. */
  optional?: boolean;
  /** The broker may have sent it into a connection that was ending. */
  maybeSent?: boolean;
  /** A kill may have come between recording it as sent and sending it. */
  maybeRecorded?: boolean;
  /** A retained message that has passed live ones in the queue. It may be sent again behind them [exception 15]. */
  passedQueue?: boolean;
  /**
   * It has passed QoS 2 messages that waited for the disk (store.md), since order holds only within a QoS
   * (4.6.0-5). They follow when it is acknowledged.
   */
  passedQos2?: boolean;
}

/** A copy that has been sent at QoS 1 or 2. */
export interface Flight {
  readonly copy: Copy;
  readonly packetId: number;
  awaits: 'puback' | 'pubrec' | 'pubcomp';
  /** Its PUBLISH or PUBREL has yet to be sent on the present connection. */
  due: boolean;
}

export interface Will {
  /** The message, if it were published at that time. */
  readonly at: (nowMs: number) => Message;
  readonly delayMs: number;
  /** Replaces the delay if the connection ends with the broker, and counts from the next start. */
  readonly graceMs: number;
  readonly connectedMs: number;
  dueMs: number;
}

export interface Session {
  owner: Identity;
  link: Link | null;
  /** 0 = it ends with its connection and is not stored. */
  expiryMs: number;
  /** It was resumed, so its queue may be in the store even if the session no longer is. */
  resumed: boolean;
  /** Part of its queue may be only on disk: it has lived through a restart, or was away with a long queue. */
  pagedOut?: boolean;
  endsMs: number;
  will: Will | null;
  readonly subscriptions: Map<string, Subscription>;
  /** Subscriptions whose retained messages the broker may still be looking up, with their filters. */
  searches: [string, Subscription][];
  waiting: Copy[];
  flights: Flight[];
  /** Packet ids of QoS 2 messages from the client, until PUBREL. */
  readonly unreleased: Set<number>;
}

/** A packet that the broker owes in reply. */
export interface Answer {
  readonly cmd: string;
  readonly packetId?: number;
  /** Reason codes, and Session Present of a CONNACK. */
  readonly codes: readonly number[];
  readonly clause: string;
}

export class Link {
  readonly name: string;
  readonly listener: Listener;
  version: Version = 5;
  session: Session | null = null;
  keepAliveMs = 0;
  heardMs = 0;
  window = Infinity;
  maxPacketBytes = Infinity;
  maxAlias = 0;
  readonly aliasesIn = new Map<number, string>();
  readonly aliasesOut = new Map<number, string>();
  readonly answers: Answer[] = [];
  /** The broker has to close it, with one of these codes if it sends DISCONNECT. */
  closing: { readonly codes: readonly number[]; readonly clause: string } | null = null;

  constructor(name: string, listener: Listener) {
    this.name = name;
    this.listener = listener;
  }
}

export class Difference extends Error {
  /** A statement or section of MQTT 5.0, or a page of docs/. */
  readonly clause: string;

  constructor(clause: string, text: string) {
    super(text);
    this.clause = clause;
  }
}

export function demand(holds: unknown, clause: string, text: string): asserts holds {
  if (!holds) throw new Difference(clause, text);
}

export class Model {
  nowMs = 0;
  state: 'running' | 'stopping' | 'down' = 'running';
  disk: DiskState = 'ok';
  access: Access;
  readonly limits: Limits;
  readonly anyOwner: boolean;
  readonly links = new Map<string, Link>();
  readonly sessions = new Map<string, Session>();
  /** Sessions of which a crash has left only the will. */
  orphans: Session[] = [];
  readonly retained = new Map<string, Message>();
  /** What retained values of QoS 0 have replaced, oldest first. A crash may bring it back. */
  replaced: { readonly topic: string; readonly value: Message | undefined; readonly atMs: number }[] = [];
  offers: Offer[] = [];
  /** Offers that a member has given up, and that may wait for room and then go to any member. */
  readonly handedOver = new Set<Offer>();
  /** Ids of clients that were closed for a retained message over the limit. */
  readonly closedAtLimit = new Set<string>();
  /**
   * A guess between two outcomes that only later entries can distinguish. False first; judge.ts tries both.
   * @param payload the guess concerns only this message
   */
  readonly perhaps: (payload?: string) => boolean;

  /** The next events on a connection, until the broker is quiet. Saves a guess where the choice shows at once. */
  readonly ahead: (link: Link) => Entry[];

  /** The rest of the trace. Only for the order in which guesses are tried. */
  readonly future: () => Entry[];

  /** Whether the broker has written this payload to a client at QoS 2, read or not. Assumed where that is unknown. */
  wasWritten: (clientId: string, payload: string) => boolean = () => true;

  constructor(settings: Settings, perhaps: Model['perhaps'], ahead: Model['ahead'], future: Model['future']) {
    this.future = future;
    this.ahead = ahead;
    this.access = settings.access ?? {};
    this.limits = settings.limits ?? {};
    this.anyOwner = settings.anyOwner ?? false;
    this.perhaps = perhaps;
  }

  /** Picks from a non-empty list, preferring the first element. */
  anyOf<T>(list: readonly T[], payload?: string): T {
    let i = 0;
    while (i < list.length - 1 && this.perhaps(payload)) i++;
    return list[i];
  }
}
