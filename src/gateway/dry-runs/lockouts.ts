// The first step of a comparison: which clients, NNG peers and clients of proxies would find their address and get in.
// Those who do are subscribed under both configurations. What only a new connection can show is named in `untested`.
import type { Identity } from '../../core/auth/auth.ts';
import { couldKnow, revoked } from '../../core/auth/realm.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import { loginOf } from '../../features/sites/part/watch.ts';
import type { ListenerConfig } from '../config/config.ts';
import { same } from '../config/reload.ts';
import { loginRefusal } from '../logins/preview.ts';
import type { CutDraft } from './list.ts';
import { type AnyBridge, bridgeKey, bridgeParty, enabledBridges, successorOf } from './outlets.ts';
import { type ConnectionEnds, listenerFor, ownersFor } from './reach.ts';
import type { AskedFilter, Routing } from './routing.ts';
import { type ComparedSides, type CompareParts, groupBy } from './sides.ts';
import { type Visit, visitOf } from './traffic.ts';

/** A client that has left this recently is expected back during a trial. */
const FREQUENT_MS = 20_000;
const CLOSED = 'nothing would listen at the address in use';

interface Client {
  readonly identity: Identity;
  readonly visit: Visit;
  readonly local: string | undefined;
  readonly tlsVersion: string | undefined;
  readonly subscriptions: readonly AskedFilter[];
  readonly state: 'connected' | 'stored' | 'gone';
}

export class Lockouts {
  readonly untested = new Set<string>();
  /** The parties, logins and keys of those who are locked out. */
  readonly excused = new Set<string>();
  /** By party. */
  readonly logins = new Map<string, string>();
  /** Each client that gets in, under either configuration, by its party. */
  readonly identities = new Map<string, readonly [Identity, Identity]>();
  /** The filters that could deliver nothing any more, by party. */
  readonly ended = new Map<string, string[]>();
  /** Each bridge that runs, with what becomes of it. */
  readonly bridges = new Map<AnyBridge, AnyBridge | undefined>();
  /** The bridges that have delivered nothing, for lack of peers and of a queue. */
  readonly idle = new Set<AnyBridge>();
  private readonly sides: ComparedSides;
  private readonly parts: CompareParts;
  private readonly before: Routing;
  private readonly after: Routing;
  /** The parties that are locked out, by the reason. */
  private readonly lockouts = new Map<string, string[]>();

  constructor(sides: ComparedSides) {
    this.sides = sides;
    this.parts = sides.parts;
    this.before = sides.before;
    this.after = sides.after;
  }

  async find(): Promise<CutDraft[]> {
    await this.admitClients();
    for (const bridge of enabledBridges(this.before.config)) this.followBridge(bridge);
    this.followProxies();
    return [...this.lockouts].map(([reason, sources]) => ({
      kind: 'lockout',
      sources,
      detail: reason,
      sentence: (named) => phrase('cutLockout', { ...named, reason }),
    }));
  }

  /** Those with a session, and those that have left lately. */
  private clients(): Client[] {
    const broker = this.parts.broker();
    const recent = this.sides.traffic?.clients;
    const { current } = this.parts.access().absentees;
    const present = [...broker.clients()].flatMap((view): Client[] => {
      const { clientId, connected } = view;
      const identity = broker.identity(clientId);
      if (identity === undefined) return [];
      const held = [...broker.subscriptions(clientId)];
      const subscriptions = held.map(({ topicFilter, asked, noLocal }) => ({
        topicFilter: asked || topicFilter,
        noLocal,
      }));
      const connection = broker.connectionOf(clientId);
      const tlsVersion = connection?.tls?.version ?? recent?.get(clientId)?.tlsVersion;
      const local = connection?.local ?? recent?.get(clientId)?.local;
      const state = connected ? 'connected' : 'stored';
      return [{ identity: current(identity), visit: visitOf(view), local, tlsVersion, subscriptions, state }];
    });
    const gone = [...(recent?.values() ?? [])].flatMap(({ identity, visit, local, tlsVersion, filters }): Client[] => {
      if (visit === null || broker.identity(identity.clientId) !== undefined) return [];
      const { listener } = current(identity);
      // A listener at another port may have inherited the users of one that has closed.
      if (listener !== identity.listener && local?.endsWith(`:${this.before.listener(listener)?.port}`) !== true)
        return [];
      const subscriptions = [...(filters?.keys() ?? [])].map((topicFilter) => ({ topicFilter, noLocal: false }));
      return [{ identity: current(identity), visit, local, tlsVersion, subscriptions, state: 'gone' }];
    });
    return [...present, ...gone];
  }

