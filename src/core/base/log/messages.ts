// The log messages of all but the features, by stable id. Ids are never reused. `log(level, id, fields)` takes an id
// from this table or from a feature's, so a misspelt one does not compile; docs/reference lists them all. Fields carry
// the details, never payloads or passwords.
import type { DeclaredMessages } from '../declared.ts';

export const MESSAGES = {
  'GW-START': 'gateway starts',
  'GW-READY': 'ready',
  'GW-STOP': 'gateway stops',
  'GW-STOPPED': 'gateway stopped',
  'GW-RELOAD': 'configuration reloaded',
  'GW-RELOAD-FAILED': 'configuration not reloaded; the running configuration stays in force',
  'GW-UNCONFIRMED': 'this configuration is on trial; without a confirmation the previous one returns',
  'GW-CONFIRMED': 'the configuration on trial was confirmed',
  'GW-REVERTED': 'the configuration has failed its trial or was not confirmed; the previous one is in force',
  'GW-RESTART': 'the gateway ends, so that its supervisor starts it again',
  'GW-STALLED': 'messages wait for a part, and none has moved for 30 seconds or its own timeout',
  'GW-CLOSED-FIRST': 'closed before the peer did, so it may not have read everything: the time for the stop ran out',
  'GW-NOTHING-TAKEN': 'a peer has taken nothing for 30 seconds; it hangs or is slow',
  'GW-PEERS-UNWELL': 'a bridge has fewer peers than min_peers, or its workers keep crashing',
  'GW-PEERS-WELL': 'a bridge has enough peers again, and its workers have stopped crashing',
  'GW-MOVING': 'the messages of a part move again',
  'GW-SIGNAL': 'signal received; it needs no action',
  'GW-NOTIFY': 'systemd cannot be notified',
  'GW-PACKAGE': 'a feature is in use without the optional package that it needs',
  'GW-BUDGET': 'memory budget reached; publishers are slowed down',
  'GW-OVERLOAD': 'the gateway is short of processor time, so messages and connections have to wait',
  'GW-OVERLOAD-OVER': 'the gateway has had enough processor time for a minute',
  'GW-LOG-LIMIT': 'too many log lines of this kind; further ones are only counted',
  'GW-INTERNAL': 'internal error',
  'CFG-WARNING': 'configuration warning',
  'CFG-UNSAVED': 'a console login was revoked, but that could not be saved',
  'CFG-KEPT': 'a change was written to tidegate.d',
  'LSN-UP': 'listening',
  'LSN-FAILED': 'cannot listen',
  'LSN-WAITING': 'cannot listen yet; trying again every second',
  'LSN-ANONYMOUS': 'this listener accepts clients without authentication and is reachable from other machines',
  'LSN-FULL': 'connection refused: the listener has reached max_connections',
  'LSN-DESCRIPTORS':
    'out of file descriptors: connections are refused until some are free (raise the limit with ulimit -n)',
  'CON-REFUSED': 'connection refused',
  'CON-NOT-MQTT': 'the peer does not speak MQTT',
  'CLI-CONNECT': 'client connected',
  'CLI-DISCONNECT': 'client disconnected',
  'CLI-PROTOCOL': 'client disconnected because of a protocol error',
  'CLI-HELD': 'the input of one client blocked the event loop for a long time',
  'CLI-SLOW': 'client reads too slowly; messages are dropped or queued',
  'SES-TAKEOVER': 'client id connected again; the older connection is closed',
  'SES-CONTEST': "two clients seem to use the same client id and close each other's connections",
  'SES-FOREIGN': 'client refused: the session of its client id belongs to another user (auth.session_owner)',
  'SES-PRESET':
    'the session exists, so these topics of preset.session are not applied: let its client subscribe to them, ' +
    'or discard the session and its messages with `tidegate ctl kick CLIENTID --session` and reload',
  'SES-EXPIRED': 'session ended',
  'SES-QUEUE-FULL': 'session queue is full; messages are dropped',
  'SES-RENAMED': 'a topic has a control character, on which clients may hang up; this client gets _ in its place',
  'SES-WILL': 'will published',
  'SES-DELAYED-DENIED': 'a delayed message is not published: its publisher no longer has the right',
  'CLI-AUTO-SUBSCRIBE': 'an automatic subscription was refused',
  'BAT-REFUSED': 'a batch cannot be read, or one of its messages is refused; none of them was published',
  'BAT-GAP': 'messages are missing from the batches of a gateway',
  'MSG-REJECTED': 'message from a bridge, a rule or the API not published',
  'SES-LIMIT': 'refused: a limit of sessions, subscriptions or retained messages is reached, or the store accepts none',
  'AUTH-WARNING': 'warning about a file of users or permissions',
  'AUTH-CHANGE': 'users or permissions were changed at run time',
  'AUTH-NOT-KEPT': 'a change of users or permissions could not be written and was not applied',
  'AUTH-DENIED': 'a publish or subscription of a client is denied',
  'AUTH-LOST': 'denied messages are acknowledged and lost, because MQTT 3.1.1 cannot refuse them',
  'AUTH-LOCKED': 'too many failed logins; further ones are refused for a while',
  'AUTH-SOURCE-DOWN': 'an authentication source does not answer; clients are refused',
  'AUTH-SOURCE-UP': 'an authentication source has recovered',
  'HOOK-FAILED': 'a hook of the embedding program failed; the request is refused',
  'HOOK-SLOW': 'a message was acknowledged before its subscribe handler had finished (ackTimeoutMs)',
  'TLS-REVOKED': 'a peer is disconnected, because its certificate or pre-shared key is revoked',
  'TLS-RENEWED': 'certificate files have changed; new connections use them',
  'TLS-UNUSABLE': 'certificate files have changed and cannot be used; the previous ones stay in use',
  'TLS-WEAK-KEY': 'a configured certificate has an RSA key below 2,048 bits, so its peers may use such keys too',
  'TLS-EXPIRES': 'a configured certificate or revocation list expires soon, or has expired',
  'WEB-UP': 'HTTP server is listening',
  'WEB-CONTROL': 'no control socket: `tidegate ctl` needs an `http_server` block, with its address and a user',
  'WEB-DENIED': 'HTTP request refused: wrong credentials',
  'WEB-LOCKED': 'too many failed logins from one address; it must wait',
  'WEB-BUSY': 'HTTP request refused: too many others are in progress',
  'WEB-CHANGE': 'change made through the HTTP API',
  'WEB-NOT-CHANGED': 'a change through the HTTP API was refused',
  'WEB-DRY-RUN': 'dry run through the HTTP API; nothing was changed',
  'WEB-LOGIN': 'login at the console',
  'WEB-NOT-KEPT': 'console logins cannot be saved; users must log in again after a restart',
  'WEB-FAILED': 'HTTP request failed with an internal error',
  'WEB-SLOW': 'event stream closed: its reader is too slow',
  'BRG-DENIED': 'message from a bridge not published: its user lacks the permission',
  'NNG-RULES': 'rules of an NNG bridge',
  'NNG-STATE': 'state of an NNG bridge changed',
  'NNG-PEER': 'SP peer connected or disconnected',
  'NNG-REFUSED': 'SP peer refused',
  'NNG-SILENT': 'SP peer is silent: its machine does not answer',
  'NNG-ANSWERING': 'a silent SP peer answers again',
  'NNG-PEER-LIMIT': 'SP peer seems to refuse large frames; it also misses others until it has reconnected',
  'NNG-UNMATCHED': 'SP message matches no rule',
  'NNG-IGNORED': 'JSON from an SP peer has members that have no effect: check their spelling',
  'NNG-RESPONSE-TOPIC': 'request dropped: its Response Topic is not allowed, see response_filter',
  'NNG-DROPPED': 'NNG bridge drops messages',
  'NNG-RESEND': 'SP peer left messages unread or unanswered: they are sent again',
  'NNG-HANG-UP': 'SP pair greets and hangs up: it probably has another peer',
  'NNG-DELIMITER':
    'a topic contains nng_delimiter, so peers cannot tell where it ends: use "#", which no topic contains',
  'NNG-LOOP':
    'the same message passes from one NNG bridge to another repeatedly: check for a process that sends it back',
  'NNG-RESULT': 'the result of a worker cannot be published yet: its message stays queued',
  'NNG-SPOOL': 'frames for an NNG bridge were found in the store',
  'MQB-STATE': 'state of a bridge to a remote MQTT broker changed',
  'STO-OPEN': 'store opened',
  'STO-VOLATILE': 'the store is in memory (tmpfs, or an overlay in RAM): a reboot loses it',
  'STO-MIGRATED': 'the store was migrated from an older format; older versions cannot open it any more',
  'STO-DAMAGED': 'the store was damaged: it is set aside, and what could be read of it is used',
  'STO-UNUSED':
    'persistence.url is set, so this SQLite file is not used. To move its contents, stop the gateways and run ' +
    '`command`; if you have imported it already, only rename the file',
  'STO-ROWS': 'rows of the store cannot be read and are skipped',
  'STO-FULL': 'the store accepts no new messages; `reason` says why',
  'STO-FAILED': 'the store cannot write to its disk; it retries, and messages for connected receivers pass through',
  'STO-ROOM': 'the store accepts new messages again',
  'STO-WEAR': 'the gateway writes enough to wear out an SD card or eMMC; the key in `change` reduces that',
  'STO-BACKUP': 'a backup of the store has ended',
  'STO-LOST': 'changes could not be stored before shutdown',
  'QUE-DAMAGED': 'a stored block of a queue is damaged; its messages are skipped',
  'QUE-DEAD-DROPPED': 'the oldest dead letters of a queue make room: see its dead_letters, or persistence.max_size',
  'QUE-DEAD-LETTER': 'a message cannot be delivered and is moved to the dead letters',
  'QUE-DISCARDED': 'a stop discards the messages that wait in a backlog, since it is only in memory',
  'QUE-FULL': 'a queue is full; the key gives it more room',
  'QUE-MOVED': 'an operator, or the change of a rule, has moved messages to a queue',
  'QUE-PAUSED': 'the receiver of a queue takes nothing; its messages are kept, and it is probed',
  'QUE-PURGED': 'an operator has dropped the messages of a queue',
  'QUE-RESUMED': 'the receiver of a paused queue takes messages again',
  'QUE-UNCLAIMED': 'a stored queue has no receiver in the configuration; it is kept (see ctl queue)',
} as const satisfies Record<string, string>;

