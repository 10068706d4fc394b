// The native engine: wires session/, router/, delivery/ and store/ behind broker/broker.ts. The MQTT protocol logic is
// in session/ and delivery/. Restores the journal's state on start.

import { isDeepStrictEqual } from 'node:util';
import type { Identity } from '../../auth/auth.ts';
import { BRIDGE_SESSION, DELAYED_SESSION, TABLE_SESSION } from '../../mqtt/client-id.ts';
import { Hold, type Origin, Publication } from '../../mqtt/message.ts';
import { ADMINISTRATIVE_ACTION, QUOTA_EXCEEDED, SERVER_SHUTTING_DOWN, UNSPECIFIED_ERROR } from '../../mqtt/reason.ts';
import { EXCLUSIVE_PREFIX, isShared, matches } from '../../mqtt/topic.ts';
import type { Queue } from '../../queue/queue.ts';
import type { RestoredSession } from '../../store/store.ts';
import type { Connection } from '../../transport/transport.ts';
import { EngineBase, type EngineOptions } from '../base.ts';
import type { BoxView, ClientView, DelayedView, Engine, ListenerContext, Preset, RevokedTest } from '../broker.ts';
import { nativeView } from '../client-views.ts';
import { bequeathAll, ENDED, endedClientId, type Heir } from '../delivery/leftovers.ts';
import { declareSessionBooks } from '../metrics.ts';
import type { Policies, Quotas, QuotaView, Usage } from '../policy/policy.ts';
import type { Subscription } from '../router/router.ts';
import { Routes } from '../router/routes.ts';
import { Client, type ClientEvents } from '../session/client.ts';
import { publisherOf } from '../session/origin.ts';
import { enterScopes } from '../session/quotas.ts';
import { Registry } from '../session/registry.ts';
import type { SessionLimits } from '../session/session.ts';
import { finishServing, finishWriting, type LastOutput, lastOutputOf } from '../session/shutdown.ts';
import type { Session } from '../session/state.ts';
import { autoSubscribe } from '../session/subscribe/automatic.ts';
import {
  checkOwner,
  detachTogether,
  endDenied,
  followExclusives,
  followRewrites,
} from '../session/subscribe/reconcile.ts';
import { remove } from '../session/subscribe/subscriptions.ts';

/** The origin of the gateway's own responses. */
const SERVER: Origin = { kind: 'server', clientId: '', username: null, bridge: null };

/** Checks the retained quota and counts any refusal. */
function mayRetain(scopes: readonly Usage[]): boolean {
  const full = scopes.find((scope) => scope.full('retained'));
  full?.count('retained', 'refused');
  return full === undefined;
}

export class NativeBroker extends EngineBase<Session, Client, Routes> implements Engine {
  readonly bridgeSessions: RestoredSession[] = [];
  protected readonly sessions: Registry;
  /** What releaseDue() has left to do. */
  private onRelease: (() => void)[] | null = null;
  private stopped = false;
  /** The connections that stopClients() has ended. */
  private ended: LastOutput[] = [];
  /** Clients whose filters are being removed because too many match one topic. */
  private readonly crowding = new Set<string>();
  private readonly clientEvents: ClientEvents = {
    opened: (session) => this.emit({ kind: 'connected', client: this.view(session) }),
    closed: (session, reason, reasonCode) =>
      this.emit({ kind: 'disconnected', client: this.view(session), reason, reasonCode }),
    gone: (client) => this.forget(client),
  };

  constructor(options: EngineOptions) {
    const { journal, clock, limits, newRoutes = null } = options;
    const topics = limits.cachedTopics;
    super(
      options,
      (ledger) => newRoutes?.(journal, clock, ledger, topics) ?? new Routes(journal, clock, ledger, topics),
    );
    this.core.router.maxMatching = options.limits.maxMatching;
    this.core.router.onCrowded = (receiver, topic, excess) => this.crowded(receiver.clientId, topic, excess);
    this.sessions = new Registry(this.core, this.tables);
    declareSessionBooks(options.metrics, this.core);
  }

