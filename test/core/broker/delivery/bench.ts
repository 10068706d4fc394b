// One outbox without a broker. The test plays its router, its session and its client, and nothing happens in between.
import { vi } from 'vitest';
import { BlockPool, type ByteSink, Writer } from '../../../../src/core/base/bytes/writer.ts';
import { Drops } from '../../../../src/core/base/drops.ts';
import { Ledger } from '../../../../src/core/base/flow/ledger.ts';
import { Turn } from '../../../../src/core/base/flow/turn.ts';
import {
  type MemberPosition,
  newDeliveryStats,
  type OutboxLimits,
  type OutboxOwner,
  type Peer,
  type Target,
} from '../../../../src/core/broker/delivery/delivery.ts';
import { Outbox } from '../../../../src/core/broker/delivery/outbox.ts';
import { newFrame } from '../../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../../src/core/mqtt/codec/frame.ts';
import { type Message, Publication } from '../../../../src/core/mqtt/message.ts';
import type { Qos, Version } from '../../../../src/core/mqtt/packet.ts';
import { PUBLISH, PUBREL } from '../../../../src/core/mqtt/packet-type.ts';
import type { StoredMessage } from '../../../../src/core/store/store.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { message, ORIGIN } from '../../../harness/journal.ts';
import { type AnyPacket, decodeFrame } from '../../../harness/packets.ts';
import { testQueues } from '../../../harness/queues.ts';
import { LIMITS } from '../../../harness/session-limits.ts';
import { Diary } from '../diary.ts';

/** A clean session ends with its connection, a resumable one with the process. */
export type SessionKind = 'clean' | 'resumable' | 'stored';

/** A message beyond its topic and QoS, and the subscription that it has matched. */
export interface Particulars extends Partial<Pick<Publication, 'retain' | 'expiresAt' | 'promised'>> {
  readonly payloadBytes?: number;
  readonly target?: Partial<Target>;
}

export const SHARE = '$share/g/#';
export const SHARED = { target: { share: SHARE } } as const;

export class OutboxBench {
  readonly outbox: Outbox;
  readonly writer: Writer;
  readonly clock = new FakeClock();
  readonly journal = new Diary();
  readonly ledger = new Ledger();
  readonly stats = newDeliveryStats();
  readonly owner = {
    mayReceive: vi.fn<OutboxOwner['mayReceive']>(() => true),
    redeliver: vi.fn<OutboxOwner['redeliver']>(() => 'taken'),
    roomMade: vi.fn(),
    trouble: vi.fn(),
    later: vi.fn<OutboxOwner['later']>(),
  };
  private readonly drops = new Drops();
  private readonly chunks: Buffer[] = [];
  private readonly packetIds = new Map<string, number>();
  private version: Version = 5;

  constructor(kind: SessionKind, changes: Partial<OutboxLimits> = {}) {
    const { clock, journal, ledger, stats, owner, drops } = this;
    const { queues } = testQueues({ clock, drops, store: journal });
    const options = { clientId: 's', clock, journal, stats, owner, limits: { ...LIMITS.outbox, ...changes } };
    this.outbox = new Outbox(options, kind !== 'clean', { queues, drops, ledger });
    if (kind === 'stored') this.outbox.durable = true;
    const sink: ByteSink = {
      write: (bytes, done) => {
        this.chunks.push(Buffer.from(bytes));
        done();
      },
      cork: () => {},
      uncork: () => {},
    };
    // The turn never ends, so only packets() empties the writer.
    const turn = new Turn();
    turn.enter();
    this.writer = new Writer(turn, new BlockPool(), sink);
  }

  // ---- the session

  /** All connections share the writer, so a packet for an earlier one shows too. */
  connect(peer: Partial<Peer> = {}): this {
    this.version = peer.version ?? 5;
    const limits = { receiveMaximum: 65_535, maximumPacketSize: Number.POSITIVE_INFINITY, topicAliasMaximum: 0 };
    this.outbox.attach({ writer: this.writer, version: this.version, ...limits, ...peer });
    return this;
  }

