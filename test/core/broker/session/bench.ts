// A room whose engine shows the parts that it hands to session/, for tests of one of them.
import { onTestFinished } from 'vitest';
import type { EngineOptions } from '../../../../src/core/broker/base.ts';
import { NativeBroker } from '../../../../src/core/broker/native/engine.ts';
import type { QuotaOptions } from '../../../../src/core/broker/policy/quota.ts';
import type { Client } from '../../../../src/core/broker/session/client.ts';
import type { Core } from '../../../../src/core/broker/session/session.ts';
import { openRoom, type Room, type RoomOptions } from '../room.ts';

export interface SessionBench {
  readonly room: Room;
  readonly core: Core;
  /** The broker's end of the latest connection that is still open. */
  newest(): Client;
}

class OpenEngine extends NativeBroker {
  get parts(): Omit<SessionBench, 'room'> {
    return { core: this.core, newest: () => [...this.connections][this.connections.size - 1] };
  }
}

/** The room stops with the test. */
export async function openBench(options: RoomOptions = {}, more: Partial<EngineOptions> = {}): Promise<SessionBench> {
  const room = await openRoom({ ...options, engine: (parts) => new OpenEngine({ ...parts, ...more }) });
  onTestFinished(() => room.stop());
  return { room, ...(room.broker as OpenEngine).parts };
}

export const WILL = {
  topicName: 'will',
  delayInterval: 0,
  payload: Buffer.from('x'),
  qos: 0,
  retain: false,
  properties: null,
} as const;

/** A quota that limits nothing. */
export const NO_QUOTA: QuotaOptions = {
  name: 'q',
  per: 'client',
  listener: '',
  username: '',
  connects: 0,
  publishes: 0,
  bytes: 0,
  burst: 1,
  subscriptions: 0,
  sessions: 0,
  retained: 0,
  inflight: 0,
  action: 'delay',
};
