// SEAM of bridge/: bridges to NNG and to remote MQTT brokers as the rest of the gateway sees them. Options come from
// the configuration (gateway/gateway.ts hands them in, the types of config/ fit), views go to REST, console and log. A
// bridge is a supervised instance: one socket, one client of the broker. Sources: docs/concepts/nng-bridges.md and
// docs/concepts/mqtt-bridges.md, which say what users may rely on.
//
// Map (made by `make docs`):
//   counters.ts    Bridge metric declarations and per-rule counters
//   repeats.ts     Notices a message that repeats rapidly, as one in a loop does
//   supervisor.ts  Owns all NNG and MQTT bridges: starts, stops, adds, changes and removes them at run time
//   trace.ts       Adds and strips the trace header that eKuiper and Neuron put before a payload
// mqtt/
//   batch-sender.ts        The sender of a bridge with `batch`: gathers what the dispatcher hands it
//   batch-window.ts        Which batches may be on the line together
//   batch.ts               One batch of batch-sender.ts: what it has room for, when it is due, and its payload
//   bridge-sender.ts       What a bridge asks of its sender, and what its two senders share
//   bridge.ts              A bridge to a remote MQTT broker: stays connected and relays messages both ways by rule
//   bridges.ts             Creates MQTT bridge instances for the supervisor, loading their code on first use
//   channel.ts             The side channel of an MQTT bridge: the gateway's own messages to and from the remote broker
//   connect.ts             Builds an MQTT bridge's dial target and its CONNECT and SUBSCRIBE packets
//   connection.ts          One connection to a remote broker: the client side of MQTT over an open Connection
//   copies.ts              A remote may send a message once for each matching subscription (MQTT 5.0 section 3.3.4)
//   features.ts            What a remote broker has shown that it takes
//   forwards.ts            Local to remote: subscribes locally by the `forwards` rules
//   keep-alive.ts          Decides when to send PINGREQ and when a connection is dead
//   line-limit.ts          The one limit on the bytes that a remote has not read yet
//   lockout.ts             Recognizes the refusals that last until a person acts
//   loops.ts               Keeps messages from circling between brokers
//   losses.ts              The numbered messages that a batching bridge has given up
//   notifications.ts       The state of a bridge (1 or 0) as a retained message at QoS 1
//   options.ts             Options and dependencies of an MQTT bridge
//   orphans.ts             The packet ids that the remote's session may still hold
//   overload.ts            Decides where a QoS 0 message for a connected remote waits, and how many may
//   pings.ts               Learns from pings how much of its output a remote has read
//   presets.ts             What the presets of MQTT bridges do beyond their defaults (config/schema/preset.ts)
//   probe.ts               Tests a bridge's settings against the remote broker over a separate connection
//   receiver.ts            Takes a remote broker's messages from decoded PUBLISH to acknowledgement
//   reconnect.ts           The retry policy for connections: which server to dial
//   refused-priorities.ts  The priorities whose batches a hub has refused because of its disk
//   requests.ts            The packets of a bridge that expect an answer and are not queued messages: SUBSCRIBE
//   responses.ts           Translates the Response Topic of a request that crosses a bridge
//   retained-order.ts      Keeps a retained message that was refused or unanswered, and is sent again
//   sender.ts              Publishes what the dispatcher hands it to the remote broker
//   session.ts             Client-side state of a bridge's remote session
//   size-suspicion.ts      Notices that a remote closes the connection on large messages of QoS 0
//   stamps.ts              The stamp of a queued message
//   stored-loop.ts         Finds a loop whose messages LoopTrial (loops.ts) may not hold in memory
//   subscriptions.ts       Remote to local
//   topic.ts               Topic mapping for MQTT bridges, from a rule's filter, target, prefix and suffix
//   transparent.ts         transparent = true: mirrors local clients' subscriptions at the remote broker
//   window.ts              The send window: how many messages may be unacknowledged, and how fast they may go
// nng/
//   affinity.ts    Which worker a topic belongs to, with `affinity = topic`
//   answer.ts      Serves SP requests (req0) from local processes (type rep): read retained values or publish
//   ask.ts         Relays MQTT requests to a local process (type req)
//   bridge.ts      One NNG bridge: a socket (link.ts), a broker client, and the halves its type needs
//   delimiter.ts   Logs the first message of a rule whose topic brings the delimiter into the topic part of its frame
//   forward.ts     The rules of a bridge that send MQTT messages to NNG, as receivers of the broker
//   heads.ts       A cache from the head of a frame (topic part and delimiter, or tag) to its meaning
//   in.ts          The receiving half of an NNG bridge: parses frames and publishes them to MQTT
//   incoming.ts    Computes the topic and payload for a frame that matched a `subscription` rule
//   job-line.ts    The jobs that wait for one busy worker, with `affinity = topic`
//   link.ts        The SP side of a bridge: its socket and endpoints, with their state, logs and metrics
//   metadata.ts    The time and the properties of a message
//   mistakes.ts    The latest mistake of a bridge's peers, as a sentence for its status
//   out.ts         The path from MQTT to the peers of pub, push and pair bridges
//   outgoing.ts    Builds a frame's head and payload from a message under one `forwards` rule
//   results.ts     Where the result of a job is published
//   retained.ts    Sends the retained messages of rules with `retain = retained` to each new peer, and to no other
//   rules.ts       NNG bridge rule semantics: from message to frame, and from frame to topic and payload
//   selection.ts   Decides whether a rule takes an MQTT message
//   sender.ts      Sends what the dispatcher hands it over a socket without acknowledgements
//   storm.ts       Names a message that circles through a local process
//   taps.ts        Listeners for incoming NNG messages by bridge name, whether or not the bridge is running
//   throttle.ts    Back-pressure on a socket whose peers publish
//   transients.ts  The messages that wait in a bridge's queue without being spooled
//   way.ts         Chooses the way by which a message leaves a pub, push or pair bridge
//   work.ts        Acknowledged work
//   workers.ts     The rep0 workers of a req bridge: chooses one for each job, and reports its reply, crash or timeout
import type { DroppedTopic } from '../base/drops.ts';
import type * as keys from '../config/config.ts';
import type { PipeView } from '../sp/sp.ts';
import type { TlsClientOptions, TlsServerOptions } from '../transport/transport.ts';
import type { MqttBridgeOptions } from './mqtt/options.ts';

