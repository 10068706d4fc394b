// Auth hooks of an embedding program, for CONNECT, PUBLISH and SUBSCRIBE. They run after the configured sources.
// Without hooks, none of this code runs. A hook may refuse what the sources allow and accept users they do not know,
// but never overrides a denial. Fails closed: a hook that throws, rejects, returns an invalid value or takes longer
// than 5 s refuses; this is counted and logged.
import type { Clock } from '../base/clock.ts';
import { errorText } from '../base/errors.ts';
import { type Log, limitLog } from '../base/log/log.ts';
import type { Metrics } from '../base/metrics.ts';
import { NOT_AUTHORIZED, SERVER_UNAVAILABLE } from '../mqtt/reason.ts';
import type { Action } from './acl/rules.ts';
import type {
  Authorizer,
  ConnectionKey,
  Credentials,
  EnhancedExchange,
  EnhancedMethod,
  EnhancedStep,
  Identity,
  Verdict,
} from './auth.ts';
import type { SourceAnswer, UserSource } from './source.ts';

/** The client passed to a hook. For an offline client, unknown fields are "". */
export interface HookClient {
  readonly clientId: string;
  readonly username: string | null;
  /** Without port; "" for unix sockets. */
  readonly remoteAddress: string;
  /** Name of the listener, e.g. "tcp" or "tcp.second". */
  readonly listener: string;
  /**
   * The same object in every call for one connection, including its will. Use it as a WeakMap key for data gathered in
   * `authenticate`. null for the publisher of a retained message and for a client known only from the store.
   */
  readonly connection: ConnectionKey | null;
}

type Known = Pick<Identity, 'clientId' | 'username' | 'remoteAddress' | 'listener' | 'connection'>;

/** Returns a frozen copy, never the Identity itself, so a hook cannot alter permissions by mutating it. */
export function hookClient({ clientId, username, remoteAddress, listener, connection }: Known): HookClient {
  return Object.freeze({ clientId, username, remoteAddress, listener, connection: connection ?? null });
}

/** The result of an auth hook. Only true allows. */
export type HookAnswer = boolean | PromiseLike<boolean>;

/**
 * `authenticate` may return a CONNACK Reason Code (MQTT 5.0 section 3.2.2.2) instead of false. 3.1.1 clients get the
 * matching return code: 0x85 identifier (2), 0x86 user name or password (4), 0x87 not authorized (5), 0x88 unavailable
 * (3), 0x8A banned (5).
 */
export type RefusalCode = 0x85 | 0x86 | 0x87 | 0x88 | 0x8a;
const REFUSAL_CODES: ReadonlySet<unknown> = new Set([0x85, 0x86, 0x87, 0x88, 0x8a]);

export interface AuthHooks {
  /**
   * Whether a client that the configured sources accept, or do not know, may connect. The password is a copy; null =
   * none.
   */
  authenticate?(
    client: HookClient,
    username: string | null,
    password: Uint8Array | null,
  ): HookAnswer | RefusalCode | PromiseLike<boolean | RefusalCode>;
  /** Whether this client's PUBLISH, will or retained message may be sent. Called for each one. */
  authorizePublish?(
    client: HookClient,
    packet: { readonly topic: string; readonly qos: number; readonly retain: boolean },
  ): HookAnswer;
  /** Whether a subscription is granted. Called for each filter of a SUBSCRIBE. */
  authorizeSubscribe?(client: HookClient, subscription: { readonly topic: string; readonly qos: number }): HookAnswer;
}

/** `failed`: the hook gave no answer. */
export type Judgement = 'allowed' | 'refused' | 'failed' | RefusalCode;

/** Hook timeout. Clients abandon a CONNECT not much later. */
export const HOOK_LIMIT_MS = 5000;
const LOG_PERIOD_MS = 10_000;

export const HOOK_FAILURES = {
  name: 'tidegate_hook_failures_total',
  text: 'Hook calls that threw, rejected, timed out or returned an invalid result',
  type: 'counter',
  unit: 'items',
} as const;

export interface HookDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
}

/** Calls a program's hooks and isolates their failures. */
export class Hooks implements UserSource {
  readonly given: AuthHooks;
  private readonly deps: HookDeps;
  private readonly warn: Log;
  private readonly clients = new WeakMap<Identity, HookClient>();