  async start(): Promise<void> {
    const { journal, router } = this.core;
    const restored = await journal.load();
    const { steadyMs } = journal;
    if (steadyMs !== null) this.options.resumeTime?.(steadyMs);
    this.queues.restore(restored.queues);
    router.restore(restored.retained);
    const clients: RestoredSession[] = [];
    const delayed: RestoredSession[] = [];
    for (const one of restored.sessions) {
      const { clientId } = one.session;
      if (clientId.startsWith(DELAYED_SESSION)) delayed.push(one);
      else if (clientId.startsWith(TABLE_SESSION)) this.tables.restore(one);
      else (clientId.startsWith(BRIDGE_SESSION) ? this.bridgeSessions : clients).push(one);
    }
    this.sessions.restore(clients);
    this.countRetained();
    this.core.delayed.reserveIds(delayed);
    this.onRelease = [
      () => this.settleEnded(),
      () => this.sessions.resume(clients),
      () => this.core.delayed.restore(delayed),
    ];
    if (this.options.holdDue !== true) this.releaseDue();
    this.startTimers();
  }

  releaseDue(): void {
    const steps = this.onRelease ?? [];
    this.onRelease = null;
    for (const step of steps) step();
  }

  async stop(deadlineMs: number): Promise<void> {
    if (this.stopped) return;
    this.stopped = true;
    await this.stopClients(0);
    this.stopSys();
    this.core.delayed.stop();
    this.sessions.stop();
    this.core.handovers.stop();
    this.queues.stop();
    await Promise.all([this.core.journal.close(), finishWriting(this.ended.splice(0), this.core, deadlineMs)]);
  }

  stopPublishers(all: boolean): void {
    for (const client of this.connections)
      if (client.onlyPublishes) void client.lastAnswers();
      else if (all) client.ignorePublishes();
  }

  /**
   * Disconnects all clients (5.0: with 0x8B). Sessions are kept, and wills are sent as for any lost connection
   * [MQTT-3.1.2-8].
   */
  async stopClients(deadlineMs: number): Promise<void> {
    if (!this.stopAccepting()) return;
    this.sessions.beginStop();
    // No packet may follow a DISCONNECT [MQTT-3.14.4-1], so send the acknowledgements first.
    const clients = [...this.connections];
    if (deadlineMs > 0) await finishServing(clients, this.core.clock, deadlineMs);
    this.ended = clients.filter(({ connection }) => connection.kind !== 'memory').map(lastOutputOf);
    this.core.turn.enter();
    for (const client of [...this.connections]) client.disconnect(SERVER_SHUTTING_DOWN, 'the server is shutting down');
    this.core.turn.leave();
    // Bridges stop next and would miss what comes due from here on: it stays in the store.
    this.onRelease = null;
    this.core.delayed.stop();
    this.sessions.stop();
  }

  override setLimits(limits: SessionLimits): void {
    const { maxSessionExpiryMs, overdueMs } = this.core.limits;
    super.setLimits(limits);
    this.core.router.maxMatching = limits.maxMatching;
    this.core.turn.enter();
    for (const session of this.sessions.all()) session.outbox.limits = limits.outbox;
    if (limits.maxSessionExpiryMs !== maxSessionExpiryMs || limits.overdueMs !== overdueMs) this.sessions.limitExpiry();
    this.core.turn.leave();
  }

  /**
   * Replaces the topic and payload policies. Disconnects clients whose mount point has changed, and gives the others
   * their automatic subscriptions if those have.
   */
  setPolicies(policies: Policies | null, revoked: RevokedTest | null = null): void {
    const { core } = this;
    const before = core.policies;
    core.policies = policies;
    core.delayed.limits = policies?.delayed ?? null;
    core.turn.enter();
    const why = 'the mount point of the listener has changed';
    const remounted = [...this.sessions.all()]
      .filter(({ client, identity, mount }) => client !== null && mount !== (policies?.of(identity)?.mount ?? ''))
      .map((session) => ({ session, reasonCode: ADMINISTRATIVE_ACTION, why }));
    if (remounted.length > 0) {
      // The same change may have altered who can receive their wills.
      this.accessChanged();
      this.closeTogether([...remounted, ...(revoked === null ? [] : this.revokedBy(revoked))]);
    }
    for (const session of [...this.sessions.all()]) {
      const { client, identity } = session;
      if (client === null) continue;
      const { subscriptions = [] } = policies?.of(identity) ?? {};
      if (client.isOpen() && !isDeepStrictEqual(subscriptions, before?.of(identity)?.subscriptions ?? []))
        autoSubscribe(core, session, client.listener, () => client.isOpen())?.catch(() =>
          client.disconnect(UNSPECIFIED_ERROR, 'its automatic subscriptions could not be authorized'),
        );
    }
    core.turn.leave();
  }

