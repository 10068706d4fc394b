// Whether a site still works during a trial: its desk can reach it, its devices and peers could return, and their
// messages go where they went. In doubt it reports a problem, since going back is safe.
import type { Author } from '../../admin/admin.ts';
import type { Clock } from '../../base/clock.ts';
import { DROP_REASONS, type DropCause } from '../../base/drops.ts';
import type { Metrics } from '../../base/metrics.ts';
import type { BridgeStatus } from '../../bridge/bridge.ts';
import type { MessagePath } from '../../broker/admission/admission.ts';
import type { BrokerEvent, ClientView, Engine } from '../../broker/broker.ts';
import { mostQos } from '../../broker/session/connect/checks.ts';
import type { Config, MqttBridgeConfig } from '../../config/config.ts';
import { type Change, diffConfig } from '../../config/reload.ts';
import * as codes from '../../mqtt/reason.ts';
import type { Proxies } from '../../proxy/proxies.ts';
import { sessionLimits } from '../options.ts';
import { judgeDoors, named } from './doors.ts';

/** Drops that a change can cause, as opposed to load or an outage. */
const HARMS: readonly DropCause[] = [
  'denied',
  'undecided',
  'forbidden',
  'invalid-topic',
  'payload-too-large',
  'payload-check',
  'quota',
  'retain-unavailable',
  'store-full',
  'unmatched',
  'dead-letter',
];
/** Ends of a connection that are the client's own doing. */
const OWN_ENDS: readonly number[] = [codes.UNSPECIFIED_ERROR, codes.KEEP_ALIVE_TIMEOUT, codes.SESSION_TAKEN_OVER];
/** Ends of a connection that a client would meet again and again. */
const LIMITS: readonly number[] = [
  codes.TOPIC_NAME_INVALID,
  codes.PACKET_TOO_LARGE,
  codes.QUOTA_EXCEEDED,
  codes.RETAIN_NOT_SUPPORTED,
  codes.QOS_NOT_SUPPORTED,
];
/** Refusals that may end by themselves. */
const PASSING: readonly number[] = [codes.SERVER_BUSY, codes.CONNECTION_RATE_EXCEEDED];
/** With fewer messages due, it may be chance that none was forwarded. */
const DUE_MESSAGES = 3;
/** A request that undoes a change must still fit. */
const LEAST_PACKET_BYTES = 2048;

export interface HealthParts {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly broker: () => Engine;
  readonly config: () => Config;
  readonly bridges: () => readonly BridgeStatus[];
  readonly proxies: () => Proxies | null;
  /** Null while the gateway is not a site. */
  readonly uplink: () => Uplink | null;
}

/** What has been heard over the uplink; times are monotonic. */
export interface Uplink {
  /** Whether the broker has accepted the present connection and its subscription to requests. */
  readonly isReachable: boolean;
  /** Another gateway uses the name of the site. */
  readonly hasTwin: boolean;
  /** Whether this operator has answered, in this role, to something that the site has sent since then. */
  hasAnswered(operator: Author, sinceMs: number): boolean;
  /** Asks for such an answer. */
  prompt(): void;
}

export interface HealthProblem {
  readonly text: string;
  /** Waiting will not help. */
  readonly isCertain: boolean;
}

/** How the site worked before. It is saved over a restart. */
export interface Baseline {
  /** Those that it admits; see loginOf(). */
  readonly logins: readonly string[];
  /** The reasons for which it drops messages anyway. */
  readonly drops: readonly string[];
  /** Of the messages that clients publish, the part that MQTT bridges take. */
  readonly forwardedShare: number;
  /** Connected, by client id and login. */
  readonly clients: readonly (readonly [string, string])[];
  /** The connections of each NNG bridge and proxy, by its key. */
  readonly peers: Readonly<Record<string, number>>;
}

/** Messages so far: from clients, and into the queue of each MQTT bridge. */
export interface MessageFlow {
  readonly received: number;
  readonly offered: ReadonlyMap<string, number>;
  /** Those that wait for the uplink now. */
  readonly backlog: number;
}

