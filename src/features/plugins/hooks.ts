// Hooks of an embedding program: validates them and dispatches events. Hooks that decide access run in auth/hooks.ts.
// Nothing is awaited here; hook errors are counted and logged.
import type { Identity } from '../../core/auth/auth.ts';
import { type AuthHooks, type HookClient, type HookDeps, Hooks, hookClient } from '../../core/auth/hooks.ts';
import { GatewayError } from '../../core/base/errors.ts';
import type { BrokerEvent, ClientView, Engine, LocalReceiver } from '../../core/broker/broker.ts';
import type { Alter, Altered } from '../../core/broker/delivery/delivery.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import { isMessageProperty } from '../../core/mqtt/message-property.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';

/** An accepted message; the payload is a copy. */
export interface PublishedMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  /** As published. */
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties: Properties | null;
}

/** The publisher: a client, a bridge, an in-process program, or the gateway. */
export interface Publisher {
  readonly kind: 'client' | 'bridge' | 'api' | 'server';
  readonly clientId: string;
  readonly username: string | null;
  /** "nng:<name>" or "mqtt:<name>" for kind 'bridge'. */
  readonly bridge: string | null;
}

/** Replaces parts of a message for one client; omitted fields are unchanged. */
export interface DeliveredInstead {
  readonly payload?: Uint8Array | string;
  /** For MQTT 5.0 clients: replaces all of the message's properties. */
  readonly properties?: Properties | null;
}

/** The embedding program's hooks, all optional. They may be async; decisions time out after 5 seconds. */
export interface GatewayHooks extends AuthHooks {
  /**
   * Called before a message is sent to a client. Return true or nothing to send it unchanged, false to drop it, or an
   * object to replace its payload or properties. Must be synchronous. `qos` and `retain` are those of the delivery.
   */
  deliver?(message: PublishedMessage, client: HookClient): boolean | DeliveredInstead | undefined;
  /** Called when a message is accepted, except on topics that begin with `$`. */
  published?(message: PublishedMessage, publisher: Publisher): unknown;
  subscribed?(subscription: { readonly clientId: string; readonly topicFilter: string }): unknown;
  unsubscribed?(subscription: { readonly clientId: string; readonly topicFilter: string }): unknown;
  connected?(client: ClientView, connection: HookClient['connection']): unknown;
  disconnected?(client: ClientView, reason: string): unknown;
}

const NAMES = {
  authenticate: true,
  authorizePublish: true,
  authorizeSubscribe: true,
  deliver: true,
  published: true,
  subscribed: true,
  unsubscribed: true,
  connected: true,
  disconnected: true,
} as const satisfies Record<keyof GatewayHooks, true>;

/**
 * Returns a copy of the defined hooks, or null if there are none. Throws CFG-INVALID for any other property: a misspelt
 * name would silently disable a check.
 */
export function checkHooks(given: unknown): GatewayHooks | null {
  if (given === undefined || given === null) return null;
  const wrong = (text: string): GatewayError => new GatewayError('CFG-INVALID', `hooks: ${text}`);
  const plain: unknown = typeof given === 'object' ? Object.getPrototypeOf(given) : given;
  if (plain !== Object.prototype && plain !== null) throw wrong('a plain object of functions is required');
  const set: [string, unknown][] = [];
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(NAMES, name)) throw wrong(`there is no hook named ${JSON.stringify(name)}`);
    if (value === undefined) continue;
    if (typeof value !== 'function') throw wrong(`${name} is not a function`);
    set.push([name, value]);
  }
  return set.length === 0 ? null : Object.freeze(Object.fromEntries(set));
}

/** The hooks of one gateway. */
export class ProgramHooks {
  readonly auth: Hooks;
  private readonly given: GatewayHooks;
  private end: (() => void)[] = [];

  constructor(given: GatewayHooks, deps: HookDeps) {
    this.given = given;
    this.auth = new Hooks(given, deps);
  }

