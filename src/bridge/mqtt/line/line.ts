// The line of a bridge: its one connection to the remote broker, from the dial to its end, again and again. It runs
// opening.ts, which decides how each connection opens. reconnect.ts decides when and where it is dialled.
import { errorText } from '../../../base/errors.ts';
import { maskUrl } from '../../../base/net/url.ts';
import type { Connection } from '../../../transport/transport.ts';
import type { BridgeState, EndpointStatus } from '../../bridge.ts';
import { BRIDGE_METRICS } from '../../counters.ts';
import type { MqttBridgeOptions, MqttParts } from '../options.ts';
import {
  type ConnectForm,
  connectPacket,
  maxIncomingBytes,
  refusedWillAdvice,
  remoteTarget,
  unansweredText,
  willAdvice,
} from './connect.ts';
import { type ConnectionEnd, type ConnectionEvents, type LineState, RemoteConnection } from './connection.ts';
import { certificateDoubt, isLockout } from './lockout.ts';
import { connectForms, firstOpening, formOf, type OpeningEvent, type OpeningState, step } from './opening.ts';
import { credentialsOf } from './presets.ts';
import { type DialEvents, Reconnector } from './reconnect.ts';
import type { RemoteSession } from './session.ts';
import { SizeSuspicion } from './size-suspicion.ts';
import { type SenderCounts, WindowWatch } from './window-watch.ts';

/** Time allowed for sending DISCONNECT. */
export const GOODBYE_MS = 500;

/** The rest of the bridge, as its line sees it. */
export interface LineUser extends Omit<ConnectionEvents, 'opened' | 'ended'> {
  readonly options: MqttBridgeOptions;
  readonly clientId: string;
  connected(link: RemoteConnection): void;
  /** An open connection has ended. Call again() for the next one. */
  lost(link: RemoteConnection, end: ConnectionEnd): void;
  /** An attempt has failed. Call again() for the next one. */
  unconnected(state: 'retrying' | 'error', reason: string, wasDialled: boolean): void;
}

export class BridgeLine implements DialEvents {
  readonly state: LineState;
  /** The connection, once the remote has accepted it. */
  link: RemoteConnection | null = null;
  /** The bridge is between two connections of different versions, which is no outage. */
  isSwitching = false;
  /** Monotonic time at which the connection is to be replaced. */
  renewMs = Number.POSITIVE_INFINITY;
  private readonly user: LineUser;
  private readonly parts: MqttParts;
  private readonly session: RemoteSession;
  private readonly labels: { readonly bridge: string; readonly type: 'mqtt' };
  private readonly reconnector: Reconnector;
  private opening: OpeningState;
  private connection: RemoteConnection | null = null;
  /** How the last attempt has ended; null if it was not dialled, or was accepted. */
  private refusal: ConnectionEnd | null = null;
  private watch: WindowWatch | null = null;
  private readonly warnings = new Set<'MQB-FALLBACK' | 'MQB-WINDOW'>();

  constructor(user: LineUser, parts: MqttParts, session: RemoteSession) {
    const { options } = user;
    this.user = user;
    this.parts = parts;
    this.session = session;
    this.labels = { bridge: options.name, type: 'mqtt' };
    this.state = {
      timeoutScale: { timeouts: 0 },
      sizes: new SizeSuspicion(),
      sentBytes: parts.metrics.cell(BRIDGE_METRICS.wireSent, this.labels),
      receivedBytes: parts.metrics.cell(BRIDGE_METRICS.wireReceived, this.labels),
    };
    this.reconnector = new Reconnector(options, parts, this);
    this.opening = firstOpening(options, session.isKnown);
  }

  /** The current server; may hold a secret. */
  get url(): string {
    return this.reconnector.url;
  }

  /** That of the next attempt. */
  get form(): ConnectForm {
    return formOf(this.opening, this.url);
  }

  start(): void {
    this.reconnector.dial();
  }

  /** No further connection is dialled. */
  stop(): void {
    this.reconnector.stop();
  }

  endpoints(state: BridgeState, lastError: string | null): EndpointStatus[] {
    return this.reconnector.endpoints(state, lastError, this.connection?.name ?? null);
  }

  /** Ends the connection in good order, so that the remote does not publish the will. */
  hangUp(endsSession = false): void {
    this.connection?.close(GOODBYE_MS, endsSession);
    this.connection = this.link = null;
  }

  /**
   * Schedules the next attempt after a failure, and returns its delay in ms.
   * @param mended the cause is gone, so there is no reason to wait
   */
  again(mended: boolean): number {
    const { refusal } = this;
    this.isSwitching = false;
    if (refusal !== null) this.step({ kind: 'failed', end: refusal });
    const stepsDown = refusal !== null && this.opening.stepsDown;
    return this.reconnector.again(mended, stepsDown, stepsDown && refusal.kind === 'version');
  }

  /** Dials the successor of a connection that was due to be replaced. Call after hangUp(). */
  renew(): void {
    this.isSwitching = this.opening.chosenVersion !== null;
    this.step({ kind: 'replaced' });
    if (this.isSwitching) this.reconnector.redial();
    else this.reconnector.again(true);
  }

