// QoS 1 and 2 to one connection of a stored session of a shared broker. Its queue in Redis is the only source, so order
// holds wherever messages were published; a packet id is stored before its PUBLISH leaves, and PUBREC before PUBREL
// [MQTT-4.3.3-1]. Made by sessions.ts. Any failure closes the connection: the next one starts from what Redis has.
import { errorText } from '../../base/errors.ts';
import { encodePacket } from '../../codec/packet.ts';
import { encodePublish } from '../../codec/publish.ts';
import { PUBREL } from '../../mqtt/packet.ts';
import type { Core } from '../../session/session.ts';
import type { Front } from './front.ts';
import { asBuffer } from './packets.ts';
import type { Owner, Queues, SentMessage } from './queues.ts';
import type { AedesSession } from './session.ts';

/** Messages in flight at most, also where no limit is configured: Redis reads them all in one step at CONNECT. */
const MOST_INFLIGHT = 1000;
/** Retained messages that wait before their search is paused. */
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
  /** The queue may hold something. */
  private due = true;
  private readonly inflight: Set<number>;
  /** What an earlier connection has left open, until it is sent again. */
  private readonly resend: Map<number, SentMessage>;
  private readonly retained: { readonly topic: string; readonly resume: (() => void) | null }[] = [];

  constructor(parts: OutboxParts, open: readonly SentMessage[]) {
    this.parts = parts;
    this.resend = new Map(open.map((sent) => [sent.packetId, sent]));
    this.inflight = new Set(this.resend.keys());
  }

  /** CONNACK has left: what is open goes again [MQTT-4.4.0-1], then the queue. */
  start(): void {
    this.state = 'filling';
    this.guard(this.send([...this.resend.values()], true).then(() => this.fill()));
    this.resend.clear();
  }

  /** Something has been queued. */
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

  /** PUBREC. Resolves when PUBREL may leave. */
  async received(packetId: number): Promise<void> {
    this.resend.delete(packetId);
    if (this.inflight.has(packetId)) await this.parts.queues.acknowledge(this.parts.owner, packetId, true);
  }

  /** PUBACK or PUBCOMP. */
  completed(packetId: number): void {
    if (!this.inflight.delete(packetId)) return;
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
    // After the rest of the chunk that is being read: one call to Redis for all its acknowledgements.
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

  /** Each with its value as it is now, so that none follows a newer one. */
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

  /** null for a message that has expired or may not be read any more; it is counted. */
  private packetOf({ packetId, qos, retain, released, body }: SentMessage, dup: boolean): Buffer | null {
    const { core, session, front } = this.parts;
    if (body !== null && session.mayReceive(body.topic) && (dup || session.qosOf(body.topic) >= 0)) {
      const packet = encodePublish(session.version, { ...body, qos, retain, dup, packetId, properties: null });
      core.delivery.sent++;
      core.delivery.sentBytes += packet.length;
      session.messagesOut++;
      return packet;
    }
    const pubrel = encodePacket(session.version, { type: PUBREL, packetId, reasonCode: 0, properties: null });
    if (released) return pubrel;
    core.delivery[body === null ? 'droppedExpired' : 'droppedForbidden']++;
    session.dropped++;
    // The client may hold the packet id: only PUBREL frees it.
    if (dup && qos === 2) this.guard(this.received(packetId).then(() => front.write(pubrel)));
    else this.completed(packetId);
    return null;
  }
}
