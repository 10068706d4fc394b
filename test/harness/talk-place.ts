// A native broker with in-memory connections and a fake clock, for conversation.ts.
import type { Access, EnhancedMethod, Identity } from '../../src/core/auth/auth.ts';
import { BlockPool } from '../../src/core/base/bytes/writer.ts';
import { Turn } from '../../src/core/base/flow/turn.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import type { ListenerContext } from '../../src/core/broker/broker.ts';
import { NativeBroker } from '../../src/core/broker/native/engine.ts';
import type { SessionLimits } from '../../src/core/broker/session/session.ts';
import { NOT_AUTHORIZED } from '../../src/core/mqtt/reason.ts';
import { memoryJournal } from '../../src/core/store/memory.ts';
import { memoryPair } from '../../src/core/transport/memory.ts';
import type { Connection } from '../../src/core/transport/transport.ts';
import { absenteesOf } from './absentees.ts';
import { FakeClock } from './clock.ts';
import type { Peer, Place } from './conversation.ts';
import { LIMITS } from './session-limits.ts';
import { turns } from './wait.ts';

/** Default limits; a conversation can override them. */
const TALK_LIMITS: SessionLimits = {
  ...LIMITS,
  maxConnectSize: 1 << 20,
  outbox: { ...LIMITS.outbox, queueBytes: 1 << 20 },
};

/** Two steps, or one when the client says "ok" or "no" at once. */
const TEST_METHOD: EnhancedMethod = {
  name: 'TEST',
  begin: () => ({
    step: (data) => {
      const said = data === null ? '' : Buffer.from(data).toString();
      if (said === 'ok') return { kind: 'accept', data: null, username: 'tester' };
      if (said === 'no') return { kind: 'refuse', reasonCode: NOT_AUTHORIZED, why: 'test' };
      return { kind: 'continue', data: Buffer.from('more?') };
    },
  }),
};

/** Allows everything except secret/. */
const OPEN: Access = {
  realm: '',
  watchLogin: () => () => false,
  vouches: () => true,
  authenticator: {
    authenticate: ({ clientId, username, remoteAddress, listener }) => {
      const identity: Identity = { clientId, username, remoteAddress, listener, claims: null, internal: false };
      return { accepted: true, identity };
    },
  },
  authorizer: {
    version: 1,
    publish: (_, topic) => !topic.startsWith('secret/'),
    subscribe: (_, filter) => !filter.startsWith('secret/'),
    deliver: () => true,
    explain: () => ({ allowed: true, rule: 'test' }),
  },
  enhanced: [TEST_METHOD],
  denyAction: 'ignore',
};

/** Limit overrides; outbox limits are merged individually. */
export type TalkLimits = Partial<Omit<SessionLimits, 'outbox'>> & {
  readonly outbox?: Partial<SessionLimits['outbox']>;
  /** How a denied PUBLISH or SUBSCRIBE is handled. */
  readonly denyAction?: Access['denyAction'];
};

export interface TalkPlace extends Place {
  /** Log lines of level error: internal errors, of which there must be none. */
  readonly errors: string[];
  /** Serves the far end of a connection that the test has made. */
  accept(connection: Connection): void;
  stop(): Promise<void>;
}

/**
 * Starts a broker with the limits of a conversation; all bytes travel in pieces of `chunkBytes`, 0 = as they were
 * written.
 */
export async function talkPlace(limits: TalkLimits = {}, chunkBytes = 0): Promise<TalkPlace> {
  const clock = new FakeClock();
  const errors: string[] = [];
  const { denyAction = 'ignore', outbox, ...others } = limits;
  const access: Access = { ...OPEN, denyAction };
  const listener: ListenerContext = { name: 'test', connectTimeoutMs: 10_000, access: () => access };
  const broker = new NativeBroker({
    clock,
    turn: new Turn(),
    pool: new BlockPool(),
    log: (level, id, fields) => {
      if (level === 'error') errors.push(`${id} ${JSON.stringify(fields)}`);
    },
    metrics: new Metrics(),
    journal: memoryJournal(),
    limits: { ...TALK_LIMITS, ...others, outbox: { ...TALK_LIMITS.outbox, ...outbox } },
    localAccess: () => OPEN,
    absentees: absenteesOf(() => OPEN),
    sys: { version: 'test', intervalMs: 0, more: () => [] },
  });
  await broker.start();
  return {
    open: () => {
      const [near, far] = memoryPair({ chunkBytes });
      const peer = new MemoryPeer(near);
      broker.accept(far, listener);
      return peer;
    },
    accept: (connection) => broker.accept(connection, listener),
    errors,
    advance: (ms) => advance(clock, ms),
    stop: () => broker.stop(0),
  };
}

/** Cover long periods in a few jumps: the broker checks its clients twice a second, which is slow to simulate. */
const JUMP_MS = 250_000;

async function advance(clock: FakeClock, ms: number): Promise<void> {
  await turns(4);
  if (ms <= JUMP_MS) return clock.advanceAsync(ms);
  clock.advance(ms);
  await turns(4);
}

class MemoryPeer implements Peer {
  private readonly connection: Connection;
  private readonly chunks: Buffer[] = [];
  private closed = false;
  private wake: (() => void) | null = null;

  constructor(connection: Connection) {
    this.connection = connection;
    connection.onData((chunk) => this.came(Buffer.from(chunk)));
    connection.onClose(() => this.came(null));
  }

  private came(chunk: Buffer | null): void {
    if (chunk === null) this.closed = true;
    else this.chunks.push(chunk);
    this.wake?.();
    this.wake = null;
  }

  send(bytes: Buffer): void {
    this.connection.write(bytes, () => {});
  }

  async next(): Promise<Buffer | null> {
    for (;;) {
      const chunk = this.chunks.shift();
      if (chunk !== undefined) return chunk;
      if (this.closed) return null;
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
  }

  async drop(): Promise<void> {
    this.connection.destroy(true);
    await turns(4);
  }
}
