// Unix socket listeners: files and, on Linux, abstract names. Built by gateway/transports.ts for MQTT and SP (ipc,
// abstract). socket-file.ts binds them.
import { Acceptor } from './acceptor.ts';
import type { PathAddress } from './socket-file.ts';
import { type PeerAddress, StreamConnection } from './stream.ts';
import type { Bound, Listener, ListenerOptions } from './transport.ts';

/** `proxyProtocol` works as on any other socket. */
export type UnixListenerOptions = ListenerOptions & PathAddress;

class UnixListener implements Listener {
  private readonly options: UnixListenerOptions;
  private readonly acceptor: Acceptor;
  private count = 0;

  constructor(options: UnixListenerOptions) {
    this.options = options;
    this.acceptor = new Acceptor({
      ...options,
      nameOf: () => this.nextName(),
      onSocket: (socket, peer, arrivedMs) => this.options.accept(new StreamConnection('unix', socket, peer), arrivedMs),
    });
  }

  async start(): Promise<Bound[]> {
    const { path, mode, group } = this.options;
    const port = await this.acceptor.bind({ path, mode, group });
    port.changed = this.options.changed ?? null;
    return [{ kind: 'unix', address: printablePath(path), port: 0 }];
  }

  stop(): Promise<void> {
    return this.acceptor.close();
  }

  private nextName(): PeerAddress {
    const local = printablePath(this.options.path);
    return { remote: `unix:${++this.count}`, remoteAddress: '', local };
  }
}

/** A listener on a Unix socket. */
export function listenUnix(options: UnixListenerOptions): Listener {
  return new UnixListener(options);
}

/** A socket path for display: abstract names get "@" for the NUL, as in ss(8). */
export function printablePath(path: string): string {
  return path.startsWith('\0') ? `@${path.slice(1)}` : path;
}
