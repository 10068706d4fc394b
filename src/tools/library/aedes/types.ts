// aedes-compatible types and the supported aedes options. Options that would be silently ignored are rejected.
// Source: the documentation of aedes 1.x (Aedes.md).
import type { Log } from '../../../core/base/log/log.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import { type AedesClient, refused } from './client.ts';

/** The PUBLISH packet passed to aedes hooks. */
export interface AedesPacket {
  readonly cmd: 'publish';
  readonly topic: string;
  readonly payload: Buffer;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties?: Properties;
}

export interface AedesSubscription {
  readonly topic: string;
  readonly qos: Qos;
}

export interface ConnectRequest {
  readonly cmd: 'connect';
  readonly clientId: string;
  readonly username: string | undefined;
  readonly password: Buffer | undefined;
}

export type AuthenticateError = Error & { returnCode?: number };

/** The accepted aedes options. */
export interface BrokerOptions {
  readonly log?: Log;
  readonly id?: string;
  readonly maxTopicLevels?: number;
  readonly concurrency?: number;
  readonly heartbeatInterval?: number;
  readonly queueLimit?: number;
  readonly drainTimeout?: number;
  readonly maxInflightInbound?: number;
  preConnect?(client: AedesClient, packet: ConnectRequest, done: (error: Error | null, success: boolean) => void): void;
  authenticate?(
    client: AedesClient,
    username: string | undefined,
    password: Buffer | undefined,
    done: (error: AuthenticateError | null, success: boolean | null) => void,
  ): void;
  authorizePublish?(client: AedesClient | null, packet: AedesPacket, done: (error?: Error | null) => void): void;
  authorizeSubscribe?(
    client: AedesClient,
    subscription: AedesSubscription,
    done: (error: Error | null, subscription?: AedesSubscription | null) => void,
  ): void;
  /** Return null or undefined to withhold the message from this client. */
  authorizeForward?(client: AedesClient, packet: AedesPacket): AedesPacket | null | undefined;
  published?(packet: AedesPacket, client: AedesClient | null, done: (error?: Error | null) => void): void;
}

export const HOOKS = [
  'preConnect',
  'authenticate',
  'authorizePublish',
  'authorizeSubscribe',
  'authorizeForward',
  'published',
] as const;

/** Accepted but ignored: the gateway has its own limits. */
const NEEDLESS = new Set(['concurrency', 'heartbeatInterval', 'queueLimit', 'drainTimeout', 'maxInflightInbound']);
const OPTIONS = new Set<string>([...HOOKS, ...NEEDLESS, ...['gateway', 'log', 'id', 'maxTopicLevels']]);
/** Rejected options: ignoring them would silently change behaviour. */
const NOT_HERE: Readonly<Record<string, string>> = {
  mq: 'several gateways share a broker with broker.engine = aedes and broker.redis',
  persistence: 'messages and sessions are stored if the gateway option sets persistence.path',
  decodeProtocol: 'listeners in the gateway option read the PROXY protocol',
  connectTimeout: 'a client has 10 seconds for its CONNECT; listeners in the gateway option have connect_timeout',
  keepaliveLimit: 'keep-alive is configured under mqtt in the gateway option',
  maxClientsIdLength: 'client ids may be as long as the specification allows',
  trustProxy: 'listeners in the gateway option read the PROXY protocol',
  trustedProxies: 'listeners in the gateway option read the PROXY protocol',
};

/** Throws GatewayError for an option that is unknown or not available. */
export function checkOptions(options: BrokerOptions): void {
  for (const name of Object.keys(options)) {
    const why = NOT_HERE[name];
    if (why !== undefined) throw refused(`the option ${name} is not available: ${why}`);
    if (!OPTIONS.has(name)) throw refused(`the option ${name} is not known`);
  }
}