export class HealthWatch {
  readonly baseline: Baseline;
  allowsLockout = false;
  private readonly parts: HealthParts;
  private readonly ended: (hasPassed: boolean) => void;
  /** Null in the trial of a start. */
  private readonly before: Config | null;
  private readonly clients: readonly ClientView[];
  private readonly clientIds: ReadonlySet<string>;
  /** The logins of the clients that have yet to return, by client id. */
  private readonly awaited = new Map<string, string>();
  /** By login. */
  private readonly refusals = new Map<string, HealthProblem>();
  private obstacle: string | null = null;
  /** The keys of the bridges and proxies whose peers must return. */
  private disturbed: readonly string[] = [];
  private since: { readonly ms: number; readonly flow: MessageFlow; readonly drops: readonly number[] };
  private unfollow = (): void => {};

  constructor(parts: HealthParts, baseline: Baseline, isStart: boolean, ended: HealthWatch['ended']) {
    this.parts = parts;
    this.baseline = baseline;
    this.ended = ended;
    this.before = isStart ? null : parts.config();
    this.clients = isStart ? [] : connectedClients(parts);
    this.clientIds = new Set([...baseline.clients.map(([id]) => id), ...this.clients.map(({ clientId }) => clientId)]);
    this.since = this.now();
  }

  /** Whether there is anyone whom a change could lock out. */
  get hasWork(): boolean {
    const { logins, clients, peers } = this.baseline;
    return !this.allowsLockout && logins.length + clients.length + Object.keys(peers).length > 0;
  }

  /** Call after each change, and after the start. */
  changed(allowLockout: boolean): void {
    const { parts, before, baseline } = this;
    this.allowsLockout = allowLockout;
    this.since = this.now();
    this.refusals.clear();
    this.obstacle = null;
    this.unfollow();
    parts.uplink()?.prompt();
    if (allowLockout) return;
    if (before === null) {
      for (const [clientId, login] of baseline.clients) this.awaited.set(clientId, login);
      for (const client of connectedClients(parts)) this.note({ kind: 'connected', client });
      this.disturbed = Object.keys(baseline.peers);
      return;
    }
    const after = parts.config();
    const doors = judgeDoors(before, after, this.clients, proxiesIn(baseline.peers));
    const changes = changesOf(before, after);
    const bridges = changes.flatMap(({ part, name }) => (part.startsWith('bridges.nng') ? `${part}.${name}` : []));
    this.obstacle = doors.obstacles[0] ?? null;
    this.disturbed = [...bridges, ...doors.proxies.map((name) => `proxy.${name}`)];
    for (const { clientId } of doors.testers) parts.broker().kick(clientId, false);
    for (const name of doors.proxies) parts.proxies()?.endOne(name);
    if (changes.some(({ part }) => part === 'mqtt' || part === 'listeners')) this.followMessages(before, after);
  }

  note(event: BrokerEvent): void {
    if (event.kind === 'connected') {
      const { clientId } = event.client;
      const login = loginOf(event.client);
      this.refusals.delete(login);
      // Many devices make up a new client id for each connection.
      const former = this.clientIds.has(clientId) ? clientId : [...this.awaited].find(([, one]) => one === login)?.[0];
      this.awaited.delete(former ?? '');
    } else if (event.kind === 'disconnected') {
      const { client, reason, reasonCode } = event;
      if (breaksLimit(event) && !this.allowsLockout && this.baseline.logins.includes(loginOf(client)))
        this.obstacle ??= `client ${client.clientId} is disconnected (${reason})`;
      if (this.clientIds.has(client.clientId) && reasonCode >= 0x80 && !OWN_ENDS.includes(reasonCode))
        this.awaited.set(client.clientId, loginOf(client));
    } else if (event.kind === 'refused') {
      const { clientId, reason, reasonCode } = event;
      const login = this.awaited.get(clientId) ?? loginOf(event);
      const text = `client ${clientId} is refused (${reason})`;
      if (this.awaited.has(clientId) || this.baseline.logins.includes(login))
        this.refusals.set(login, { text, isCertain: !PASSING.includes(reasonCode) });
    }
  }