  private async admitClients(): Promise<void> {
    const { before, after } = this;
    const clients = this.clients();
    const sessions = clients.filter(({ state }) => state !== 'gone').length;
    const connections = groupBy(clients, ({ state, identity }) => state === 'connected' && identity.listener);
    const exceeds = (count: number, was = 0, is = 0): boolean => is > 0 && count > is && (was === 0 || is < was);
    for (const client of clients) {
      await this.sides.pause();
      const { identity, visit, local, state } = client;
      const party = `client:${identity.clientId}`;
      const old = before.listener(identity.listener);
      const ends = { local, remote: visit.remote };
      if (state === 'gone' && (!this.isAdmitted(identity, old, ends) || before.refusal(identity, visit) !== null))
        continue;
      const listener = old && listenerFor(old, ends, after.config);
      const next = { ...identity, listener: listener?.name ?? identity.listener };
      const proxy =
        old && !listener
          ? ownersFor(`listeners.${old.name}`, ends, before.config, after.config).find((key) =>
              key.startsWith('proxy.'),
            )
          : undefined;
      const [was, is] = [before.realm(identity.listener), after.realm(next.listener)];
      const count = connections.get(identity.listener)?.length ?? 0;
      // A handshake chooses the newest version that both sides speak.
      const isTooOld = (door?: ListenerConfig): boolean =>
        client.tlsVersion === 'TLSv1.2' && door?.tls?.minVersion === 'TLSv1.3';
      const refusal =
        (old && !listener && !proxy ? CLOSED : null) ??
        (isTooOld(listener) && !isTooOld(old) ? 'TLS 1.2 would be refused' : null) ??
        loginRefusal(was, is, identity) ??
        (before.refusal(identity, visit) === null ? after.refusal(next, visit) : null) ??
        (exceeds(count, old?.maxConnections, listener?.maxConnections) ? 'not all fit into max_connections' : null) ??
        (exceeds(sessions, before.limits.maxSessions, after.limits.maxSessions)
          ? 'not all fit into max_sessions'
          : null);
      this.logins.set(party, loginOf({ username: identity.username, remote: visit.remote }));
      if (refusal !== null) {
        this.lockOut(party, refusal);
        continue;
      }
      const asked = before.askedOf(identity, client.subscriptions);
      const working = new Set(after.subscribe(next, asked));
      const own = new Set(asked.map(({ topicFilter }) => topicFilter));
      const ended = before.subscribe(identity, asked).filter((filter) => own.has(filter) && !working.has(filter));
      if (ended.length > 0) this.ended.set(party, ended);
      this.identities.set(party, [identity, next]);
      const isAround = state === 'connected' || this.parts.clock.now() - visit.since < FREQUENT_MS;
      if (old === undefined || !isAround) continue;
      if (listener === undefined) this.untested.add(proxy ?? '');
      else if (revoked(was, is, identity.username, identity.via) || !this.isSameDoor(old, listener))
        this.untested.add(`listeners.${listener.name}`);
    }
  }

  /** An earlier change may have locked out a client that has left. */
  private isAdmitted(identity: Identity, listener: ListenerConfig | undefined, ends: ConnectionEnds): boolean {
    const { before } = this;
    if (!couldKnow(before.realm(identity.listener), identity.username)) return false;
    if (listener === undefined) return identity.listener.startsWith('proxy.');
    return listenerFor({ ...listener, host: '*' }, ends, before.config) !== undefined;
  }

