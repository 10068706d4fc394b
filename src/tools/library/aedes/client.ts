// The aedes-compatible client object. It lasts from preConnect to the will, so programs can attach their own data.
// Source: the documentation of aedes 1.x (Client.md).
import { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';
import type { HookClient } from '../../../core/auth/hooks.ts';
import { GatewayError } from '../../../core/base/errors.ts';

/** The broker, as its clients see it. */
interface Host extends EventEmitter {
  readonly id: string;
  end(client: AedesClient): void;
}

export function refused(text: string): GatewayError {
  return new GatewayError('CLI-USAGE', `tidegate/aedes: ${text}`);
}

/** The client passed to aedes hooks and events. */
export class AedesClient extends EventEmitter {
  readonly id: string;
  readonly username: string | null;
  clean = true;
  version = 4;
  connecting = true;
  connected = false;
  closed = false;
  /** The stream that was given to handle(); null for clients of listeners. */
  conn: Duplex | null = null;
  readonly remoteAddress: string;
  readonly broker: Host;
  /** The authorizePublish error that disconnected it. */
  fault: Error | null = null;

  constructor(broker: Host, { clientId, username, remoteAddress }: HookClient) {
    super();
    this.broker = broker;
    this.id = clientId;
    this.username = username;
    this.remoteAddress = remoteAddress;
  }

  /** Closes the connection; a persistent session is kept. */
  close(done?: () => void): void {
    this.broker.end(this);
    if (done !== undefined) queueMicrotask(done);
  }

  publish(): never {
    throw refused('client.publish() is not available: publish on a topic that the client subscribes to');
  }

  subscribe(): never {
    throw refused('client.subscribe() is not available: set topics.auto_subscribe in the gateway option');
  }

  unsubscribe(): never {
    throw refused('client.unsubscribe() is not available');
  }

  emptyOutgoingQueue(): never {
    throw refused('client.emptyOutgoingQueue() is not available');
  }
}
