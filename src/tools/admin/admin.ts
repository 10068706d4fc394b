// The REST API, and the HTTP server that also serves the console's pages (tools/console/). Begin with api/routes.ts,
// which lists every operation, and http/route.ts, which shows how one is declared.
// This file has all that the API may see of a gateway; web/console.ts supplies it. People read these values,
// so a secret in them must be masked as "***".

import type { RealmView } from '../../core/auth/auth.ts';
import type { Clock } from '../../core/base/clock.ts';
import type { Ledger } from '../../core/base/flow/ledger.ts';
import type { Level, Log } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import type { Broker } from '../../core/broker/broker.ts';
import type { StoreBackup } from '../../core/store/store.ts';
import type { CertificateFacts, HttpsContext, TlsServerOptions } from '../../core/transport/transport.ts';
import type { PastControl } from '../../features/recording/routes/past-control.ts';
import type { RuleSample, RuleStatus, RuleTrial, SilentTopic, TopicAlarm } from '../../features/rules/rules.ts';
import type { SiteReport, SiteRow, TrialStatus } from '../../features/sites/report.ts';
import type {
  AuthConfig,
  HttpServerConfig,
  ListenerConfig,
  MqttConfig,
  PersistenceConfig,
} from '../../gateway/config/config.ts';
import type { BridgeControl } from './bridge-control.ts';
import type { ApiProblem, Author, Caution, ChangeResult, Json, JsonObject, Unmet } from './document.ts';
import type { GatewayInventory } from './inventory.ts';
import type { QueueControl } from './queue-control.ts';

export type { PastControl, RecordingControl } from '../../features/recording/routes/past-control.ts';
export type {
  BridgeControl,
  BridgeRef,
  BridgeView,
  NngDirection,
  ProbeRequest,
  ProbeResult,
  ProbeStep,
  Trial,
  TrialResult,
} from './bridge-control.ts';

import type { DeclaredConfig, DeclaredOffers } from '../../core/base/declared.ts';

export type { ApiProblem, Author, Caution, ChangeResult, Json, JsonObject } from './document.ts';
export type { GatewayFile, GatewayInventory } from './inventory.ts';
export type { QueueControl, QueueMove, QueueView } from './queue-control.ts';