export type MsgId = keyof typeof MESSAGES | keyof DeclaredMessages;

export const EVENT_KINDS = ['gateway', 'configuration', 'bridge', 'alarm', 'login', 'clients'] as const;
export type EventKind = (typeof EVENT_KINDS)[number];

/** The log messages of a feature. */
export interface LogIds {
  readonly texts: Readonly<Record<string, string>>;
  /** See STRANGERS and REPEATED. */
  readonly strangers?: readonly MsgId[];
  readonly repeated?: readonly MsgId[];
  /** Those that the history of events keeps. */
  readonly events?: Readonly<Partial<Record<MsgId, EventKind>>>;
}

/** Messages that any peer can trigger, even unauthenticated; rate-limited by budgetLog. */
export const STRANGERS: ReadonlySet<MsgId> = new Set<MsgId>([
  'CON-REFUSED',
  'CON-NOT-MQTT',
  'BAT-REFUSED',
  'BAT-GAP',
  'LSN-FULL',
  'CLI-PROTOCOL',
  'AUTH-LOCKED',
  'WEB-DENIED',
  'WEB-LOCKED',
  'WEB-BUSY',
  'WEB-SLOW',
  'NNG-PEER',
  'NNG-SILENT',
  'NNG-ANSWERING',
  'NNG-REFUSED',
  'SES-QUEUE-FULL',
  'SES-RENAMED',
  'CLI-SLOW',
]);

/** Warnings that a mistaken peer repeats without end. RepeatedWarnings logs the first ones, and then a count. */
export const REPEATED: ReadonlySet<MsgId> = new Set<MsgId>([
  'CON-REFUSED',
  'CON-NOT-MQTT',
  'LSN-FULL',
  'CLI-PROTOCOL',
  'AUTH-LOCKED',
  'WEB-DENIED',
  'WEB-LOCKED',
  'WEB-BUSY',
  'NNG-REFUSED',
  'NNG-UNMATCHED',
  'NNG-PEER-LIMIT',
  'SES-RENAMED',
]);

/** Logged regardless of level, because scripts and supervisors wait for them. */
export const ALWAYS: ReadonlySet<MsgId> = new Set<MsgId>(['GW-READY', 'GW-STOPPED']);
