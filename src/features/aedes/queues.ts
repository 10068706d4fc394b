// Session queues and open exchanges in Redis: typed wrappers for scripts.ts. Made by redis.ts. Replaces those of
// aedes-persistence-redis, which are not atomic and keep one packet id for all receivers. Calls reach Redis in order. A
// rejected call may still have been executed.
import { randomUUID } from 'node:crypto';
import type { Identity } from '../../core/auth/auth.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { EnginePacket, Redis } from './parts.ts';
import { SCRIPTS } from './scripts.ts';

/** Payload bytes after which take() stops. */
const TAKE_BYTES = 1 << 20;
const RETAIN = 4;

/** A connection as the owner of a session. */
export interface Owner {
  readonly clientId: string;
  /** Unique among all gateways. */
  readonly token: string;
}

/** A QoS 1 or 2 message of a stored session on its way to Redis. */
export interface Ticket {
  readonly owner: Owner;
  /** Per-connection sequence number, from 1. Nothing is stored after a gap [MQTT-4.6.0-5]. */
  readonly number: number;
  /** Stored with the message; 0 at QoS 1. */
  readonly packetId: number;
  stored: boolean;
}

/** A message whose packet id is stored. */
export interface SentMessage {
  readonly packetId: number;
  readonly qos: Qos;
  readonly retain: boolean;
  /** PUBREC has been received. */
  readonly released: boolean;
  /** null once released or expired. */
  readonly body: { readonly topic: string; readonly payload: Buffer } | null;
}

/** A session's open exchanges: packet ids awaiting the client's PUBREL, and sent messages in order. */
export interface Open {
  readonly received: readonly number[];
  readonly sent: readonly SentMessage[];
}

export interface Published {
  readonly packet: EnginePacket;
  readonly ticket: Ticket | null;
  /** The topic's new retained message; an empty payload deletes it. null = no change. */
  readonly retained: EnginePacket | null;
}

type SentReply = [packetId: number, serial: number, flags: number, topic: Buffer | null, payload: Buffer];
type OtherUser = [user: Buffer, listener: Buffer];
type ClaimReply = [received: Buffer[], sent: SentReply[]] | OtherUser | null;
type Argument = string | number | Buffer;

const NOBODY: Owner = { clientId: '', token: '' };

function isOtherUser(reply: NonNullable<ClaimReply>): reply is OtherUser {
  return Buffer.isBuffer(reply[0]);
}

function sentOf([packetId, , flags, topic, payload]: SentReply): SentMessage {
  const body = topic === null ? null : { topic: topic.toString(), payload };
  return { packetId, qos: (flags & 3) === 1 ? 1 : 2, retain: flags >= RETAIN, released: flags === 0, body };
}

export class Queues {
  private readonly redis: Redis;
  private readonly encode: (value: object) => Buffer;
  private readonly keepSeconds: number;

  /**
   * @param encode MessagePack encoder compatible with the emitter and the persistence
   * @param keepSeconds lifetime of queued messages, 0 = unlimited
   */
  constructor(redis: Redis, encode: (value: object) => Buffer, keepSeconds: number) {
    this.redis = redis;
    this.encode = encode;
    this.keepSeconds = keepSeconds;
    for (const [name, lua] of Object.entries(SCRIPTS))
      redis.defineCommand(`tidegate_${name}`, { numberOfKeys: 0, lua });
  }

  /**
   * Takes a session over, or discards it (`clean`); null when it belongs to another user.
   * @param owns whether the client is the user who stored the session under other names
   */
  async claim(
    owner: Owner,
    client: Identity,
    owns: (stored: Identity) => boolean,
    clean: boolean,
  ): Promise<Open | null> {
    const user = JSON.stringify([client.username, client.realm ?? '']);
    for (let verdict: Argument[] = ['', 0]; ; ) {
      const reply = await this.run<ClaimReply>('claim', owner, [user, client.listener, +clean, ...verdict]);
      if (reply === null) return null;
      if (!isOtherUser(reply))
        return { received: reply[0].map(Number), sent: reply[1].sort((a, b) => a[1] - b[1]).map(sentOf) };
      const [username, realm] = JSON.parse(reply[0].toString());
      verdict = [reply[0], +!owns({ ...client, username, realm, listener: reply[1].toString() })];
    }
  }

  /** Discards a session; false if another connection has taken it over. An empty token matches any owner. */
  async end(owner: Owner): Promise<boolean> {
    return (await this.run('end', owner, [])) === 1;
  }

  /**
   * Atomically queues a message for `receivers` (QoS by client id), retains it, stores its packet id and broadcasts it.
   * Returns the receivers skipped because they already hold `limit` messages (0 = no limit).
   */
  async publish(published: Published, receivers: ReadonlyMap<string, Qos>, limit: number): Promise<string[]> {
    const { packet, ticket, retained } = published;
    const name = randomUUID();
    const full = await this.run<Buffer[]>('publish', ticket?.owner ?? NOBODY, [
      ...[ticket?.number ?? 0, ticket?.packetId ?? 0, name, packet.topic, receivers.size > 0 ? packet.payload : ''],
      ...[this.keepSeconds, limit, +(retained !== null)],
      retained === null || retained.payload.length === 0 ? '' : this.encode(retained),
      // The envelope of mqemitter-redis.
      this.encode({ id: name, msg: packet }),
      ...[...receivers].flat(),
    ]);
    if (ticket !== null) ticket.stored = true;
    return full.map(String);
  }

  /** Puts a retained message at the head of the queue. */
  prepend(owner: Owner, topic: string, payload: Buffer, qos: number): Promise<unknown> {
    return this.run('prepend', owner, [qos + RETAIN, randomUUID(), topic, payload, this.keepSeconds]);
  }

  /** Marks up to `count` messages as in flight; `left` remain queued. */
  async take(owner: Owner, count: number): Promise<{ left: number; taken: SentMessage[] }> {
    const [left, taken] = await this.run<[number, SentReply[]]>('take', owner, [count, TAKE_BYTES]);
    return { left, taken: taken.map(sentOf) };
  }

  /** Removes an in-flight message; set `keepId` after PUBREC. */
  acknowledge(owner: Owner, packetId: number, keepId: boolean): Promise<unknown> {
    return this.run('acknowledge', owner, [packetId, +keepId]);
  }

  /** Releases an incoming packet id. */
  release(owner: Owner, packetId: number): Promise<unknown> {
    return this.run('release', owner, [packetId]);
  }

  private run<T>(name: keyof typeof SCRIPTS, { clientId, token }: Owner, more: readonly Argument[]): Promise<T> {
    const commands = this.redis as unknown as Record<string, (values: Argument[]) => Promise<T>>;
    return commands[`tidegate_${name}Buffer`]([clientId, token, ...more]);
  }
}