  constructor(given: AuthHooks, deps: HookDeps) {
    this.given = given;
    this.deps = deps;
    this.warn = limitLog(deps.log, () => deps.clock.mono(), LOG_PERIOD_MS);
  }

  get decidesAccess(): boolean {
    const { authenticate, authorizePublish, authorizeSubscribe } = this.given;
    return (authenticate ?? authorizePublish ?? authorizeSubscribe) !== undefined;
  }

  /** Decides on a client that no other source knows. */
  async check(credentials: Credentials): Promise<SourceAnswer> {
    const judged = await this.authenticate(credentials, credentials.password);
    return judged === 'allowed' ? { kind: 'accept', via: 'hook' } : { kind: 'refuse', ...refusalOf(judged) };
  }

  /** Whether a client that other sources accepted, or that none knows, may connect. */
  authenticate(client: Known, password: Uint8Array | null): Judgement | Promise<Judgement> {
    // Copy: the hook may keep the password, and the read buffer is reused.
    const copy = password === null || password.length === 0 ? null : Buffer.from(password);
    return this.judge('authenticate', () => this.given.authenticate?.(hookClient(client), client.username, copy));
  }

  mayPublish(identity: Identity, topic: string, qos: number, retain: boolean): Verdict {
    const client = this.clientOf(identity);
    return verdictOf(
      this.judge('authorizePublish', () => this.given.authorizePublish?.(client, { topic, qos, retain })),
    );
  }

  maySubscribe(identity: Identity, topic: string, qos: number): Verdict {
    const client = this.clientOf(identity);
    return verdictOf(this.judge('authorizeSubscribe', () => this.given.authorizeSubscribe?.(client, { topic, qos })));
  }

  /** Notifies a hook of an event without waiting for it. */
  notify(hook: string, call: () => unknown): void {
    try {
      const done = call();
      if (isPromise(done)) Promise.resolve(done).then(undefined, (error: unknown) => this.failed(hook, 'error', error));
    } catch (error) {
      this.failed(hook, 'error', error);
    }
  }

  /** Calls a synchronous hook. If it throws or returns a promise, counts a failure and returns false. */
  ask(hook: string, call: () => unknown): unknown {
    try {
      const answer = call();
      if (!isPromise(answer)) return answer;
      Promise.resolve(answer).catch(() => {});
      this.failed(hook, 'wrong-answer', 'the answer is a promise');
    } catch (error) {
      this.failed(hook, 'error', error);
    }
    return false;
  }

  /** Wraps a method so that the hook must confirm each login it accepts. */
  guard(method: EnhancedMethod): EnhancedMethod {
    const begin = (credentials: Credentials): EnhancedExchange => {
      const exchange = method.begin(credentials);
      return {
        step: async (data) => this.confirm(await exchange.step(data), credentials),
      };
    };
    return { name: method.name, begin };
  }

  private async confirm(step: EnhancedStep, credentials: Credentials): Promise<EnhancedStep> {
    if (step.kind !== 'accept') return step;
    const judged = await this.authenticate({ ...credentials, username: step.username }, null);
    return judged === 'allowed' ? step : { kind: 'refuse', ...refusalOf(judged) };
  }

  private clientOf(identity: Identity): HookClient {
    let client = this.clients.get(identity);
    if (client === undefined) {
      client = hookClient(identity);
      this.clients.set(identity, client);
    }
    return client;
  }

  private judge(hook: string, call: () => unknown): Judgement | Promise<Judgement> {
    try {
      const answer = call();
      return isPromise(answer) ? this.awaited(hook, answer) : this.judgement(hook, answer);
    } catch (error) {
      return this.failed(hook, 'error', error);
    }
  }

  private awaited(hook: string, answer: PromiseLike<unknown>): Promise<Judgement> {
    return new Promise((resolve) => {
      let open = true;
      const end = (judge: () => Judgement): void => {
        if (!open) return;
        open = false;
        timer.cancel();
        resolve(judge());
      };
      const timer = this.deps.clock.after(HOOK_LIMIT_MS, () => end(() => this.failed(hook, 'timeout', 'no answer')));
      Promise.resolve(answer).then(
        (value) => end(() => this.judgement(hook, value)),
        (error: unknown) => end(() => this.failed(hook, 'error', error)),
      );
    });
  }

