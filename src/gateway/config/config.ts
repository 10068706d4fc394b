// Reads and checks the configuration. Begin with load.ts, which has the steps: text/ parses the files, nanomq/ rewrites
// NanoMQ's notation, schema/ checks each key, and build/ checks across keys and makes the Config. Every key is defined
// once in schema/, from which docs/reference/config.md is generated.
// This file has the result, and no other folder reads a configuration file. The result is frozen and has its defaults.
// Sizes are in bytes, durations in milliseconds, and a limit of 0 means no limit unless its comment says otherwise.

import type { AuthConfig } from './auth.ts';
import type { BridgesConfig } from './bridges.ts';
import type { ListenerConfig, TlsClientConfig, TlsServerConfig } from './listeners.ts';
import type { Position, Problem } from './problem.ts';
import type { BROKER } from './schema/broker.ts';
import type { Effective } from './schema/effective.ts';
import type { HTTP_SERVER, WEB_USER } from './schema/http-server.ts';
import type { ValueOf } from './schema/key.ts';
import type { LOG } from './schema/log.ts';
import type { METRICS } from './schema/metrics.ts';
import type { MQTT } from './schema/mqtt.ts';
import type { PERSISTENCE } from './schema/persistence.ts';
import type { DiskSnapshot } from './snapshot.ts';
import type { Node } from './text/node.ts';
import type { QuotaConfig, TopicsConfig, ValidationConfig } from './topics.ts';
import type { Tree } from './tree.ts';

export type { AclRule, AclWho, AuthConfig, HttpAuthConfig, JwtConfig, RemoteKeysConfig } from './auth.ts';
export type {
  ForwardRuleConfig,
  NngCompat,
  NngPairConfig,
  NngPubConfig,
  NngRepConfig,
  NngReqConfig,
  NngSubConfig,
  RequestRule,
  SubscriptionRule,
  WorkRule,
} from './bridges.ts';

import type { DeclaredConfig } from '../../core/base/declared.ts';

export type { ListenerConfig } from './listeners.ts';
export type { Position, Problem } from './problem.ts';
export type { Given } from './schema/effective.ts';
export type { QuotaConfig, TopicsConfig, ValidationConfig } from './topics.ts';
export type { Tree, TreeValue } from './tree.ts';

export type QosLevel = 0 | 1 | 2;

export type MqttConfig = Effective<ValueOf<typeof MQTT>>;

/** path is "" if persistence is disabled and no path is set. */
export type PersistenceConfig = Omit<Effective<ValueOf<typeof PERSISTENCE>>, 'enable'> & {
  readonly enable: boolean;
  /** The block that configured it: NanoMQ's sqlite block also enables persistence. */
  readonly origin: 'default' | 'persistence' | 'sqlite';
  readonly source: Position;
};

type HttpKeys = NonNullable<Effective<ValueOf<typeof HTTP_SERVER>>>;
/**
 * A user of the console and REST API. The password is plain text, or a hash in a format of credentials/hash-formats.ts.
 */
export type WebUserConfig = Omit<Effective<ValueOf<typeof WEB_USER>>, 'enable'> & {
  readonly username: string;
  /** Where its password is written. */
  readonly source: Position;
};

/** ipAddr is loopback when there are no credentials. */
export type HttpServerConfig = Omit<HttpKeys, 'enable' | 'users' | 'jwt' | 'tls'> & {
  /** http_server.username (as admin) and the enabled entries of http_server.users. */
  readonly users: readonly WebUserConfig[];
  /** Whether any user is written, even one that is disabled. */
  readonly namesUsers: boolean;
  /** Path of the public key for authType jwt. */
  readonly jwtPublicKeyfile: string | null;
  /** Required claims of a token; null = not checked. */
  readonly jwtIssuer: string | null;
  readonly jwtAudience: string | null;
  readonly tls: TlsServerConfig | null;
  readonly source: Position;
};

export type MetricsConfig = NonNullable<Effective<ValueOf<typeof METRICS>>> & {
  readonly host: string;
  readonly port: number;
  readonly source: Position;
};

/** `to` holds only supported targets, without duplicates, and is never empty. */
export type LogConfig = Omit<Effective<ValueOf<typeof LOG>>, 'to'> & { readonly to: readonly ('console' | 'file')[] };

export type BrokerConfig = Effective<ValueOf<typeof BROKER>> & { readonly source: Position };

