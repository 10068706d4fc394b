// The callbacks that the owner of an SP socket registers: the common base of both drivers' sockets.
import { errorText } from '../base/errors.ts';
import type { FlowLabel } from '../base/flow/fair-backlog.ts';
import { noStats, type OnMessage, type PipeView, type SpEvent, type SpSocket, type SpStats } from './sp.ts';

function ignore(): void {}

export abstract class SocketHandlers {
  readonly stats: SpStats = noStats();
  protected handler: OnMessage = ignore;
  protected tell: (event: SpEvent) => void = ignore;
  protected room: () => void = ignore;

  abstract send(...message: Parameters<SpSocket['send']>): boolean;

  sendMany(head: Uint8Array, source: Uint8Array, spans: Int32Array, count: number, label?: FlowLabel): number {
    for (let i = 0; i < count; i++) if (!this.send(head, source, spans[2 * i], spans[2 * i + 1], null, label)) return i;
    return count;
  }

  onMessage(handler: OnMessage): void {
    this.handler = handler;
  }

  onEvent(handler: (event: SpEvent) => void): void {
    this.tell = handler;
  }

  onRoom(handler: () => void): void {
    this.room = handler;
  }

  /** Reports that a handler has thrown on a message from this peer. */
  handlerFailed({ url, remote }: PipeView, error: unknown): void {
    this.stats.refused++;
    this.tell({ kind: 'refused', url, remote, reason: 'internal-error', error: errorText(error) });
  }
}