  /** What keeps the desk from reaching the site. @param isFinal nobody wants the site to be offline for a while */
  uplinkProblem(isFinal: boolean): HealthProblem | null {
    const { before, parts } = this;
    const config = parts.config();
    const uplink = uplinkOf(config);
    if (before === null) return null;
    if (!uplink?.enable) return { text: 'it switches off the uplink of the site', isCertain: isFinal };
    const bytes = incomingBytes(config);
    if (bytes < LEAST_PACKET_BYTES && bytes < incomingBytes(before))
      return { text: `no request fits into the ${bytes} bytes of a packet`, isCertain: true };
    const clientId = parts.bridges().find(({ type, name }) => type === 'mqtt' && name === uplink.name)?.clientId ?? '';
    const isLoop = !this.clientIds.has(clientId) && parts.broker().client(clientId)?.connected === true;
    return isLoop ? { text: 'the uplink leads to the gateway itself', isCertain: true } : null;
  }

  /** Only an answer of the operator proves the way: a wrong broker may accept the site too. */
  hasHeard(operator?: Author): boolean {
    const uplink = this.parts.uplink();
    if (uplink === null) return false;
    return operator?.via === 'uplink' ? uplink.hasAnswered(operator, this.since.ms) : uplink.isReachable;
  }

  workProblem(): HealthProblem | null {
    if (this.allowsLockout) return null;
    const certain = this.obstacle ?? this.newDrop();
    const [refusal] = this.refusals.values();
    const problem = certain === null ? (refusal ?? this.absence()) : { text: certain, isCertain: true };
    return problem && { ...problem, text: `${problem.text} (--allow-lockout accepts that)` };
  }

  stop(hasPassed: boolean): void {
    this.unfollow();
    this.ended(hasPassed);
  }

  private now(): HealthWatch['since'] {
    const { clock, metrics } = this.parts;
    return { ms: clock.mono(), flow: flowOf(this.parts), drops: HARMS.map((reason) => metrics.drops.count(reason)) };
  }

  private newDrop(): string | null {
    const { drops } = this.parts.metrics;
    const isNew = (reason: DropCause, i: number): boolean =>
      drops.count(reason) > this.since.drops[i] && !this.baseline.drops.includes(reason);
    const reason = HARMS.find(isNew);
    const topic = reason && drops.latest().find((drop) => drop.reason === reason)?.topic;
    return reason === undefined ? null : `messages on ${topic} are dropped: ${DROP_REASONS[reason].text}`;
  }

  private absence(): HealthProblem | null {
    const { parts, baseline, awaited } = this;
    const waiting = (text: string): HealthProblem => ({ text, isCertain: false });
    if (awaited.size > 0)
      return waiting(`${named([...awaited.keys()].map((clientId) => ({ clientId })))} did not return`);
    const peers = peersOf(parts);
    // A peer may return through another bridge or proxy of the same kind.
    const kindOf = (key: string): string => /^(?:proxy|bridges\.nng\.\w+)\./.exec(key)?.[0] ?? '';
    const gained = (kind: string): number =>
      Object.keys(peers).reduce(
        (sum, key) => sum + (key.startsWith(kind) ? Math.max(0, peers[key] - (baseline.peers[key] ?? 0)) : 0),
        0,
      );
    const short = this.disturbed.find((key) => (peers[key] ?? 0) + gained(kindOf(key)) < (baseline.peers[key] ?? 0));
    if (short !== undefined) return waiting(`the peers of ${short} did not return`);
    const [then, now] = [this.since.flow, flowOf(parts)];
    const isDue = (now.received - then.received) * baseline.forwardedShare >= DUE_MESSAGES;
    const forwarded = forwardedSince(then, now);
    if (isDue && forwarded === 0) return waiting('no bridge forwards the messages of its clients');
    const fallsBehind =
      then.backlog <= DUE_MESSAGES && now.backlog - then.backlog > Math.max(DUE_MESSAGES, forwarded / 2);
    const isTooSlow = fallsBehind && parts.uplink()?.isReachable === true;
    return isTooSlow ? waiting('the uplink does not keep up with the messages of its clients') : null;
  }