  /** Whether nothing differs but what has been computed. A setting that is added later thus gets a test. */
  private isSameDoor(old: ListenerConfig, next: ListenerConfig): boolean {
    const restOf = (listener: ListenerConfig, { config: { auth, quotas }, limits }: Routing): unknown[] => {
      const { name, allowAnonymous, passwordFile, aclFile, mountPoint, maxConnections, maxQos, ...socket } = listener;
      const rights = { aclFile: 0, acl: 0, aclSubscribe: 0, noMatch: 0, denyAction: 0 };
      return [
        { ...socket, delayAcks: 0, trustedNetwork: 0 },
        { ...auth, allowAnonymous: 0, users: 0, passwordFile: 0, ...rights },
        quotas.filter(({ connects, sessions }) => connects + sessions > 0),
        [limits.memoryBudget, limits.keptBudget],
      ];
    };
    return same(restOf(old, this.before), restOf(next, this.after));
  }

  private lockOut(party: string, reason: string): void {
    const parties = this.lockouts.get(reason) ?? [];
    parties.push(party);
    this.lockouts.set(reason, parties);
    this.excused.add(party).add(this.logins.get(party) ?? party);
  }

  private followBridge(bridge: AnyBridge): void {
    const [before, after] = [this.before.config, this.after.config];
    const [key, party] = [bridgeKey(bridge), bridgeParty(bridge)];
    const type = 'type' in bridge ? bridge.type : 'mqtt';
    const status = this.parts.bridges().find((one) => one.name === bridge.name && one.type === type);
    const peers = type === 'mqtt' ? [] : (status?.peers ?? []);
    const isUsed = peers.length > 0 || status?.rules.some(({ forwarded }) => forwarded > 0) === true;
    let next = successorOf(bridge, before, after);
    if ('type' in bridge && isUsed) {
      const owner = next && bridgeKey(next);
      const isFound = (ends: { remote: string }): boolean =>
        ownersFor(key, ends, before, after).some((one) => one === owner);
      const isMoved = bridge.mode === 'listen' && next !== undefined && 'urls' in next && !same(bridge.urls, next.urls);
      const isClosed = isMoved && !(peers.length > 0 ? peers : [{ remote: '' }]).every(isFound);
      if (isClosed) next = undefined;
      if (next === undefined && peers.length > 0) {
        this.lockOut(`peers of bridge:${bridge.name}`, isClosed ? CLOSED : 'the bridge would not run');
        this.excused.add(key);
      }
    }
    this.bridges.set(bridge, next);
    if (type !== 'mqtt' && !isUsed && status?.waiting === undefined) this.idle.add(bridge);
    const noRules = { forwards: [], subscription: [], requests: [], work: [] };
    const isLinked = type === 'mqtt' ? status?.state === 'connected' : peers.length > 0;
    // The uplink has a check of its own.
    const isUplink = party === `mqtt:${before.site?.bridge}`;
    if (next !== undefined && isLinked && !isUplink && !same({ ...bridge, ...noRules }, { ...next, ...noRules }))
      this.untested.add(bridgeKey(next));
  }

  private followProxies(): void {
    const [before, after] = [this.before.config, this.after.config];
    for (const proxy of before.proxy) {
      const key = `proxy.${proxy.name}`;
      if (!this.parts.metrics.value('tidegate_proxy_active', { proxy: proxy.name })) continue;
      const [owner] = ownersFor(key, { remote: '' }, before, after).sort(
        (a, b) => Number(b === key) - Number(a === key),
      );
      const next = after.proxy.find(({ name }) => `proxy.${name}` === owner);
      const isSame = same([{ ...proxy, accessLog: 0 }, before.upstreams], [{ ...next, accessLog: 0 }, after.upstreams]);
      if (owner !== key) this.excused.add(key);
      if (owner === undefined) this.lockOut(`clients of proxy:${proxy.name}`, CLOSED);
      else if (!isSame) this.untested.add(owner);
    }
  }
}
