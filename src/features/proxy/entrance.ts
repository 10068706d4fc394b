// One configured proxy: its listener, rules, limits and connected clients. A reload changes the rules for new clients
// only; the listener is reopened only if its own settings (address, TLS files, etc.) change. Counts survive both.

import { type Timer, within } from '../../core/base/clock.ts';
import { Denials } from '../../core/base/log/denials.ts';
import type { LogFile } from '../../core/base/log/log-file.ts';
import { refusalHint } from '../../core/base/log/refusals.ts';
import { hintFor } from '../../core/mqtt/codec/hint.ts';
import type { Bound, Connection, Listener, Occupancy } from '../../core/transport/transport.ts';
import { type AccessEntry, clientFields, FAULTS } from './access-log.ts';
import { addressFacts } from './connect/facts.ts';
import type { ProxyCells, ProxyHome } from './home.ts';
import { ConnectionCount, KeyedRate } from './limits.ts';
import { PROXY_METRICS as M } from './metrics.ts';
import type { ProxyOptions, ProxyParts } from './proxy.ts';
import { Relay } from './relay.ts';
import { makeRules, type ProxyRules } from './rules.ts';
import { SplitSessions } from './topics/split-sessions.ts';
import type { Pool } from './upstream/pool.ts';

/** Sweep interval, and thus the precision of idle timeouts. */
const SWEEP_MS = 500;
/** A descriptor shortage is logged again only after this long without one. */
const QUIET_MS = 60_000;
const TOO_MANY = 'too many connections from this address';
const TOO_OFTEN = 'too many connects from this address';

export interface EntranceContext {
  readonly parts: ProxyParts;
  pool(name: string): Pool | undefined;
  accessLog(file: string): LogFile | undefined;
}

export class Entrance implements ProxyHome {
  readonly parts: ProxyParts;
  readonly connects = new KeyedRate();
  readonly ratesOfIds = new KeyedRate();
  readonly byClientId = new ConnectionCount();
  readonly byUsername = new ConnectionCount();
  readonly splitSessions = new SplitSessions();
  readonly cells: ProxyCells;
  private readonly occupancy: Occupancy = { open: 0 };
  private readonly byAddress = new ConnectionCount();
  private readonly ratesOfAddresses = new KeyedRate();
  private readonly name: string;
  private readonly context: EntranceContext;
  private rules: ProxyRules;
  /** One for each address; empty = closed. */
  private listeners: readonly Listener[] = [];
  private bound: Bound[] = [];
  private readonly relays = new Set<Relay>();
  private sweeper: Timer | null = null;
  /** Set once it is retired. */
  private onEmpty: (() => void) | null = null;
  /** Monotonic ms of the last descriptor shortage. */
  private shortMs = Number.NEGATIVE_INFINITY;

  constructor(options: ProxyOptions, context: EntranceContext) {
    this.name = options.name;
    this.context = context;
    this.parts = context.parts;
    this.rules = makeRules(options, context.parts.env);
    const labels = { proxy: options.name };
    const { metrics, log, clock } = context.parts;
    const denials = new Denials(log, () => clock.mono());
    for (const status of FAULTS) metrics.cell(M.refused, { ...labels, status: String(status) });
    this.cells = {
      accepted: metrics.cell(M.accepted, labels),
      active: metrics.cell(M.active, labels),
      rewritten: metrics.cell(M.rewritten, labels),
      bytesIn: metrics.cell(M.bytes, { ...labels, direction: 'in' }),
      bytesOut: metrics.cell(M.bytes, { ...labels, direction: 'out' }),
      filtered: {
        publishDenied: metrics.cell(M.filtered, { ...labels, kind: 'publish-denied' }),
        subscribeDenied: metrics.cell(M.filtered, { ...labels, kind: 'subscribe-denied' }),
        foreign: metrics.cell(M.filtered, { ...labels, kind: 'foreign' }),
        logDenial: (action, client, topic) =>
          denials.report(action, client, topic, () => `proxy.${options.name}.filter.${action}`),
      },
      topics: {
        sessions: metrics.cell(M.topicSessions, labels),
        lost: metrics.cell(M.topicLost, labels),
        refused: metrics.cell(M.topicRefused, labels),
        foreign: metrics.cell(M.topicForeign, labels),
      },
    };
  }

  get addresses(): readonly Bound[] {
    return this.bound;
  }

  /** Throws TRANSPORT-BIND or TRANSPORT-TLS. */
  async start(): Promise<void> {
    this.sweeper = this.parts.clock.every(SWEEP_MS, () => this.sweep());
    await this.open();
  }