  /** Loses what the client has not read. */
  reconnect(peer: Partial<Peer> = {}): this {
    this.packets();
    this.outbox.detach();
    return this.connect(peer);
  }

  /** Gives it the queue of an earlier run, which takes a turn to read. */
  restore(...entries: StoredMessage[]): this {
    this.outbox.restore(this.journal.kept('s', entries));
    return this;
  }

  /** Lines up retained messages, but does not pump. */
  subscribe(filter: string, retained: Message[], target: Partial<Target> = {}): void {
    const left = [...retained];
    this.outbox.addReplay({ filter, target: this.target(target), next: () => left.shift() ?? null });
  }

  // ---- the router

  target(changes: Partial<Target> = {}): Target {
    const options = { qos: 2, retainAsPublished: false, subscriptionIdentifiers: null } as const;
    return { receiver: this.outbox, own: null, share: null, order: 0, ...options, ...changes };
  }

  deliver(topic: string, qos: Qos, more: Particulars = {}): Publication {
    const publication = publicationOf(topic, qos, more);
    this.outbox.deliver(publication, this.target(more.target));
    return publication;
  }

  deliverEach(topics: string[], qos: Qos, more: Particulars = {}): void {
    for (const topic of topics) this.deliver(topic, qos, more);
  }

  position(qos: Qos, more: Particulars & { handedOver?: boolean } = {}): MemberPosition {
    return this.outbox.positionFor(publicationOf('t', qos, more), this.target(more.target), more.handedOver ?? false);
  }

  // ---- the client

  /** Counts `bytes` as unsent until catchUp(). */
  stall(bytes = this.outbox.limits.writeBuffer): this {
    this.writer.queuedBytes += bytes;
    return this;
  }

  catchUp(): this {
    this.writer.flush();
    this.writer.queuedBytes = 0;
    this.outbox.pump();
    return this;
  }

  /** Of a message that packets() or sent() has returned. */
  idOf(topic: string): number {
    return this.packetIds.get(topic) ?? 0;
  }

  acknowledge(topic: string): this {
    this.outbox.flight.acknowledge(this.idOf(topic));
    return this;
  }

  // ---- results

  /** What has been written since the last call. */
  packets(): AnyPacket[] {
    this.writer.flush();
    const bytes = Buffer.concat(this.chunks.splice(0));
    const packets: AnyPacket[] = [];
    const frame = newFrame();
    for (let at = 0; at < bytes.length; at = frame.end) {
      if (readFrame(bytes, at, bytes.length, frame, bytes.length) === 0) throw new Error('an unfinished packet');
      const packet = decodeFrame(this.version, bytes, frame, 'server');
      if (packet.type === PUBLISH) this.packetIds.set(packet.topic, packet.packetId);
      packets.push(packet);
    }
    return packets;
  }

  /** packets() in short: "topic", "topic DUP" or "PUBREL 7". */
  sent(): string[] {
    return this.packets().map((packet) => {
      if (packet.type === PUBLISH) return packet.dup ? `${packet.topic} DUP` : packet.topic;
      return packet.type === PUBREL ? `PUBREL ${packet.packetId}` : `type ${packet.type}`;
    });
  }

  /** As "reason topic", oldest first. */
  dropped(): string[] {
    return this.drops
      .latest()
      .map(({ reason, topic }) => `${reason} ${topic}`)
      .reverse();
  }

  /** The topics that were offered to other members of a shared subscription. */
  handedOver(): string[] {
    return this.owner.redeliver.mock.calls.map(([, { topic }]) => topic);
  }
}

export function publicationOf(topic: string, qos: Qos, more: Particulars = {}): Publication {
  const { payloadBytes = 1, retain, expiresAt, promised = false } = more;
  const publication = new Publication(ORIGIN);
  publication.load(message(topic, 'x'.repeat(payloadBytes), { qos, retain, expiresAt }));
  publication.promised = promised;
  return publication;
}
