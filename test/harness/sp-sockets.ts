// SP sockets for tests: a native driver over real transports, and helpers that wait for socket events.

import { BlockPool } from '../../src/core/base/bytes/writer.ts';
import { systemClock } from '../../src/core/base/clock.ts';
import { Turn } from '../../src/core/base/flow/turn.ts';
import { nativeDriver } from '../../src/core/sp/native.ts';
import type { SpDriver, SpEvent, SpOptions, SpSocket } from '../../src/core/sp/sp.ts';
import { MemoryNetwork } from '../../src/core/transport/memory.ts';
import { spTransports } from '../../src/gateway/transports.ts';
import { Conditions } from './wait.ts';

export const SP_DEFAULTS: SpOptions = {
  sendBuffer: 4 << 20,
  overflow: 'drop_oldest',
  recvMaxSize: 16 << 20,
  reconnectMaxMs: 200,
  ipcMode: null,
  ipcGroup: null,
  interface: null,
  tlsServer: null,
  tlsClient: null,
};

export function testDriver(network = new MemoryNetwork(), turn = new Turn()): SpDriver {
  const transports = spTransports(network);
  return nativeDriver({ transports, clock: systemClock, turn, pool: new BlockPool() });
}

/** Records a socket's events and lets tests wait for further ones. */
export class Watch {
  readonly events: SpEvent[] = [];
  readonly bodies: string[] = [];
  private readonly conditions = new Conditions();

  constructor(socket: SpSocket) {
    socket.onEvent((event) => {
      // Views are live objects, so record their current values.
      this.events.push('pipe' in event ? { ...event, pipe: { ...snapshot(event.pipe) } } : event);
      this.conditions.check();
    });
    socket.onMessage((bytes, start, end) => {
      this.bodies.push(Buffer.from(bytes.subarray(start, end)).toString('latin1'));
      this.conditions.check();
    });
  }

  /** Resolves once `done` returns true; checked after each event and message. */
  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  count(kind: SpEvent['kind']): number {
    return this.events.filter((event) => event.kind === kind).length;
  }

  /** Waits for a state of the endpoint with this URL and returns the bound address. */
  async state(url: string, state: string): Promise<string> {
    const found = (): SpEvent | undefined =>
      this.events.findLast((e) => e.kind === 'endpoint' && e.endpoint.url === url && e.endpoint.state === state);
    await this.until(() => found() !== undefined);
    const event = found();
    return event?.kind === 'endpoint' ? (event.endpoint.bound ?? '') : '';
  }

  refused(): string[] {
    return this.events.flatMap((event) => (event.kind === 'refused' ? [event.reason] : []));
  }
}

function snapshot(pipe: SpEvent & { kind: 'pipe-up' } extends { pipe: infer P } ? P : never): typeof pipe {
  const { id, url, remote, since, queuedBytes, messagesSent, messagesReceived, dropped } = pipe;
  return { id, url, remote, since, queuedBytes, messagesSent, messagesReceived, dropped };
}

const NONE = new Uint8Array(0);

export function sendText(socket: SpSocket, text: string): boolean {
  const body = Buffer.from(text, 'latin1');
  return socket.send(NONE, body, 0, body.length);
}