/** A session created before its client first connects. */
export interface PresetSession {
  readonly name: string;
  readonly clientId: string;
  readonly subscriptions: readonly {
    readonly topicFilter: string;
    readonly qos: QosLevel;
    readonly retainAsPublished: boolean;
    readonly retainHandling: 0 | 1 | 2;
  }[];
  readonly source: Position;
}

/**
 * What the gateway itself reads of the proxies, since it reserves all addresses and checks all certificates. Without
 * that feature, both lists are empty.
 */
interface Fronts {
  readonly proxy: readonly (Pick<ListenerConfig, 'name' | 'host' | 'port' | 'tls' | 'tlsNames' | 'source'> & {
    readonly enable: boolean;
    readonly protocol: string;
    readonly otherBinds: readonly Pick<ListenerConfig, 'host' | 'port'>[];
  })[];
  readonly upstreams: readonly {
    readonly name: string;
    readonly tls: TlsClientConfig | null;
    readonly discover: { readonly tls: TlsClientConfig | null } | null;
  }[];
}

/** The sections of the features. */
export type FeatureConfig = DeclaredConfig & Omit<Fronts, keyof DeclaredConfig>;

/** The complete configuration. null = the block is absent, so the feature is off. */
export interface Config extends FeatureConfig {
  readonly listeners: readonly ListenerConfig[];
  readonly mqtt: MqttConfig;
  readonly auth: AuthConfig;
  readonly persistence: PersistenceConfig;
  readonly bridges: BridgesConfig;
  readonly httpServer: HttpServerConfig | null;
  readonly metrics: MetricsConfig | null;
  /** Paths as they were written. */
  readonly plugins: readonly string[];
  readonly topics: TopicsConfig;
  readonly validation: readonly ValidationConfig[];
  readonly quotas: readonly QuotaConfig[];
  readonly log: LogConfig;
  readonly broker: BrokerConfig;
  readonly presets: readonly PresetSession[];
}

export interface LoadOptions {
  /** Path of the file; without it ./tidegate.conf, ./tidegate.toml and the same in /etc/tidegate are tried. */
  readonly file?: string;
  /** The configuration text, instead of a file; includes are not allowed. */
  readonly text?: { readonly text: string; readonly dialect: 'hocon' | 'toml' };
  /** The gateway itself has stored `text`, perhaps with an earlier release. */
  readonly isStored?: boolean;
  /** Text to use in place of tidegate.d/50-console.conf; "" = as if that file did not exist. */
  readonly kept?: string;
  /** Of an earlier load: the files are taken as they were then. */
  readonly snapshot?: DiskSnapshot;
  /** Use NanoMQ's defaults for unset keys: listen on every address, allow anonymous clients. */
  readonly nanomqDefaults?: boolean;
  /** `a.b=value`, as typed-value.ts reads it; later entries win. */
  readonly set?: readonly string[];
  /** Usually process.env. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Base of relative command-line paths; usually process.cwd(). */
  readonly cwd?: string;
}

export interface Loaded {
  readonly config: Config;
  readonly warnings: readonly Problem[];
  /** The main file, null when built-in defaults are used. */
  readonly file: string | null;
  /** Every file that was read, the main one first. */
  readonly files: readonly string[];
  /** The variables of the environment that these files read. */
  readonly variables?: readonly string[];
  /** The effective tree, secrets unmasked. */
  readonly tree: Tree;
  /** The same with secrets as "***": for `check --print`, REST and logs. */
  readonly masked: Tree;
  /** The block `bridges` as it is written, without defaults; see as-written.ts. */
  readonly writtenBridges?: Node;
  /** `masked` as the files give it to any site, with ANY_SITE as the name; absent if they name one site. */
  readonly common?: Tree;
  /** The unconfirmed files that this configuration takes the place of; see changes/saved.ts. */
  readonly insteadOf?: Loaded;
  /**
   * It lacks kept changes that cannot work; `whole` has them, if it is valid. See changes/left-out.ts.
   */
  readonly leftOut?: {
    readonly problem: string;
    readonly whole: Loaded | null;
    /** Set if it lacks its plugins, which only a start loads: the overrides that keep a later configuration closed. */
    readonly closing?: (next: Tree) => string[];
  };
  /** The kept keys that no lock covers, whether they are null, and whether the files have them too. */
  readonly keptKeys?: readonly {
    readonly path: readonly string[];
    readonly isReset: boolean;
    readonly isInFiles: boolean;
    /** The value that the key would have without the kept changes. */
    readonly hidden: unknown;
  }[];
  /** The kept keys that are ignored, because remote_changes.locked covers them. */
  readonly lockedOut?: readonly (readonly string[])[];
  readonly snapshot?: DiskSnapshot;
}
