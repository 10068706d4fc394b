// A TCP relay to a local port that can be cut or paused. Used by chaos-far.ts between a gateway and a remote broker. It
// keeps its port when either end restarts.
import net from 'node:net';

export class FlappyLink {
  /** Connections made so far. */
  made = 0;
  /** Returns true for a chunk that ends its connection instead of passing. */
  cutsAt: (chunk: Buffer) => boolean = () => false;
  /** Returns true for a chunk that is lost while its connection stays. */
  swallows: (chunk: Buffer) => boolean = () => false;
  private readonly server: net.Server;
  private readonly pairs = new Set<[net.Socket, net.Socket]>();
  private held = false;
  private readonly drains: boolean;

  /** @param drains after a cut, the target's writes still succeed and are discarded */
  constructor(target: number, drains = false) {
    this.drains = drains;
    this.server = net.createServer((near) => this.join(near, net.connect({ port: target, host: '127.0.0.1' })));
  }

  async start(): Promise<number> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return (this.server.address() as net.AddressInfo).port;
  }

  stop(): void {
    this.cut();
    this.server.close();
  }

  /** Closes every connection immediately, discarding data in transit. */
  cut(): void {
    for (const pair of this.pairs) this.drop(pair);
  }

  /** Nothing passes while it is held. */
  hold(on: boolean): void {
    this.held = on;
    for (const pair of this.pairs) for (const socket of pair) on ? socket.pause() : socket.resume();
  }

  private drop(pair: [net.Socket, net.Socket]): void {
    const [near, far] = pair;
    this.pairs.delete(pair);
    near.destroy();
    if (this.drains) far.removeAllListeners('data').resume().end();
    else far.destroy();
  }

  private join(near: net.Socket, far: net.Socket): void {
    this.made++;
    const pair: [net.Socket, net.Socket] = [near, far];
    this.pairs.add(pair);
    for (const [from, to] of [pair, [far, near]] as const) {
      from.setNoDelay(true);
      from.on('error', () => {});
      from.on('data', (chunk) => {
        if (this.cutsAt(chunk)) this.drop(pair);
        else if (!this.swallows(chunk) && !to.write(chunk)) from.pause();
      });
      to.on('drain', () => {
        if (!this.held) from.resume();
      });
      from.on('close', () => this.drop(pair));
      if (this.held) from.pause();
    }
  }
}
