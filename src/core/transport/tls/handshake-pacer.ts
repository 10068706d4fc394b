// Paces TLS handshakes. Each costs milliseconds of the event loop inside OpenSSL, as soon as its bytes are read;
// hundreds that arrive together would stop all traffic for seconds. So while many are pending, only a few of their
// sockets are read in each round of the loop.
import type { Socket } from 'node:net';
import type { Server } from 'node:tls';

/** Sockets that are read in one round, besides those just accepted. */
const AT_ONCE = 4;
/** Pauses of a millisecond until each socket has had its turn, at most: silent sockets cannot delay others for long. */
const PAUSES = 200;

/** pause() does not stop a socket below TLS: its handle feeds OpenSSL directly. A closed socket has no handle. */
function control(socket: Socket, method: 'readStart' | 'readStop'): void {
  Reflect.get(socket, '_handle')?.[method]?.();
}

export class HandshakePacer {
  private readonly reading = new Set<Socket>();
  /** The next in turn comes first. */
  private readonly stopped = new Set<Socket>();
  private scheduled = false;
  private roundsSincePause = 0;

  enter(socket: Socket): void {
    this.reading.add(socket);
    socket.once('close', () => this.reading.delete(socket) || this.stopped.delete(socket));
    this.schedule();
  }

  leave(socket: Socket): void {
    this.reading.delete(socket);
    if (this.stopped.delete(socket)) control(socket, 'readStart');
  }

  private schedule(): void {
    if (this.scheduled || (this.stopped.size === 0 && this.reading.size <= AT_ONCE)) return;
    this.scheduled = true;
    const next = (): unknown => setImmediate(() => this.rotate());
    if (++this.roundsSincePause * AT_ONCE * PAUSES < this.stopped.size) next();
    else {
      this.roundsSincePause = 0;
      setTimeout(next, 1);
    }
  }

  private rotate(): void {
    const { reading, stopped } = this;
    for (const socket of reading) {
      control(socket, 'readStop');
      stopped.add(socket);
    }
    reading.clear();
    for (const socket of stopped) {
      this.leave(socket);
      if (reading.add(socket).size === AT_ONCE) break;
    }
    this.scheduled = false;
    this.schedule();
  }
}

/** Makes the handshakes of `server` take turns. */
export function paceHandshakes(server: Server): void {
  const pacer = new HandshakePacer();
  server.on('connection', (socket: Socket) => pacer.enter(socket));
  server.prependListener('secureConnection', (socket) => pacer.leave(Reflect.get(socket, '_parent')));
}
