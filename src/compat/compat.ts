// SEAM of compat/: the vocabulary of programs that were written for aedes, and which of its options hold here. Used by
// the library entry `tidegate/aedes`. An option that would silently have no effect is refused.
// Source: the documentation of aedes 1.x (Aedes.md).
//
// Map (made by `make docs`):
//   client.ts  A client as programs for aedes know it: one object from preConnect to the will
import type { Log } from '../base/log.ts';
import type { Qos } from '../mqtt/packet.ts';
import type { Properties } from '../mqtt/property.ts';
import { type AedesClient, refused } from './client.ts';

/** A PUBLISH as aedes' hooks have it. */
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

/** The options of aedes that are known here. */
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
  /** null or nothing: the message is not sent to this client. */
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

/** Without effect: the gateway bounds this itself. */
const NEEDLESS = new Set(['concurrency', 'heartbeatInterval', 'queueLimit', 'drainTimeout', 'maxInflightInbound']);
const OPTIONS = new Set<string>([...HOOKS, ...NEEDLESS, ...['gateway', 'log', 'id', 'maxTopicLevels']]);
/** What would be a silent change of behaviour. */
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