/** viewer reads; operator also acts on clients, messages and switches; admin also changes bridges and configuration. */
export const ROLES = ['viewer', 'operator', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export interface WebUser {
  readonly username: string;
  readonly password: string;
  readonly role: Role;
  /** The password is a hash, verified by ConsoleOptions.matchesHash. */
  readonly hashed?: boolean;
}

/**
 * Verifies a password against a hash. Never throws; a malformed hash matches nothing. Takes milliseconds, off-thread.
 */
export type MatchesHash = (hash: string, password: string) => Promise<boolean>;

export interface JwtSettings {
  /** PEM file with the public key; only asymmetric signatures are accepted. */
  readonly publicKeyFile: string;
  /** Required claims; null = not checked. */
  readonly issuer: string | null;
  readonly audience: string | null;
}

/** `http_server`; settings that a reload can change are reread for each request. */
export interface HttpSettings {
  readonly host: string;
  /** 0 = any free port. */
  readonly port: number;
  readonly tls: TlsServerOptions | null;
  /** 0 = only the hard limit of 256 MB. */
  readonly maxBodyBytes: number;
  /** mqtt.max_packet_size; 0 or absent = no limit. */
  readonly maxMessageBytes?: number;
  /** Maximum concurrent requests, excluding event streams; further ones wait. 0 = no limit. */
  readonly maxRequests: number;
  readonly authType: 'basic' | 'jwt' | 'no_auth';
  /** If empty with authType basic, only loopback may be bound, and nobody needs a login unless `needsLogin`. */
  readonly users: readonly WebUser[];
  readonly needsLogin?: boolean;
  readonly jwt: JwtSettings | null;
}

/** `metrics`. */
export interface MetricsSettings {
  readonly host: string;
  readonly port: number;
  readonly auth: 'none' | 'basic';
  readonly users: readonly WebUser[];
}

/** One certificate key of the configuration: the certificate's details, or the read error. */
export interface CertificateView extends Partial<CertificateFacts> {
  readonly key: string;
  /** "" for inline PEM text. */
  readonly file: string;
  /** true = this gateway's certificate; false = a CA. */
  readonly own: boolean;
  readonly error?: string;
  /** The file also has a current revocation list, of another authority than `subject`. */
  readonly hasCurrentSibling?: boolean;
}

/** A running rule. */
export interface RunningRuleView extends RuleStatus {
  /** Its block, with the keys of the file. */
  readonly config: JsonObject;
}
/** A rule, by its name or as a document, and a message to try it on. */
export interface RuleSampleTrial {
  readonly rule: string | JsonObject;
  readonly sample: RuleSample;
}
/** Rules at run time; analogous to BridgeControl. */
export interface RuleControl {
  list(): RunningRuleView[];
  /** Adds or replaces a rule. */
  put(name: string, document: JsonObject, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  remove(name: string, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /** The topics that a rule has reported as silent; null if there is no such rule. */
  silent(name: string): Iterable<SilentTopic> | null;
  /** The raised and the waiting alarms of a rule with `for`; null if there is no such rule. */
  alarms(name: string): Iterable<TopicAlarm> | null;
  /** Stops watching a topic until its next message; false if the rule does not watch it. */
  forget(name: string, topic: string): boolean;
  test(
    trial: RuleSampleTrial,
  ): Promise<
    { readonly ok: true; readonly result: RuleTrial } | { readonly ok: false; readonly problems: readonly ApiProblem[] }
  >;
  /** Tries a rule on up to `most` messages that arrive within `ms`. */
  watch(
    rule: string | JsonObject,
    ms: number,
    most: number,
  ): Promise<
    | { readonly ok: true; readonly results: readonly { readonly sample: RuleSample; readonly result: RuleTrial }[] }
    | { readonly ok: false; readonly problems: readonly ApiProblem[] }
  >;
}

/** The subset of Config that NanoMQ's calls show in their own shape, and the sections of features. */
export interface ShownConfig extends Partial<DeclaredConfig> {
  readonly listeners: readonly Pick<ListenerConfig, 'name' | 'kind' | 'bind' | 'tls'>[];
  readonly mqtt: Pick<MqttConfig, 'maxPacketSize' | 'maxMqueueLen' | 'keepaliveMultiplier'>;
  readonly auth: Pick<AuthConfig, 'allowAnonymous' | 'users' | 'httpAuth'>;
  readonly httpServer: Pick<HttpServerConfig, 'ipAddr' | 'port' | 'username' | 'password' | 'authType'> | null;
  readonly persistence: Pick<PersistenceConfig, 'enable' | 'path' | 'sync'>;
}

export interface ConfigControl {
  /** The running configuration; the caller must mask its secrets. */
  current(): ShownConfig;
  /**
   * The effective configuration as `check --print` shows it: defaults included, bytes and milliseconds, secrets masked.
   */
  view(): JsonObject;
  /** Rereads and applies the file; an invalid file changes nothing. */
  reload(caution?: Caution): Promise<ChangeResult>;
  /**
   * Sets single keys ("mqtt.max_packet_size") until the next restart, or with `keep` in tidegate.d too; all or nothing.
   */
  set(values: ReadonlyMap<string, string | number | boolean>, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /**
   * Hands the keys of `unset` back to the files, lays a part of a configuration over the kept changes, and applies the
   * result; absent if unsupported.
   */
  patch?(patch: JsonObject, unset: readonly string[], caution: Caution): Promise<ChangeResult>;
  /** Ends the process, so that its supervisor starts it again; absent if unsupported. */
  restart?(caution: Caution): Promise<ChangeResult>;
  /** Keeps, or takes back, the changes that are on trial; absent if unsupported. */
  confirm?(caution: Caution): Promise<ChangeResult>;
  revert?(caution: Caution): Promise<ChangeResult>;
  trialStatus?(): TrialStatus;
  unsettled?(): UnsettledKeys;
  /** The warnings of the running configuration about who gets in. */
  accessWarnings?(): { readonly key: string; readonly message: string }[];
  /** The file that kept changes are written to; null or absent where nothing can be kept. */
  keptFile?(): string | null;
  /** The keys for which the kept changes override the files, including those that were reset. */
  keptKeys?(): string[][];
  /** Reads the files, and warns if they have edits that are not loaded. */
  unloaded?(): Promise<string[]>;
  /** Validates values like set() without applying them; absent if unsupported. */
  check?(values: ReadonlyMap<string, string | number | boolean>, by?: Author): ChangeResult | Promise<ChangeResult>;
  /** All keys; absent if the schema is not available. */
  keys?(): readonly ConfigKey[];
}

/** Describes one configuration key for display and editing. */
export interface ConfigKey {
  /** "mqtt.max_packet_size"; `*` stands for a name that the user chose, `[]` for an entry of a list. */
  readonly key: string;
  /** The accepted values. */
  readonly type: string;
  readonly text: string;
  /** As ConfigControl.view() shows it; absent for required keys. */
  readonly default?: Json;
  readonly unit: string | null;
  /** A change requires a restart. */
  readonly restart: boolean;
  readonly secret: boolean;
  /** Forms remove the spaces around its value. */
  readonly trim?: boolean;
  /** For a bridge's `preset`: those that it may name, with their defaults by key. */
  readonly presets?: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

export interface LogLine {
  /** Wall-clock milliseconds. */
  readonly time: number;
  readonly level: Level;
  readonly msgid: string;
  readonly text: string;
  readonly fields: JsonObject;
}
/** A bounded in-memory buffer of recent log lines. */
export interface LogTailView {
  /** Newest last. */
  recent(limit: number): readonly LogLine[];
  /** Calls `handler` for each new line until the returned function is called. */
  follow(handler: (line: LogLine) => void): () => void;
}

export interface ExplainQuery {
  readonly clientId: string;
  readonly username: string | null;
  readonly remoteAddress: string;
  readonly listener: string;
  /** connect: whether the client id is free for the user. */
  readonly action: 'publish' | 'subscribe' | 'deliver' | 'connect';
  /** Empty for connect. */
  readonly topic: string;
}
/** The result of commands: one response each, in order, with `error` set if it was refused. */
export type AccountsOutcome =
  /** `report`: what a dry run has found. */
  | { readonly ok: true; readonly responses: readonly JsonObject[]; readonly report?: JsonObject }
  | Unmet
  | { readonly ok: false; readonly why: 'busy' | 'unwritable' | 'invalid'; readonly message: string };
export interface AccountsCaller {
  readonly user: string;
  readonly remote: string;
}
/** MQTT users, groups and roles at run time, in mosquitto's dynamic security format. Only text() has hashes. */
export interface AccountsControl {
  /** The file that stores them. */
  readonly path: string;
  users(): Iterable<string>;
  user(name: string): JsonObject | undefined;
  groups(): Iterable<string>;
  group(name: string): JsonObject | undefined;
  roles(): Iterable<string>;
  role(name: string): JsonObject | undefined;
  /** Default access when no role matches, and the group of anonymous clients. */
  defaults(): JsonObject;
  /** `whole`: if one command is refused, all are rolled back. */
  run(
    commands: readonly JsonObject[],
    by: AccountsCaller,
    whole: boolean,
    caution?: Pick<Caution, 'dryRun' | 'precondition'>,
  ): Promise<AccountsOutcome>;
  /** The whole file, with its hashes. */
  text(): string;
  replace(text: string, by: AccountsCaller): Promise<AccountsOutcome>;
}

/** Which rule of the ACL decides. */
export type Explain = (query: ExplainQuery) => { readonly allowed: boolean; readonly rule: string };

/** One file of the console pages, held in memory. */
export interface PageFile {
  readonly body: Uint8Array;
  readonly contentType: string;
  /** Quoted, as in the ETag header. */
  readonly etag: string;
  /** Whether its name changes with its content, so that browsers may cache it. */
  readonly immutable: boolean;
  /** The gzipped body, for clients that accept it; absent if not smaller. */
  readonly gzip?: Uint8Array;
}
/** The console pages by exact path ("/", "/assets/app.js"); file paths are never derived from a request. */
export interface PageSource {
  page(path: string): PageFile | undefined | Promise<PageFile | undefined>;
}

/** A broker's owner and standbys, as the database last reported them. */
export interface ClusterView {
  readonly broker: string;
  /** This gateway. */
  readonly node: string;
  readonly owner: string | null;
  readonly epoch: number;
  readonly leaseLeftMs: number;
  readonly successor: string | null;
  readonly nodes: readonly {
    readonly name: string;
    readonly version: string;
    readonly digest: string;
    /** null for the owner, and for a version that does not rehearse. */
    readonly canTakeOver: boolean | null;
    /** Why not. */
    readonly reason: string | null;
  }[];
  readonly problem: string | null;
}

export interface ClusterControl {
  readonly role: 'owner' | 'standby';
  holdsLease(): boolean;
  /** Whether the owner's writes get no answer. */
  isStalled(): boolean;
  /** Whether a successor would find the accounts and kept changes as they are now. Never rejects. */
  settle(): Promise<boolean>;
  /** A standby finds out whom the owner lets in now. Never rejects. */
  followOwner(): Promise<void>;
  view(): ClusterView;
  /** Asks the owner to make way; null = for any standby. */
  handOver(to: string | null): Promise<{ readonly successor: string } | { readonly refused: string }>;
}

export interface SitesControl {
  /** This gateway's own report; null without a `site` block. */
  report(): SiteReport | null;
  /** Worst first; null unless `sites.enable` is set. */
  list(): readonly SiteRow[] | null;
}

export interface ConsoleOptions {
  readonly version: string;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  /** Accounts for the memory of bodies and event readers; absent = not counted. */
  readonly ledger?: Pick<Ledger, 'add' | 'watch' | 'isFull'>;
  readonly broker: Broker;
  readonly bridges: BridgeControl;
  /** Absent where there are none. */
  readonly rules?: RuleControl;
  readonly queues?: QueueControl;
  /** Absent unless the configuration is from a file. */
  readonly inventory?: () => Promise<GatewayInventory>;
  /** Begins a backup of the store; absent without one. Rejects with the reason if there can be none now. */
  readonly backup?: () => Promise<StoreBackup>;
  /** Returns null if none are currently configured; absent if the gateway has none. */
  readonly accounts?: () => AccountsControl | null;
  /** Schemas of bridge and rule documents, for the API description. */
  readonly documents?: () => Readonly<Record<string, JsonObject>>;
  /** File that persists console logins across restarts; absent or null = not persisted. */
  readonly loginsFile?: string | null;
  /** Stored history; absent or null = none. */
  readonly past?: () => PastControl | null;
  readonly sites?: SitesControl;
  /** What the running parts of features leave for their routes. */
  readonly offers: DeclaredOffers;
  /** Reads the files of http_server.tls. Rejects with TRANSPORT-TLS. */
  httpsContext(tls: TlsServerOptions): Promise<HttpsContext>;
  /** The certificates named in the configuration; absent = not inspected. */
  readonly certificates?: () => readonly CertificateView[];
  /** Shows a line to the person who has started the gateway. It holds a secret, so it is not for the log. */
  readonly print?: (line: string) => void;
  /** Folder of the control socket; absent or null = no socket. */
  readonly controlFolder?: string | null;
  /** Calls back for each account change made over MQTT; absent if there can be none. */
  readonly followAccounts?: (note: (by: AccountsCaller, done: string) => void) => () => void;
  readonly config: ConfigControl;
  readonly explain: Explain;
  /** Access settings per listener; absent if unknown. */
  readonly security?: () => readonly RealmView[];
  /** null: this gateway keeps no log lines, persists nothing, has no pages. */
  readonly logTail: LogTailView | null;
  readonly store: (() => JsonObject) | null;
  readonly pages: PageSource | null;
  /** True from GW-READY until shutdown begins; the first condition of /readyz. */
  ready(): boolean;
  /** Whether every configured listener is open; absent where that is not known. */
  readonly listening?: () => boolean;
  /** What does not work although the gateway runs, by its key in the configuration; absent = not known. */
  readonly degraded?: () => readonly { readonly part: string; readonly problem: string }[];
  /** The absolute path of the main configuration file; null without one. */
  readonly configFile?: string | null;
  /** The signs that the gateway is short of processor time, as sentences. */
  readonly overload?: () => readonly string[];
  /** Absent unless the broker is shared through PostgreSQL. */
  readonly cluster?: ClusterControl;
  settings(): HttpSettings;
  /** If absent, users with hashed passwords cannot log in. */
  readonly matchesHash?: MatchesHash;
  /** Creates a hash for matchesHash; if absent, users cannot be added at run time. */
  readonly makeHash?: (password: string) => Promise<string>;
}

/** The paths of the keys whose running values may not stay. */
export interface UnsettledKeys {
  /** A restart ends them. */
  readonly not_kept: string[][];
  /** They are taken back unless the trial is confirmed. */
  readonly on_trial: string[][];
  /** They take effect at the next start. Until then, they have the value `in_force`. */
  readonly waiting: { readonly key: string[]; readonly in_force: Json }[];
}