  /** Starts dispatching events. */
  start(broker: Pick<Engine, 'attach' | 'onEvent' | 'identity'>): void {
    const { published, subscribed, unsubscribed, connected, disconnected } = this.given;
    if (subscribed || unsubscribed || connected || disconnected)
      this.end.push(broker.onEvent((event) => this.happened(event, broker)));
    if (published === undefined) return;
    const client = broker.attach({ clientId: 'hooks', username: null, kind: 'api', bridge: null, trusted: true });
    const receiver: LocalReceiver = {
      receive: (publication) => {
        const message = messageOf(publication);
        const publisher = from(publication);
        this.later('published', () => published(message, publisher));
      },
    };
    client.subscribe({ topicFilter: '#', qos: 2, receiver, retainHandling: 2 });
    this.end.push(() => client.close());
  }

  /** Creates the per-client `deliver` filter; null if the hook is not set. */
  get alterFor(): ((identity: Identity) => Alter) | null {
    const { deliver } = this.given;
    if (deliver === undefined) return null;
    return (identity) => {
      const client = hookClient(identity);
      return (publication, qos, retain) => {
        const message = { ...messageOf(publication), qos, retain };
        const answer = this.auth.ask('deliver', () => deliver(message, client));
        return alteration(answer, message, (why) => this.auth.failed('deliver', 'wrong-answer', why));
      };
    };
  }

  stop(): void {
    for (const end of this.end) end();
    this.end = [];
  }

  /** Defers a call, in order, until the broker is done: a hook may publish, subscribe or disconnect a client. */
  private later(hook: keyof GatewayHooks, call: () => unknown): void {
    queueMicrotask(() => this.auth.notify(hook, call));
  }

  private happened(event: BrokerEvent, broker: Pick<Engine, 'identity'>): void {
    const { given } = this;
    const { kind } = event;
    if (kind === 'refused' || kind === 'dropped' || given[kind] === undefined) return;
    const connection = kind === 'connected' ? broker.identity(event.client.clientId)?.connection : null;
    this.later(kind, () => tell(given, event, connection ?? null));
  }
}

function tell(given: GatewayHooks, event: BrokerEvent, connection: HookClient['connection']): unknown {
  switch (event.kind) {
    case 'connected':
      return given.connected?.(event.client, connection);
    case 'disconnected':
      return given.disconnected?.(event.client, event.reason);
    case 'subscribed':
      return given.subscribed?.({ clientId: event.clientId, topicFilter: event.topicFilter });
    case 'unsubscribed':
      return given.unsubscribed?.({ clientId: event.clientId, topicFilter: event.topicFilter });
    default:
      return undefined;
  }
}

/** An invalid result drops the message: the hook may have meant to hide something. */
function alteration(answer: unknown, message: PublishedMessage, wrong: (why: string) => void): Altered | false | null {
  if (answer === true || answer === undefined) return null;
  if (answer === false) return false;
  const found = isReplacement(answer) ? replacement(answer, message) : null;
  if (found !== null) return found;
  wrong('the answer is neither true, false nor { payload, properties }');
  return false;
}

/** Bytes, an error or a misspelt key must not pass for a replacement that leaves everything unchanged. */
export function isReplacement(answer: unknown): answer is DeliveredInstead {
  if (typeof answer !== 'object' || answer === null || 'then' in answer) return false;
  if ('payload' in answer || 'properties' in answer) return true;
  return answer.constructor === Object && Object.keys(answer).length === 0;
}

function replacement(answer: DeliveredInstead, message: PublishedMessage): Altered | null {
  const { payload = message.payload, properties = message.properties } = answer;
  const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload;
  if (!(bytes instanceof Uint8Array)) return null;
  return properties === null || areProperties(properties) ? { payload: bytes, properties } : null;
}

/** Validates PUBLISH properties, which the encoder does not check. */
function areProperties(properties: unknown): properties is Properties {
  if (typeof properties !== 'object' || properties === null) return false;
  return Object.entries(properties).every(([name, value]) => isMessageProperty(name, value));
}

export function messageOf(publication: Publication, qos: Qos = publication.qos): PublishedMessage {
  const { topic, retain, properties } = publication;
  return { topic, payload: Uint8Array.from(publication.payload()), qos, retain, properties };
}

function from({ origin }: Publication): Publisher {
  const { kind, clientId, username, bridge } = origin;
  return { kind, clientId, username, bridge };
}
