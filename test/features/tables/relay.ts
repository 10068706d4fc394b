// A way to a database server that loses a commit or its answer, or falls silent, on demand.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export class CommitRelay {
  /** The server gets this many further commits whose answers are lost. */
  losing = 0;
  lost = 0;
  onLost = (): unknown => null;
  /** The line dies under this many further commits. The server never learns that its client has gone. */
  orphaning = 0;
  orphaned = 0;
  /** How often a client has spoken after an answer. */
  roundTrips = 0;
  /** Nothing passes, and nothing is closed. */
  isSilent = false;
  private readonly sockets = new Set<Socket>();
  private readonly server;

  private constructor(target: number) {
    this.server = createServer({ noDelay: true }, (near) => {
      const far = connect({ port: target, host: '127.0.0.1', noDelay: true });
      let isDoomed = false;
      let isAnswered = true;
      near.on('data', (chunk) => {
        if (this.isSilent) return;
        if (isAnswered) this.roundTrips++;
        isAnswered = false;
        if (this.orphaning > 0 && chunk.includes('COMMIT')) {
          [this.orphaning, this.orphaned] = [this.orphaning - 1, this.orphaned + 1];
          near.removeAllListeners('close').destroy();
          return;
        }
        isDoomed ||= this.losing > 0 && chunk.includes('COMMIT');
        far.write(chunk);
      });
      far.on('data', (chunk) => {
        isAnswered = true;
        if (!isDoomed) return void (this.isSilent || near.write(chunk));
        [this.losing, this.lost] = [Math.max(0, this.losing - 1), this.lost + 1];
        this.onLost();
        near.destroy();
        far.destroy();
      });
      for (const socket of [near, far]) {
        this.sockets.add(socket);
        socket.on('error', () => {});
        socket.on('close', () => {
          this.sockets.delete(socket);
          (socket === near ? far : near).destroy();
        });
      }
    });
  }

  static async to({ port }: { port: number }): Promise<CommitRelay> {
    const relay = new CommitRelay(port);
    await once(relay.server.listen(0, '127.0.0.1'), 'listening');
    return relay;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  /** Ends all connections, and lets new ones pass. */
  mend(): void {
    this.isSilent = false;
    for (const socket of this.sockets) socket.destroy();
  }

  close(): void {
    this.mend();
    this.server.close();
  }
}