export type { ChannelLink, ChannelUser, MqttBridgeOptions } from './mqtt/options.ts';

// The options are the keys of config/schema/nng.ts and are documented there.
/** Which behaviour applies where sources disagree: the documented one, or that of the given NanoMQ version. */
export type Compat = keys.NngCompat;
/** Handling of the 26-byte trace header before a payload (bridge/trace.ts). */
export type TraceForm = keys.ForwardRuleConfig['trace'];

/** A rule made in code needs only these keys; any other may be absent, which means off. */
type Basic = 'enable' | 'localTopic' | 'remoteTopic' | 'nngDelimiter' | 'qos' | 'retain' | 'from';
type RuleOf<Config> = keys.Given<Config, Exclude<keyof Config, Basic | 'source'>>;
/** One entry of `forwards`: MQTT to NNG. */
export type ForwardOptions = RuleOf<keys.ForwardRuleConfig>;
/** One entry of `subscription`: NNG to MQTT. */
export type SubscriptionOptions = RuleOf<keys.SubscriptionRule>;
/** One entry of `requests`: MQTT requests that an SP peer answers. */
export type RequestOptions = keys.Given<keys.RequestRule, 'payload' | 'metadata'>;
/** One entry of `work`: messages that stay queued until an SP peer has replied. */
export type WorkOptions = keys.Given<keys.WorkRule, 'metadata'>;

/** Presets are already applied when the configuration is loaded. */
type Own<Config> = keys.Given<Omit<Config, 'preset' | 'forwards' | 'subscription' | Optional | keyof Secured>> &
  Partial<keys.Given<Pick<Config, Optional & keyof Config>>> &
  Secured;
/** Keys that a bridge made in code may leave out. */
type Optional =
  | 'proxyUrl'
  | 'origins'
  | 'queue'
  | 'window'
  | 'order'
  | 'affinity'
  | 'resendAfterMs'
  | 'workTimeoutMs'
  | 'maxAttempts';
interface Secured {
  readonly tlsServer: TlsServerOptions | null;
  readonly tlsClient: TlsClientOptions | null;
}
export interface SendingOptions extends Pick<keys.NngPubConfig, 'sendBuffer' | 'overflow' | 'spool'> {
  readonly forwards: readonly ForwardOptions[];
}
export interface ReceivingOptions {
  readonly subscription: readonly SubscriptionOptions[];
}
/** pub: every peer gets every frame. push: each frame goes to one peer that is ready for it. */
export type PubBridgeOptions = Own<keys.NngPubConfig> & SendingOptions;
export type SubBridgeOptions = Own<keys.NngSubConfig> & ReceivingOptions;
/** Bidirectional, with one peer. */
export type PairBridgeOptions = Own<keys.NngPairConfig> & SendingOptions & ReceivingOptions;
/** req: MQTT clients send requests, SP peers reply. */
export type ReqBridgeOptions = Own<Omit<keys.NngReqConfig, 'requests' | 'work'>> & {
  readonly requests: readonly RequestOptions[];
  readonly work?: readonly WorkOptions[];
};
/** rep: SP peers ask for retained values, or publish. */
export type RepBridgeOptions = Own<keys.NngRepConfig>;
export type SendingBridgeOptions = PubBridgeOptions | PairBridgeOptions;
export type ReceivingBridgeOptions = SubBridgeOptions | PairBridgeOptions;
export type NngBridgeOptions =
  PubBridgeOptions | SubBridgeOptions | PairBridgeOptions | ReqBridgeOptions | RepBridgeOptions;