  async loadUnpacker(): Promise<void> {
    const { Unpacker } = await import('../admission/unpacker.ts');
    this.core.admission.unpacker ??= new Unpacker(this.core, this.tables, this.queues, this.options.metrics);
  }

  boxes(): BoxView[] {
    return this.core.admission.unpacker?.boxes() ?? [];
  }

  /** Replaces the quotas; clients keep what they already have. */
  setQuotas(quotas: Quotas | null): void {
    this.core.quotas = quotas;
    for (const session of this.sessions.all()) enterScopes(this.core, session);
    for (const client of this.connections) client.meter();
    this.countRetained();
  }

  *sessionQueues(clientId?: string): Iterable<Queue> {
    for (const session of clientId === undefined ? this.sessions.all() : [this.sessions.get(clientId)]) {
      const queue = session?.outbox.queue ?? null;
      if (queue !== null) yield queue;
    }
  }

  quotas(): QuotaView[] {
    return this.core.quotas?.view() ?? [];
  }

  /** Goes on handing over the queues of sessions that ended in an earlier run. */
  private settleEnded(): void {
    const { clock, handovers } = this.core;
    for (const queue of this.queues.all()) {
      if (!queue.name.startsWith(ENDED) || queue.user !== null) continue;
      const party = `client:${endedClientId(queue.name)}`;
      const heir: Heir = {
        clock,
        redeliver: (share, message) => handovers.pass(share, message, true),
        left: ({ message }, reason) => {
          if (reason !== null) this.options.metrics.drops.report(reason, message.topic, message.origin, party);
        },
      };
      void bequeathAll(queue, heir).then(() => this.queues.remove(queue.name));
    }
  }

  /** Charges retained messages to their publishers' quotas. */
  private countRetained(): void {
    const { quotas, clock, router, absentees } = this.core;
    const scopesOf = (origin: Origin): Usage[] => quotas?.of(publisherOf(origin, absentees), clock.mono()) ?? [];
    router.mayRetain = quotas === null ? null : (origin) => mayRetain(origin.kind === 'client' ? scopesOf(origin) : []);
    router.countRetained(
      quotas === null
        ? null
        : ({ origin }, by) => {
            if (origin.kind !== 'client') return;
            for (const scope of scopesOf(origin)) scope.retained += by;
          },
    );
  }

  delayedMessages(): Iterable<DelayedView> {
    return this.core.delayed.list();
  }

  removeDelayed(id: number): boolean {
    return this.core.delayed.remove(id);
  }

  /** Creates sessions for clients that have not connected yet. */
  preset(sessions: readonly Preset[]): void {
    // A restored session may yet turn out to have expired.
    this.onRelease?.push(() => this.preset(sessions));
    for (const { clientId, subscriptions } of sessions) {
      const stored = subscriptions.map((s) => ({ ...s, subscriptionIdentifier: 0 }));
      this.sessions.preset(clientId, stored, this.options.localAccess);
    }
    if (this.onRelease === null) for (const preset of sessions) this.warnOfUnapplied(preset);
    if (sessions.length > 0) this.core.journal.barrierAll(new Hold());
  }

