// Rate-limits one client's publishes according to its quotas. Placed in front of publish.ts only if such a quota
// applies. Prefers back-pressure: a client over its rate is paused until it is within it.

import type { SharedBytes } from '../../../base/bytes/shared-bytes.ts';
import { ProtocolError } from '../../../base/errors.ts';
import type { Frame } from '../../../mqtt/codec/codec.ts';
import { MESSAGE_RATE_TOO_HIGH, QUOTA_EXCEEDED } from '../../../mqtt/reason.ts';
import type { Usage } from '../../policy/policy.ts';
import { RELAX_MS, refusals } from '../quotas.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { type Inbound, WAIT } from './publish.ts';

/** The shortest possible PUBLISH. */
const LEAST_BYTES = 5;
/** Polling interval while the in-flight quota is full. */
const LOOK_MS = 20;
/** Dropping takes time too: after this many drops within RELAX_MS, the client is paused for that long. */
const MOST_DROPS = 500;
/** A dropped message counts once per this many bytes. */
const DROP_BYTES = 1024;

/** A handler of PUBLISH packets: Inbound (publish.ts), a Throttle in front of it, or Served, which picks one. */
export interface PublishTaker {
  publish(buffer: Buffer, frame: Frame, end: number, shared: SharedBytes | null): number;
  readonly waiting: Promise<unknown> | null;
  backpressure(): Promise<void> | null;
}

export class Throttle implements PublishTaker {
  private readonly core: Core;
  private readonly session: Session;
  private readonly inner: Inbound;
  private readonly scopes: readonly Usage[];
  private readonly member = (): number => this.inner.inflight;
  private pause: Promise<void> | null = null;
  private wake: (() => void) | null = null;
  /** The current publish was charged before it waited, so that waiting clients are served in order. */
  private prepaid = false;
  /** Monotonic time until which the client is paused for exceeding a quota, in milliseconds. */
  private relaxUntilMs = 0;
  private drops = 0;
  private dropsUntilMs = 0;

  constructor(core: Core, session: Session, inner: Inbound, scopes: readonly Usage[]) {
    this.core = core;
    this.session = session;
    this.inner = inner;
    this.scopes = scopes;
    for (const scope of scopes) scope.members.add(this.member);
    // A delay of ours must not get a client disconnected.
    inner.delays = !scopes.some((scope) => scope.limitsInflight && scope.action === 'disconnect');
  }

  publish(buffer: Buffer, frame: Frame, end: number, shared: SharedBytes | null): number {
    const nowMs = this.core.clock.mono();
    const qos = (buffer[frame.packetStart] >> 1) & 3;
    this.pause = null;
    if (nowMs < this.relaxUntilMs) return this.rest(this.relaxUntilMs - nowMs);
    const waitMs = this.waitMs(qos, nowMs);
    if (waitMs < 0) return this.drop(buffer, frame, nowMs);
    if (waitMs > 0) {
      if (!this.prepaid) for (const scope of this.scopes) scope.charge(1, 0);
      this.prepaid = true;
      return this.rest(waitMs);
    }
    const paid = this.prepaid ? 1 : 0;
    let room = Number.POSITIVE_INFINITY;
    for (const scope of this.scopes) room = Math.min(room, scope.room(nowMs) * LEAST_BYTES, scope.roomBytes(nowMs));
    // Packets in a run are not checked individually, so limit its size to what the quota allows.
    const most = Math.max(frame.end, frame.packetStart + room);
    const before = this.session.messagesIn;
    const refused = refusals(this.session);
    const next = this.inner.publish(buffer, frame, Math.min(end, most), shared);
    if (next === WAIT) return WAIT;
    this.prepaid = false;
    if (refusals(this.session) > refused) this.relaxUntilMs = nowMs + RELAX_MS;
    for (const scope of this.scopes) scope.charge(this.session.messagesIn - before - paid, next - frame.packetStart);
    if (this.inner.inflight === 0) return next;
    for (const scope of this.scopes) {
      scope.members.add(this.member);
      if (qos > 0 && scope.inflightFull()) this.core.journal.hurry();
    }
    return next;
  }

  get waiting(): Promise<unknown> | null {
    return this.pause ?? this.inner.waiting;
  }

  backpressure(): Promise<void> | null {
    return this.inner.backpressure();
  }

  /** Call when the connection closes or the quotas change. */
  close(): void {
    for (const scope of this.scopes) scope.members.delete(this.member);
    this.inner.delays = true;
    this.wake?.();
  }

  // ---- inside

  /** Returns the milliseconds to wait, or -1 to drop the message. Throws ProtocolError to disconnect. */
  private waitMs(qos: number, nowMs: number): number {
    let longest = 0;
    for (const scope of this.scopes) {
      const isFull = qos > 0 && scope.inflightFull();
      const ms = Math.max(this.prepaid ? 0 : scope.publishMs(nowMs), isFull ? LOOK_MS : 0);
      if (ms === 0) continue;
      const what = isFull ? 'inflight' : scope.exceeded(nowMs);
      if (scope.action === 'disconnect') {
        scope.count(what, 'refused');
        const code = isFull ? QUOTA_EXCEEDED : MESSAGE_RATE_TOO_HIGH;
        throw new ProtocolError(code, isFull ? 'too many messages in flight' : 'message rate exceeded');
      }
      if (scope.action === 'drop' && qos === 0) {
        scope.count(what, 'dropped');
        return -1;
      }
      scope.count(what, 'delayed');
      longest = Math.max(longest, ms);
    }
    return longest;
  }

  private drop(buffer: Buffer, frame: Frame, nowMs: number): number {
    if (nowMs >= this.dropsUntilMs) {
      this.drops = 0;
      this.dropsUntilMs = nowMs + RELAX_MS;
    }
    this.drops += Math.ceil((frame.end - frame.packetStart) / DROP_BYTES);
    if (this.drops >= MOST_DROPS) this.relaxUntilMs = nowMs + RELAX_MS;
    return this.inner.skip(buffer, frame);
  }

  /** Pauses for `ms` and returns WAIT. */
  private rest(ms: number): number {
    for (const scope of this.scopes) scope.waiting++;
    this.pause = new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        if (this.wake !== done) return;
        this.wake = null;
        for (const scope of this.scopes) scope.waiting--;
        resolve();
      };
      const timer = this.core.clock.after(ms, done);
      this.wake = done;
    });
    return WAIT;
  }
}