export type NngType = NngBridgeOptions['type'];
export type BridgeOptions = NngBridgeOptions | MqttBridgeOptions;
export type BridgeType = BridgeOptions['type'];

/**
 * starting: nothing known yet. listening: bound, no peer. connected: at least one peer. retrying: dialing, no answer
 * yet. silent: a plain pub dials, and its peers have stopped answering. error: binding an address or loading the driver
 * failed (retried). disabled: switched off.
 */
export type BridgeState =
  'starting' | 'listening' | 'connected' | 'silent' | 'retrying' | 'error' | 'denied' | 'disabled';

/** Counters of one rule since its creation. */
export interface RuleView {
  /** Position in the configuration, from 0. */
  readonly index: number;
  readonly matched: number;
  readonly forwarded: number;
  readonly bytes: number;
  /** By reason; zero counts are omitted. */
  readonly dropped: Readonly<Record<string, number>>;
}

export interface EndpointStatus {
  readonly url: string;
  readonly state: string;
  /** The URL with the real port once bound. */
  readonly bound: string | null;
  readonly lastError: string | null;
}

/** The messages that wait in an NNG bridge's queue; `spooled` counts those it keeps for peers, sent ones included. */
export interface Waiting {
  readonly frames: number;
  readonly bytes: number;
  readonly spooled: number;
}

export interface BridgeStatus {
  readonly type: BridgeType;
  readonly name: string;
  readonly enabled: boolean;
  readonly state: BridgeState;
  readonly lastError: string | null;
  readonly options: BridgeOptions;
  readonly clientId: string;
  readonly endpoints: readonly EndpointStatus[];
  readonly peers: readonly PipeView[];
  /** The `forwards` rules, or the `subscription` rules of a receive-only bridge. */
  readonly rules: readonly RuleView[];
  /** Pair bridges only: the `subscription` rules. */
  readonly taking?: readonly RuleView[];
  /** Bridges with a queue only. */
  readonly waiting?: Waiting;
  /** Running NNG bridges only: the peers that have gone. */
  readonly disconnects?: number;
  /** Peers refused for invalid input, frames that matched no rule (sub), messages dropped by peer queues (pub). */
  readonly refused: number;
  readonly unmatched: number;
  readonly dropped: number;
  /** Receiving NNG bridges only: how the latest frame that matched no rule begins, escaped. */
  readonly lastUnmatched?: string | null;
  /** The topics that it is dropping for a slow receiver. The supervisor adds them. */
  readonly dropping?: readonly DroppedTopic[];
  /** MQTT bridges only. */
  readonly remote?: RemoteStatus;
}

/** Additional status of an MQTT bridge, whose `rules` are the `forwards` rules. */
export interface RemoteStatus {
  /** The `subscription` rules, in order. */
  readonly fetching: readonly (RuleView & { readonly refused: string | null })[];
  /** Queued or unacknowledged messages. */
  readonly queued: number;
  readonly queuedBytes: number;
  readonly inflight: number;
  /** Successful connections so far. */
  readonly connects: number;
  /** When the remote last accepted it, in milliseconds since the epoch; null = never. */
  readonly connectedAt: number | null;
  /** Bytes on the wire so far. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** The supervisor's interface to an instance of any direction. */
export interface BridgeInstance {
  readonly options: BridgeOptions;
  /** Starts accepting messages that match its rules; they are queued until start(). */
  take(): void;
  /** Call after take(). Resolves once every listener has tried to bind; never rejects on network errors. */
  start(): Promise<void>;
  /** Applies new rules and endpoints at run time; returns false if the change needs a new instance. */
  change(options: BridgeOptions): boolean;
  /** Undoes take(). Until then it queues messages, even after stop(). */
  leave(): void;
  /** Takes nothing more from its peers but replies, and starts no job that a store keeps. */
  stopInput(): void;
  /** Whether replies are due, or jobs wait that would end with the process. */
  readonly busy?: boolean;
  /** Whether its jobs wait only in memory. */
  readonly hasUnstoredWork?: boolean;
  /** Call when the time for replies is over. Gives up those that are still due. */
  endReplies?(): Promise<void>;
  /** Whether a stop that does not wait for its peers would repeat or lose messages. */
  readonly waitsForPeers?: boolean;
  /** Drains the queue for up to `deadlineMs`, and closes. `replaced`: another instance takes over the queue. */
  stop(deadlineMs: number, replaced: boolean): Promise<void>;
  status(): BridgeStatus;
}

/** The last error of a bridge whose messages are denied. */
export function deniedText(topic: string | null): string | null {
  return topic === null ? null : `its user may not publish "${topic}"`;
}