  /** Changes to 3.1.1 while the remote's Receive Maximum is too small for the line, and back afterwards. */
  watchWindow(nowMs: number, sender: SenderCounts & { readonly needsFive: boolean }): void {
    const { watch, link } = this;
    const { options } = this.user;
    if (watch === null || link === null || this.opening.chosenVersion !== null) return;
    watch.tick(nowMs, sender, link.roundTripMs);
    if (link.version < 5) {
      // A clean session would miss the commands that come between the two connections.
      const missesCommands = options.cleanStart && (options.subscription.length > 0 || options.transparent);
      if (watch.suffices && !missesCommands) this.step({ kind: 'chosen', version: 5 });
    } else if (watch.isTooSmall) {
      const isFree = options.protoVer === null && options.preset === 'none' && options.timestamps !== true;
      if (isFree && !sender.needsFive) this.step({ kind: 'chosen', version: 4 });
      else if (this.warnings.has('MQB-WINDOW')) return;
      this.warnings.add('MQB-WINDOW');
      const fields = { receive_maximum: watch.receiveMaximum, proto_ver: this.opening.chosenVersion ?? 5 };
      this.parts.log('warn', 'MQB-WINDOW', { ...this.labels, ...fields, queued: sender.length });
    }
    if (this.opening.chosenVersion !== null) this.renewMs = nowMs;
  }

  dialled(socket: Connection): void {
    const { parts, user, url } = this;
    const { options } = user;
    const form = formOf(this.opening, url);
    const connection = new RemoteConnection(socket, form, options, parts, this.state, {
      opened: (present) => this.opened(connection, present),
      message: (publication, flaw) => user.message(publication, flaw),
      acknowledged: (type, packetId, reasonCode) => user.acknowledged(type, packetId, reasonCode),
      writable: () => user.writable(),
      tick: (nowMs) => user.tick(nowMs),
      ended: (end) => this.ended(end),
    });
    const { renewMs, ...credentials } = credentialsOf(options, url, parts.clock.now());
    this.connection = connection;
    this.renewMs = parts.clock.mono() + (renewMs ?? Number.POSITIVE_INFINITY);
    parts.turn.enter();
    try {
      const connect = connectPacket({ ...options, ...credentials }, user.clientId, maxIncomingBytes(options), form);
      connection.start({ ...connect, cleanStart: connect.cleanStart || form.discards });
    } catch (error) {
      connection.close(0);
      this.ended({ kind: 'refused', reason: errorText(error), reasonCode: 0 });
    }
    parts.turn.leave();
  }

  undialled(state: 'retrying' | 'error', reason: string): void {
    this.refusal = null;
    this.user.unconnected(state, reason, false);
  }

  private step(event: OpeningEvent): void {
    this.opening = step(this.opening, this.url, event);
  }

  private opened(connection: RemoteConnection, present: boolean): void {
    const { reconnector, session, user } = this;
    const identity = `${user.clientId} ${this.url}`;
    const { discard } = this.opening.servers[this.url];
    const isUsable = discard === 'done' || connection.version === 5 || (discard === 'due' && !present);
    this.step({ kind: 'accepted', present, isOurs: isUsable && session.opened(identity, present) });
    const { terms } = this.opening;
    this.refusal = null;
    reconnector.opened();
    if (terms === null) {
      this.hangUp();
      reconnector.redial();
      return;
    }
    connection.terms = terms;
    this.link = connection;
    const { version, bridgeBit } = connection;
    const isByChoice = this.startWatch(connection);
    const [best] = connectForms(user.options);
    const isBest = version === best.version && bridgeBit === best.bridgeBit;
    if (!isBest && !isByChoice && !this.warnings.has('MQB-FALLBACK')) {
      this.warnings.add('MQB-FALLBACK');
      const fields = { server: maskUrl(this.url), proto_ver: version, bridge_bit: bridgeBit };
      this.parts.log('warn', 'MQB-FALLBACK', { ...this.labels, ...fields });
    }
    user.connected(connection);
  }

  /** Returns whether the new connection has 3.1.1 because of the remote's window. */
  private startWatch({ version, receiveMaximum }: RemoteConnection): boolean {
    const hasChosenOlder = this.opening.chosenVersion === 4;
    // If the remote has not taken 3.1.1, it is not asked again while this connection lasts.
    const watched = hasChosenOlder === version < 5 ? (receiveMaximum ?? this.watch?.receiveMaximum) : undefined;
    this.watch = watched === undefined ? null : new WindowWatch(watched);
    this.step({ kind: 'chosen', version: null });
    this.isSwitching = false;
    return hasChosenOlder && version < 5;
  }

  private ended(end: ConnectionEnd): void {
    const { link } = this;
    this.connection = this.link = null;
    if (link === null) this.unopened(end);
    else {
      this.step({ kind: 'chosen', version: null });
      this.user.lost(link, end);
    }
  }

  /** An attempt has ended without a session. */
  private unopened(end: ConnectionEnd): void {
    const { form, url, user } = this;
    const { options } = user;
    const hasLowerForm = form.bridgeBit || (form.version === 5 && options.protoVer === null);
    const { kind, reason, reasonCode } = end;
    const nowMs = this.parts.clock.now();
    const doubt = kind === 'closed' ? certificateDoubt(remoteTarget(url, options), reason, nowMs) : null;
    const unexplained = kind === 'closed' && doubt?.certain !== true;
    const transient = unexplained || kind === 'abandoned' || (kind === 'version' && hasLowerForm);
    const connect = connectPacket(options, user.clientId, 0, form);
    const refusal = kind === 'refused' ? refusedWillAdvice(connect, reasonCode) : '';
    const advice = unexplained ? willAdvice(connect, options) : refusal;
    const certain = doubt?.certain === true || isLockout(reasonCode) || (kind === 'version' && !hasLowerForm);
    if (certain || (doubt !== null && options.tls?.cert)) this.reconnector.lockedOut(certain);
    this.refusal = end;
    const text = end.foreign ?? unansweredText(end, options, form, doubt) + advice;
    user.unconnected(transient ? 'retrying' : 'error', text, true);
  }
}