  /** Applies new rules to future clients. Throws if a new address cannot be bound; the old one is already closed. */
  async update(options: ProxyOptions): Promise<void> {
    const before = this.rules.options;
    this.onEmpty = null;
    this.rules = makeRules(options, this.parts.env);
    if (this.listeners.length === 0 || doorDiffers(before, options)) {
      await this.close();
      await this.open();
    }
  }

  /** Stops accepting; existing sessions continue under their rules. Calls `over` when the last one has ended. */
  async retire(over: () => void): Promise<void> {
    await this.close();
    this.onEmpty = over;
    this.checkEmpty();
  }

  private checkEmpty(): void {
    if (this.onEmpty === null || this.relays.size > 0) return;
    this.sweeper?.cancel();
    const over = this.onEmpty;
    this.onEmpty = null;
    over();
  }

  /** Stops accepting, ends all sessions and waits up to `deadlineMs` for them to close. */
  async stop(deadlineMs: number): Promise<void> {
    this.sweeper?.cancel();
    await this.close();
    const relays = [...this.relays];
    const gone = Promise.all(relays.map((relay) => relay.stop()));
    if (deadlineMs > 0) await within(this.parts.clock, deadlineMs, gone);
    for (const relay of relays) relay.destroy();
  }

  /** The clients that have got through, oldest first. */
  served(): Relay[] {
    return [...this.relays].filter((relay) => relay.isServed);
  }

  pool(name: string): Pool | undefined {
    return this.context.pool(name);
  }

  connackSeen(reasonCode: number): void {
    this.parts.metrics.cell(M.connack, { proxy: this.name, code: String(reasonCode) }).value++;
  }

  /** Logs a client that does not start with CONNECT, with a guess at its protocol. */
  strangerSeen(remote: string, bytes: Buffer): void {
    const hint = hintFor(bytes, 0, bytes.length);
    this.parts.log('warn', 'CON-NOT-MQTT', { remote, proxy: this.name, hint });
  }

  /** Reports a client refused for lack of file descriptors. Logs only the first after a quiet period. */
  outOfDescriptors(): void {
    const { clock, log, transports } = this.parts;
    const nowMs = clock.mono();
    if (nowMs - this.shortMs >= QUIET_MS)
      log('error', 'PXY-DESCRIPTORS', {
        proxy: this.name,
        active: this.relays.size,
        limit: transports.descriptorLimit,
      });
    this.shortMs = nowMs;
  }

  /** Called when a relay has ended. */
  private over(relay: Relay, rules: ProxyRules, entry: AccessEntry): void {
    this.relays.delete(relay);
    this.cells.active.value--;
    this.byAddress.leave(entry.remoteAddress);
    this.record(rules, entry);
    this.checkEmpty();
  }

  private async close(): Promise<void> {
    const { listeners } = this;
    this.listeners = [];
    this.bound = [];
    await Promise.all(listeners.map((listener) => listener.stop()));
  }

  /** Binds all addresses or none. After a failure, the next reload tries again. */
  private async open(): Promise<void> {
    const { host, port, otherBinds } = this.rules.options;
    const opened: Listener[] = [];
    const bound: Bound[] = [];
    try {
      for (const at of [{ host, port }, ...otherBinds]) {
        const listener = this.listen(at.host, at.port);
        bound.push(...(await listener.start()));
        opened.push(listener);
      }
    } catch (error) {
      await Promise.all(opened.map((listener) => listener.stop()));
      throw error;
    }
    this.listeners = opened;
    this.bound = bound;
    for (const { kind, address } of bound) this.parts.log('info', 'PXY-UP', { proxy: this.name, kind, address });
  }

  private listen(host: string, port: number): Listener {
    const { options } = this.rules;
    return this.parts.transports.listen(
      { ...options, host, port },
      {
        accept: (connection) => this.accept(connection),
        reject: (reason, remote, _certificate, hint) => this.rejected(reason, remote, hint),
        admit: (remoteAddress, handshake) => this.admit(remoteAddress, handshake),
        maxConnections: options.maxConnections,
        occupancy: this.occupancy,
        handshakeTimeoutMs: options.prereadTimeoutMs,
        proxyProtocol: options.proxyProtocol,
        proxyProtocolFrom: options.proxyProtocolFrom,
        proxyTls: 'told',
      },
    );
  }

