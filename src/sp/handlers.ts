// The callbacks that the owner of an SP socket registers: the common base of both drivers' sockets.
import type { OnMessage, SpEvent } from './sp.ts';

function ignore(): void {}

export class SocketHandlers {
  protected handler: OnMessage = ignore;
  protected tell: (event: SpEvent) => void = ignore;
  protected room: () => void = ignore;

  onMessage(handler: OnMessage): void {
    this.handler = handler;
  }

  onEvent(handler: (event: SpEvent) => void): void {
    this.tell = handler;
  }

  onRoom(handler: () => void): void {
    this.room = handler;
  }
}
