// Custom SP transports: program://name runs over streams from the embedding program. Used by transports.ts for NNG
// bridges. Framing is the same as over TCP, so any ordered byte stream works.
import type { Duplex } from 'node:stream';
import { GatewayError } from '../core/base/errors.ts';
import { DuplexConnection } from '../core/transport/duplex.ts';
import type { Bound, Connection, Listener, ListenerOptions } from '../core/transport/transport.ts';

export interface ProgramTransport {
  /** Opens a stream to the peer; called again whenever the last one ends. If absent, bridges cannot dial. */
  dial?(): Duplex | PromiseLike<Duplex>;
  /**
   * Starts listening, calls `accept` for each peer, and returns a stop function. If absent, bridges cannot listen.
   * @param accept `remote` is the peer's display name
   */
  listen?(accept: (stream: Duplex, remote?: string) => void): (() => void) | PromiseLike<() => void>;
}

/** Keyed by the name after program://. */
export type ProgramTransports = Readonly<Record<string, ProgramTransport>>;

function transportOf(transports: ProgramTransports, name: string, call: 'dial' | 'listen'): ProgramTransport {
  const found = Object.hasOwn(transports, name) ? transports[name] : undefined;
  if (found === undefined)
    throw new GatewayError('TRANSPORT-BIND', `program://${name}: the program has registered no transport of this name`);
  if (typeof found[call] !== 'function')
    throw new GatewayError('TRANSPORT-BIND', `program://${name}: the transport has no ${call}()`);
  return found;
}

/** Rejects with the program's error, or after `timeoutMs`. */
export async function dialProgram(transports: ProgramTransports, name: string, timeoutMs: number): Promise<Connection> {
  const asked = Promise.resolve(transportOf(transports, name, 'dial').dial?.());
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`program://${name}: no stream in ${timeoutMs} ms`)), timeoutMs);
  });
  // Destroy a stream that arrives after the timeout.
  asked.then((stream) => late.catch(() => stream?.destroy())).catch(() => {});
  try {
    const stream = await Promise.race([asked, late]);
    if (stream === undefined) throw new Error(`program://${name}: dial() gave no stream`);
    return new DuplexConnection(stream, `program://${name}`, '');
  } finally {
    clearTimeout(timer);
  }
}

export class ProgramListener implements Listener {
  private readonly transports: ProgramTransports;
  private readonly name: string;
  private readonly options: ListenerOptions;
  private end: (() => void) | null = null;
  private count = 0;

  constructor(transports: ProgramTransports, name: string, options: ListenerOptions) {
    this.transports = transports;
    this.name = name;
    this.options = options;
  }

  async start(): Promise<Bound[]> {
    const transport = transportOf(this.transports, this.name, 'listen');
    const end = await transport.listen?.((stream, remote) => this.taken(stream, remote));
    this.end = typeof end === 'function' ? end : null;
    return [];
  }

  async stop(): Promise<void> {
    this.end?.();
    this.end = null;
  }

  private taken(stream: Duplex, remote = `program://${this.name}`): void {
    const { accept, reject, maxConnections } = this.options;
    if (maxConnections > 0 && this.count >= maxConnections) {
      reject('full', remote);
      stream.destroy();
      return;
    }
    this.count++;
    accept(new DuplexConnection(stream, remote, '', () => this.count--));
  }
}
