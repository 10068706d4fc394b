// Outgoing QoS 1 and 2 messages for a stored session's connection to a shared broker. The Redis queue is the only
// source, so order is preserved across gateways. A packet id is stored before PUBLISH is sent, and PUBREC before PUBREL
// [MQTT-4.3.3-1]. Made by sessions.ts. Any failure closes the connection; the next one resumes from Redis.
import { errorText } from '../../core/base/errors.ts';
import type { Core } from '../../core/broker/session/session.ts';
import { encodePacket } from '../../core/mqtt/codec/packet.ts';
import { encodePublish } from '../../core/mqtt/codec/publish.ts';
import { PUBREL } from '../../core/mqtt/packet-type.ts';
import type { Front } from './front.ts';
import { asBuffer } from './packets.ts';
import type { Owner, Queues, SentMessage } from './queues.ts';
import type { AedesSession } from './session.ts';

/** Hard limit on in-flight messages, because Redis reads them all in one step at CONNECT. */
const MOST_INFLIGHT = 1000;
/** Number of pending retained messages at which the search pauses. */
const RETAINED_AHEAD = 64;

export interface OutboxParts {
  readonly core: Core;
  readonly queues: Queues;
  readonly owner: Owner;
  readonly session: AedesSession;
  readonly front: Front;
}

export class SharedOutbox {
  private readonly parts: OutboxParts;
  private state: 'connecting' | 'idle' | 'filling' = 'connecting';
  /** The queue may be non-empty. */
  private due = true;
  private readonly inflight: Set<number>;
  /** Unfinished exchanges from the previous connection, to be resent. */
  private readonly resend: Map<number, SentMessage>;
  private readonly retained: { readonly topic: string; readonly resume: (() => void) | null }[] = [];

  constructor(parts: OutboxParts, open: readonly SentMessage[]) {
    this.parts = parts;
    this.resend = new Map(open.map((sent) => [sent.packetId, sent]));
    this.inflight = new Set(this.resend.keys());
  }

  /** Call after CONNACK: resends unfinished exchanges [MQTT-4.4.0-1], then sends the queue. */
  start(): void {
    this.state = 'filling';
    this.guard(this.send([...this.resend.values()], true).then(() => this.fill()));
    this.resend.clear();
  }

  /** Call when a message has been queued. */
  wake(): void {
    this.due = true;
    this.proceed();
  }

  /** Sends the retained message of a topic; `done` when the next one may be offered. */
  offer(topic: string, done: () => void): void {
    const paused = this.retained.length >= RETAINED_AHEAD;
    this.retained.push({ topic, resume: paused ? done : null });
    if (!paused) queueMicrotask(done);
    this.wake();
  }

  /** Handles PUBREC. Resolves when PUBREL may be sent. */
  async received(packetId: number): Promise<void> {
    this.resend.delete(packetId);
    if (this.inflight.has(packetId)) await this.parts.queues.acknowledge(this.parts.owner, packetId, true);
  }

  /** PUBACK or PUBCOMP. */
  completed(packetId: number): void {
    if (!this.inflight.delete(packetId)) return;
    this.parts.session.dequeued();
    this.resend.delete(packetId);
    this.guard(this.parts.queues.acknowledge(this.parts.owner, packetId, false));
    this.proceed();
  }

  // ---- inside

  private guard(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.parts.front.refuse(`the shared broker: ${errorText(error)}`));
  }

  private proceed(): void {
    if (this.state !== 'idle' || !this.due) return;
    this.state = 'filling';
    // Deferred to the end of the current chunk, so that one Redis call covers all its acknowledgements.
    queueMicrotask(() => this.guard(this.fill()));
  }

  private async fill(): Promise<void> {
    const { core, queues, owner, session, front } = this.parts;
    const window = Math.min(core.limits.outbox.inflight || MOST_INFLIGHT, MOST_INFLIGHT);
    while (this.due && this.inflight.size < window && !front.destroyed) {
      const room = window - this.inflight.size;
      this.queueRetained(room);
      this.due = this.retained.length > 0;
      const { left, taken } = await queues.take(owner, room);
      if (left > 0) this.due = true;
      for (const { packetId } of taken) this.inflight.add(packetId);
      session.stored = left + this.inflight.size;
      await this.send(taken, false);
    }
    this.state = 'idle';
  }

  /** Queues each topic's current value, so that a stale value never follows a newer one. */
  private queueRetained(count: number): void {
    const { core, queues, owner, session } = this.parts;
    for (const { topic, resume } of this.retained.splice(0, count).reverse()) {
      if (resume !== null) queueMicrotask(resume);
      const found = core.router.retained(topic).next();
      if (found.done === true) continue;
      const qos = Math.min(found.value.qos, session.qosOf(topic));
      if (qos > 0) this.guard(queues.prepend(owner, topic, asBuffer(found.value.payload), qos));
    }
  }

  /** Resolves when the connection has taken the bytes. */
  private async send(all: readonly SentMessage[], dup: boolean): Promise<void> {
    const { front, session } = this.parts;
    if (front.destroyed) return;
    const packets = all.flatMap((sent) => this.packetOf(sent, dup) ?? []);
    session.inflight = this.inflight.size;
    if (packets.length > 0) await new Promise((resolve) => front.write(Buffer.concat(packets), resolve));
  }

  /** Returns null and counts a drop if the message has expired or is no longer permitted. */
  private packetOf({ packetId, qos, retain, released, body }: SentMessage, dup: boolean): Buffer | null {
    const { core, session, front } = this.parts;
    if (body !== null && session.mayReceive(body.topic) && (dup || session.qosOf(body.topic) >= 0)) {
      const topic = session.nameOf(body.topic);
      const packet = encodePublish(session.version, { ...body, topic, qos, retain, dup, packetId, properties: null });
      core.delivery.sent++;
      core.delivery.sentBytes += packet.length;
      session.messagesOut++;
      return packet;
    }
    const pubrel = encodePacket(session.version, { type: PUBREL, packetId, reasonCode: 0, properties: null });
    if (released) return pubrel;
    core.delivery[body === null ? 'droppedExpired' : 'droppedForbidden']++;
    core.drops.report(body === null ? 'expired' : 'forbidden', body?.topic ?? '', '', `client:${session.clientId}`);
    session.dropped++;
    // The client may hold the packet id: only PUBREL frees it.
    if (dup && qos === 2) this.guard(this.received(packetId).then(() => front.write(pubrel)));
    else this.completed(packetId);
    return null;
  }
}