  /** Checks the limits before the costly handshake, which counts towards its address while it lasts. */
  private admit(remoteAddress: string, handshake: { onOver: (() => void) | null }): string | null {
    const refusal = this.refusal(remoteAddress);
    if (refusal !== null) return refusal;
    this.byAddress.enter(remoteAddress, 0);
    handshake.onOver = () => this.byAddress.leave(remoteAddress);
    return null;
  }

  /** Why this address is refused right now; null if it is not. */
  private refusal(remoteAddress: string): string | null {
    if (this.byAddress.full(remoteAddress, this.rules.options.limitConn.perIp)) return TOO_MANY;
    return this.ratesOfAddresses.banned(remoteAddress, this.parts.clock.mono()) ? TOO_OFTEN : null;
  }

  private accept(connection: Connection): void {
    const { rules } = this;
    this.cells.accepted.value++;
    const { limitConn, limitRate } = rules.options;
    const { burst, banMs, perIpPerSecond: perSecond } = limitRate;
    const { remoteAddress } = connection;
    const fits = this.ratesOfAddresses.take(remoteAddress, { perSecond, burst, banMs }, this.parts.clock.mono());
    if (!fits || !this.byAddress.enter(remoteAddress, limitConn.perIp)) {
      connection.destroy();
      this.refusedAtDoor(connection.remote, 503, fits ? TOO_MANY : TOO_OFTEN);
      return;
    }
    const relay: Relay = new Relay(this, rules, connection, (entry) => this.over(relay, rules, entry));
    this.relays.add(relay);
    this.cells.active.value++;
    relay.start();
  }

  /** A connection failed its TLS or PROXY protocol handshake, or the listener is full. */
  private rejected(reason: string, remote: string, hint = refusalHint(reason)): void {
    if (hint) this.parts.log('warn', 'PXY-REFUSED', { proxy: this.name, remote, reason, hint });
    this.cells.accepted.value++;
    if (reason === 'descriptors' || reason === 'accept-EMFILE' || reason === 'accept-ENFILE') this.outOfDescriptors();
    this.refusedAtDoor(remote, statusAtDoor(reason), reason);
  }

  private refusedAtDoor(remote: string, status: AccessEntry['status'], reason: string): void {
    const colon = remote.lastIndexOf(':');
    const remoteAddress = remote.slice(0, Math.max(0, colon)).replace(/^\[|\]$/g, '');
    const remotePort = remote.slice(colon + 1);
    this.record(this.rules, {
      timeMs: this.parts.clock.now(),
      ...clientFields(addressFacts(this.name, remoteAddress, remotePort)),
      rewrittenClientId: null,
      upstreams: [],
      bytesReceived: 0,
      bytesSent: 0,
      sessionMs: 0,
      status,
      reason,
    });
  }

  private record(rules: ProxyRules, entry: AccessEntry): void {
    const { metrics, log } = this.parts;
    const { status, reason } = entry;
    if (status === 200) metrics.cell(M.closed, { proxy: this.name, reason: word(reason) }).value++;
    else {
      metrics.cell(M.refused, { proxy: this.name, status: String(status) }).value++;
      log('debug', 'PXY-REFUSED', { proxy: this.name, remote: entry.remoteAddress, status, reason });
    }
    const { accessLog } = rules.options;
    if (accessLog === null || rules.logLine === null) return;
    this.context.accessLog(accessLog.file)?.write(rules.logLine(entry));
  }

  private sweep(): void {
    const nowMs = this.parts.clock.mono();
    for (const relay of this.relays) relay.sweep(nowMs);
  }
}

/** Access log status for a connection rejected before any MQTT data was read. */
function statusAtDoor(reason: string): AccessEntry['status'] {
  if (
    reason === 'full' ||
    reason === TOO_MANY ||
    reason === TOO_OFTEN ||
    reason === 'descriptors' ||
    reason.startsWith('accept-')
  )
    return 503;
  if (reason === 'proxy-untrusted') return 403;
  return reason === 'silent' || reason === 'gone' ? 200 : 400;
}

/** Converts a reason to a metric label. */
function word(reason: string): string {
  return reason.replaceAll(' ', '-');
}

/** Whether the listener must be reopened. */
function doorDiffers(before: ProxyOptions, after: ProxyOptions): boolean {
  const door = (o: ProxyOptions): string =>
    JSON.stringify([
      o.protocol,
      o.host,
      o.port,
      o.otherBinds,
      o.tls,
      o.tlsNames,
      o.web,
      o.maxConnections,
      o.prereadTimeoutMs,
      o.proxyProtocol,
      o.proxyProtocolFrom,
    ]);
  return door(before) !== door(after);
}