  private warnOfUnapplied({ clientId, subscriptions }: Preset): void {
    const session = this.sessions.get(clientId);
    if (session?.outbox.resumable !== true) return;
    const held = new Map<string, number>();
    for (const { asked, topicFilter, qos } of session.subscriptions.values())
      held.set(topicFilter, qos).set(asked || topicFilter, qos);
    const topics = subscriptions.flatMap(({ topicFilter, qos }) =>
      (held.get(topicFilter) ?? -1) < qos ? topicFilter : [],
    );
    if (topics.length > 0) this.core.log('warn', 'SES-PRESET', { clientId, topics: topics.join(', ') });
  }

  async endSubscriptions(denied: (identity: Identity, topicFilter: string) => boolean): Promise<number> {
    const { core, sessions: registry } = this;
    const sessions = [...registry.all()];
    let count = 0;
    const look = (i: number): Promise<void> | undefined => {
      const session = sessions[i];
      const isAlive = (): boolean => !this.stopped && registry.get(session.clientId) === session;
      if (!isAlive()) return undefined;
      checkOwner(core, session);
      followExclusives(core, session);
      const moving = followRewrites(core, session, isAlive);
      count += endDenied(core, session, denied);
      return moving;
    };
    await core.pace.walk(sessions.length, look, () => !this.stopped);
    return count;
  }

  answer(clientId: string, topic: string, payload: Uint8Array): boolean {
    const session = this.sessions.get(clientId);
    if (session === undefined || session.client === null || !session.outbox.mayReceive(topic)) return false;
    const own = [...session.subscriptions.keys()].some((filter) => !isShared(filter) && matches(filter, topic));
    if (!own) return false;
    const { core } = this;
    const publication = new Publication(SERVER, core.slab);
    publication.topic = topic;
    publication.buffer = payload;
    publication.payloadEnd = payload.length;
    const target = { receiver: session.outbox, qos: 0, retainAsPublished: false, order: 0 } as const;
    core.turn.enter();
    session.outbox.deliver(publication, { ...target, subscriptionIdentifiers: null, own: null, share: null });
    core.turn.leave();
    return true;
  }

  /** An unclaimed session has no identity. */
  override identity(clientId: string): Identity | undefined {
    const session = this.sessions.get(clientId);
    return session === undefined || session.unclaimed ? undefined : session.identity;
  }

  protected serve(connection: Connection, listener: ListenerContext): Client {
    return new Client(this.core, this.sessions, connection, listener, this.clientEvents);
  }

  protected close(session: Session, reasonCode: number, why: string): boolean {
    const { client } = session;
    client?.disconnect(reasonCode, why);
    return client !== null;
  }

  protected override stopDelivery(sessions: readonly Session[]): void {
    detachTogether(this.core, sessions);
  }

  protected end(session: Session): void {
    this.sessions.end(session, 'kicked');
  }

  /**
   * Too many of a client's filters match one topic: removes the newest and disconnects it. Deferred, because this is
   * called during route lookup.
   */
  private crowded(clientId: string, topic: string, excess: readonly Subscription[]): void {
    if (this.crowding.has(clientId)) return;
    this.crowding.add(clientId);
    const { core } = this;
    const session = this.sessions.get(clientId);
    const isThere = (): boolean => session !== undefined && this.sessions.get(clientId) === session;
    const endOne = (i: number): undefined => {
      const { topicFilter } = excess[i];
      const exclusive = EXCLUSIVE_PREFIX + topicFilter;
      if (session !== undefined && (remove(core, session, topicFilter) || remove(core, session, exclusive)))
        this.emit({ kind: 'unsubscribed', clientId, topicFilter });
    };
    core.pace.later(() => {
      void Promise.resolve(core.pace.walk(excess.length, endOne, isThere)).then(() => {
        this.crowding.delete(clientId);
        core.caps.refused('matching', clientId, topic);
        core.turn.enter();
        if (isThere()) session?.client?.disconnect(QUOTA_EXCEEDED, 'too many topic filters match one topic');
        core.turn.leave();
      });
    });
  }

  connectionOf(clientId: string): Pick<Connection, 'local' | 'tls'> | undefined {
    return this.sessions.get(clientId)?.client?.connection;
  }

  protected view(session: Session): ClientView {
    return nativeView(session);
  }
}