  /** A connected client keeps the limits that it was granted, and would lose its next connection over new ones. */
  private followMessages(before: Config, after: Config): void {
    const broker = this.parts.broker();
    const [fitted, fits] = [before, after].map((config) => {
      const limits = sessionLimits(config);
      return (listener: string, qos: number, bytes: number): boolean =>
        qos <=
          mostQos(
            limits,
            config.listeners.find(({ name }) => name === listener),
          ) && bytes <= (limits.maxPacketSize || bytes);
    });
    const take = ({ source, topic, message }: MessagePath): void => {
      const client = source.startsWith('client:') ? broker.client(source.slice('client:'.length)) : undefined;
      if (client === undefined || message === null) return;
      const facts = [client.listener, message.qos, message.bytes + topic.length] as const;
      if (fitted(...facts) && !fits(...facts))
        this.obstacle ??= `client ${client.clientId} publishes on ${topic} with a QoS or a size above the new limits`;
    };
    const hasRoom = (): boolean => this.obstacle === null;
    this.unfollow = broker.follow?.({ topicFilter: null, parties: null, hasRoom, take }) ?? (() => {});
  }
}

/** Identifies a device even if its client id changes: the user name and the address without the port. */
export function loginOf({ username, remote }: Pick<ClientView, 'username' | 'remote'>): string {
  return `${username ?? ''}@${remote.replace(/:\d+$/, '')}`;
}

export function breaksLimit(event: BrokerEvent): boolean {
  return event.kind === 'disconnected' && LIMITS.includes(event.reasonCode);
}

export function connectedClients({ broker }: HealthParts): ClientView[] {
  return [...broker().clients()].filter(({ connected }) => connected);
}

export function peersOf({ bridges, config, metrics }: HealthParts): Record<string, number> {
  const counts = [
    ...bridges().flatMap(({ type, name, peers }) =>
      type === 'mqtt' ? [] : [[`bridges.nng.${type}.${name}`, peers.length]],
    ),
    ...config().proxy.map(({ name }) => [
      `proxy.${name}`,
      metrics.value('tidegate_proxy_active', { proxy: name }) ?? 0,
    ]),
  ];
  return Object.fromEntries(counts.filter(([, count]) => count !== 0));
}

export function proxiesIn(peers: Baseline['peers']): string[] {
  return Object.keys(peers).flatMap((key) => (key.startsWith('proxy.') ? key.slice('proxy.'.length) : []));
}

export function flowOf({ broker, config, metrics }: HealthParts): MessageFlow {
  const queues = [...broker().queues.all()].filter(({ name }) => name.startsWith('mqtt:'));
  const uplink = uplinkOf(config());
  // Messages wait for a batch on purpose.
  const prompt = uplink?.batch ? undefined : queues.find(({ name }) => name === `mqtt:${uplink?.name}`);
  return {
    received: metrics.value('tidegate_publish_received_total') ?? 0,
    offered: new Map(queues.map(({ name, totals }) => [name, totals.offered - totals.inherited])),
    backlog: prompt?.length ?? 0,
  };
}

export function forwardedSince(then: MessageFlow, now: MessageFlow): number {
  return [...now.offered].reduce((sum, [name, count]) => sum + Math.max(0, count - (then.offered.get(name) ?? 0)), 0);
}

/** Which of them need a restart is left open. */
function changesOf(before: Config, after: Config): Change[] {
  return diffConfig({ config: before, tree: {} }, { config: after, tree: {} });
}

function uplinkOf({ site, bridges }: Config): MqttBridgeConfig | undefined {
  return bridges.mqtt.find(({ name }) => name === site?.bridge);
}

function incomingBytes(config: Config): number {
  const limits = [config.mqtt.maxPacketSize, uplinkOf(config)?.connProperties.maximumPacketSize];
  return Math.min(...limits.map((limit) => limit || Number.POSITIVE_INFINITY));
}