  private judgement(hook: string, answer: unknown): Judgement {
    if (answer === true) return 'allowed';
    if (answer === false) return 'refused';
    if (hook === 'authenticate' && REFUSAL_CODES.has(answer)) return answer as RefusalCode;
    return this.failed(hook, 'wrong-answer', `the answer is neither true nor false but ${typeof answer}`);
  }

  /** Counts and logs the failure of a hook. */
  failed(hook: string, why: 'error' | 'timeout' | 'wrong-answer', error: unknown): 'failed' {
    this.deps.metrics.cell(HOOK_FAILURES, { hook, why }).value++;
    this.warn('error', 'HOOK-FAILED', { hook, why, error: safeText(error) });
    return 'failed';
  }
}

/** Maps a hook's result to a refusal. A hook failure does not count against the client. */
export function refusalOf(judged: Exclude<Judgement, 'allowed'>): { reasonCode: number; why: string } {
  if (typeof judged === 'number') return { reasonCode: judged, why: 'hook-refused' };
  return judged === 'refused'
    ? { reasonCode: NOT_AUTHORIZED, why: 'hook-refused' }
    : { reasonCode: SERVER_UNAVAILABLE, why: 'hook-failed' };
}

function verdictOf(judged: Judgement | Promise<Judgement>): Verdict {
  return judged instanceof Promise ? judged.then((one) => one === 'allowed') : judged === 'allowed';
}

function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function';
}

/** A thrown value may not be convertible to a string. */
function safeText(error: unknown): string {
  try {
    return errorText(error);
  } catch {
    return 'an error without a message';
  }
}

/** Checks the configured sources, then the hooks. Internal clients bypass the hooks. */
class HookedAuthorizer implements Authorizer {
  private readonly inner: Authorizer;
  private readonly hooks: Hooks;

  constructor(inner: Authorizer, hooks: Hooks) {
    this.inner = inner;
    this.hooks = hooks;
  }

  get version(): number {
    return this.inner.version;
  }

  get everyPublish(): boolean {
    return this.hooks.given.authorizePublish !== undefined;
  }

  publish(identity: Identity, topicName: string, qos: number, retain: boolean): Verdict {
    const { hooks } = this;
    const verdict = this.inner.publish(identity, topicName, qos, retain);
    if (verdict === false || identity.internal || hooks.given.authorizePublish === undefined) return verdict;
    if (verdict === true) return hooks.mayPublish(identity, topicName, qos, retain);
    return verdict.then((allowed) => allowed && hooks.mayPublish(identity, topicName, qos, retain));
  }

  subscribe(identity: Identity, topicFilter: string, qos: number): Verdict {
    const { hooks } = this;
    const verdict = this.inner.subscribe(identity, topicFilter, qos);
    if (verdict === false || identity.internal || hooks.given.authorizeSubscribe === undefined) return verdict;
    if (verdict === true) return hooks.maySubscribe(identity, topicFilter, qos);
    return verdict.then((allowed) => allowed && hooks.maySubscribe(identity, topicFilter, qos));
  }

  unsubscribe(identity: Identity, topicFilter: string): boolean {
    return this.inner.unsubscribe?.(identity, topicFilter) ?? true;
  }

  deliver(identity: Identity, topicName: string): boolean {
    return this.inner.deliver(identity, topicName);
  }

  whyFutile(identity: Identity, topicFilter: string): string | null {
    return this.inner.whyFutile?.(identity, topicFilter) ?? null;
  }

  explain(identity: Identity, action: Action, topic: string): { allowed: boolean; rule: string } {
    const found = this.inner.explain(identity, action, topic);
    const { authorizePublish, authorizeSubscribe } = this.hooks.given;
    const asked =
      (action === 'publish' && authorizePublish !== undefined) ||
      (action === 'subscribe' && authorizeSubscribe !== undefined);
    if (!found.allowed || identity.internal || !asked) return found;
    return { allowed: true, rule: `${found.rule}; a hook of the embedding program may still refuse` };
  }
}

export function withHooks(authorizer: Authorizer, hooks: Hooks | null): Authorizer {
  return hooks === null ? authorizer : new HookedAuthorizer(authorizer, hooks);
}
