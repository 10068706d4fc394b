// The line of a bridge: its one connection to the remote broker, from the dial to its end, again and again. It runs
// opening.ts, which decides how each connection opens. reconnect.ts decides when and where it is dialled.
import { errorText } from '../../../core/base/errors.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import type { BridgeState, EndpointStatus } from '../../../core/bridge/bridge.ts';
import { BRIDGE_METRICS } from '../../../core/bridge/counters.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { MqttBridgeOptions, MqttParts } from '../options.ts';
import {
  connectPacket,
  maxIncomingBytes,
  refusedWillAdvice,
  remoteTarget,
  standInId,
  unansweredText,
  willAdvice,
} from './connect.ts';
import { type ConnectionEnd, type ConnectionEvents, type LineState, RemoteConnection } from './connection.ts';
import { certificateDoubt, isLockout } from './lockout.ts';
import type { RemoteNotes } from './notes.ts';
import {
  firstOpening,
  type LoginForm,
  loginForms,
  type OpeningEvent,
  type OpeningState,
  type ProvenForm,
  step,
} from './opening.ts';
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
  /** Whether the remote's session may hold a message that the bridge has begun to send. */
  readonly isResending: boolean;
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
  /** Monotonic time at which the connection is to be replaced. */
  renewMs = Number.POSITIVE_INFINITY;
  private readonly user: LineUser;
  private readonly parts: MqttParts;
  private readonly session: RemoteSession;
  private readonly labels: { readonly bridge: string; readonly type: 'mqtt' };
  private readonly reconnector: Reconnector;
  private readonly notes: RemoteNotes;
  /** By the URL of the server. */
  private readonly openings = new Map<string, OpeningState>();
  private connection: RemoteConnection | null = null;
  /** What follows the attempt or the connection that has just ended. */
  private next: OpeningState['next'] = 'later';
  private watch: WindowWatch | null = null;
  /** Each warning is logged once. */
  private readonly warnings = new Set<string>();

  constructor(user: LineUser, parts: MqttParts, session: RemoteSession, notes: RemoteNotes) {
    const { options } = user;
    this.user = user;
    this.parts = parts;
    this.session = session;
    this.notes = notes;
    this.labels = { bridge: options.name, type: 'mqtt' };
    this.state = {
      timeoutScale: { timeouts: 0 },
      sizes: new SizeSuspicion(),
      sentBytes: parts.metrics.cell(BRIDGE_METRICS.wireSent, this.labels),
      receivedBytes: parts.metrics.cell(BRIDGE_METRICS.wireReceived, this.labels),
    };
    this.reconnector = new Reconnector(options, parts, this);
  }

  /** The current server; may hold a secret. */
  get url(): string {
    return this.reconnector.url;
  }

  /** That of the current connection, or of the next attempt. */
  get form(): LoginForm {
    return this.opening.forms[this.opening.index];
  }

  /** Set while the remote's window makes the queue grow. */
  get problem(): string | null {
    const { watch } = this;
    if (this.link === null || watch?.makesQueueGrow !== true) return null;
    const limit = `the remote broker allows only ${watch.receiveMaximum} messages in flight`;
    const cure = 'raise its Receive Maximum (max_inflight_messages in mosquitto), or write proto_ver = 4';
    return `the queue grows, because ${limit}; ${cure}`;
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
    return this.reconnector.again(mended, this.next);
  }

  /** Dials the successor of a connection that was due to be replaced. Call after hangUp(). */
  renew(): void {
    this.step({ kind: 'lost' });
    this.reconnector.again(true, 'later');
  }

  /** Call periodically while connected. */
  review(nowMs: number, sender: SenderCounts | null): void {
    const { watch, link } = this;
    if (link === null || sender === null || watch === null) return;
    watch.tick(nowMs, sender, link.roundTripMs);
    if (watch.isTooSmall) this.warn('MQB-WINDOW', { receive_maximum: watch.receiveMaximum }, { queued: sender.length });
  }

  /** Says that the remote does not grant a wish. */
  fellBack(fields: Readonly<Record<string, unknown>>): void {
    this.warn('MQB-FALLBACK', { server: maskUrl(this.url), ...fields });
  }

  dialled(socket: Connection): void {
    const { parts, user, url } = this;
    const { options } = user;
    const { form } = this;
    const { phase } = this.opening;
    const usesStandIn = phase === 'stand-in';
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
      const clientId = usesStandIn ? standInId(options) : user.clientId;
      const login = { ...this.optionsOfForm, ...credentials };
      const connect = connectPacket(login, clientId, maxIncomingBytes(options), form);
      const cleanStart = form.cleanStart || phase === 'discarding';
      connection.start({ ...connect, cleanStart, will: usesStandIn ? null : connect.will });
    } catch (error) {
      connection.close(0);
      this.ended({ kind: 'refused', reason: errorText(error), reasonCode: 0 });
    }
    parts.turn.leave();
  }

  undialled(state: 'retrying' | 'error', reason: string): void {
    this.next = 'later';
    this.user.unconnected(state, reason, false);
  }

  private get opening(): OpeningState {
    const { url, openings, session } = this;
    const opening = openings.get(url) ?? firstOpening(this.user.options, this.readProven(), session.isKnown);
    openings.set(url, opening);
    return opening;
  }

  private step(event: OpeningEvent): void {
    const before = this.opening;
    const after = step(before, event);
    this.openings.set(this.url, after);
    if (after.proven !== before.proven)
      this.notes.set(this.formKey, JSON.stringify([wishesOf(after.options), after.proven]));
  }

  private get formKey(): string {
    return `form ${maskUrl(this.url)}`;
  }

  private readProven(): ProvenForm | null {
    const [wishes, proven] = JSON.parse(this.notes.get(this.formKey) ?? '[]') as [string?, ProvenForm?];
    return wishes === wishesOf(this.user.options) ? (proven ?? null) : null;
  }

  private get optionsOfForm(): MqttBridgeOptions {
    return { ...this.user.options, cleanStart: this.form.cleanStart };
  }

  private get identity(): string {
    return `${this.user.clientId} ${this.url}`;
  }

  private warn(id: 'MQB-FALLBACK' | 'MQB-WINDOW', fields: object, more: object = {}): void {
    const text = JSON.stringify([id, fields]);
    if (!this.warnings.has(text)) this.parts.log('warn', id, { ...this.labels, ...fields, ...more });
    this.warnings.add(text);
  }

  private opened(connection: RemoteConnection, present: boolean): void {
    const { reconnector, session, identity } = this;
    this.step({ kind: 'accepted', present, isOurs: session.mayBe(identity), nowMs: this.parts.clock.now() });
    const { terms, index } = this.opening;
    if (terms === null) {
      this.hangUp();
      reconnector.redial();
      return;
    }
    reconnector.opened();
    session.opened(identity, terms.isResumed);
    connection.use(terms);
    this.link = connection;
    this.watch = connection.receiveMaximum === null ? null : new WindowWatch(connection.receiveMaximum);
    if (index > 0) this.fellBack(this.formFields);
    this.user.connected(connection);
  }

  /** The form for the log. `check` cannot know that a remote lacks MQTT 5, so its advice is given here. */
  private get formFields(): Record<string, unknown> {
    const { version, bridgeBit, cleanStart } = this.form;
    const fields = { proto_ver: version, bridge_bit: bridgeBit, clean_start: cleanStart };
    if (version === 5 || this.user.options.subscription.every(({ retain }) => retain !== null)) return fields;
    return { ...fields, advice: 'in each subscription, write retain = false for commands, or true for setpoints' };
  }

  private ended(end: ConnectionEnd): void {
    const { link } = this;
    this.connection = this.link = null;
    if (link === null) this.unopened(end);
    else {
      this.step({ kind: 'lost' });
      this.next = 'later';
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
    const connect = connectPacket(this.optionsOfForm, user.clientId, 0, form);
    const refusal = kind === 'refused' ? refusedWillAdvice(connect, reasonCode) : '';
    const advice = unexplained ? willAdvice(connect, options) : refusal;
    const certain = doubt?.certain === true || isLockout(reasonCode) || (kind === 'version' && !hasLowerForm);
    this.step({ kind: 'failed', end: kind, mayWait: this.session.mayHold(this.identity) || user.isResending });
    this.next = this.opening.next;
    if (this.next !== 'prompt' && (certain || (doubt !== null && options.tls?.cert)))
      this.reconnector.lockedOut(certain);
    const text = end.foreign ?? unansweredText(end, options, form, doubt) + advice;
    user.unconnected(transient ? 'retrying' : 'error', text, true);
  }
}

/** A proven form holds only as long as these stay the same. */
function wishesOf(options: MqttBridgeOptions): string {
  const forms = loginForms(options).map((form) => `${form.version}${+form.bridgeBit}${+form.cleanStart}`);
  return [options.clientId, ...forms].join(' ');
}
