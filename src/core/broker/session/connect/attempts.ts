// Keeps the connections of one client in their order. A storm, a slow login or a second listener can let a later one
// overtake an earlier one. The earlier one is then closed, as in a takeover: its messages and its will would undo what
// the client has done since. Nothing on it has been acknowledged. It gets no CONNACK, since clients may take a refusal
// as final.
import type { Identity } from '../../../auth/auth.ts';
import { boundedKey } from '../../../base/text/brief.ts';
import { SERVER_UNAVAILABLE } from '../../../mqtt/reason.ts';
import type { Connection } from '../../../transport/transport.ts';
import type { ClientLink, Refusal } from '../peer.ts';

/** At least this many clients are remembered. A connection that more have overtaken is refused, to be safe. */
const REMEMBERED = 16_384;

type ConnectAttempt = Pick<ClientLink, 'connection' | 'departure' | 'isClosed'>;

export class ConnectAttempts {
  /** When each connection that is not admitted yet has arrived, by performance.now(). */
  readonly arrivals = new WeakMap<Connection, number>();
  /** By client, the arrival of its latest admitted connection. */
  private newer = { sinceMs: 0, clients: new Map<string, number>() };
  private older = this.newer;
  private readonly logins = new Map<string, ConnectAttempt>();
  private readonly successors = new WeakMap<Connection, () => void>();

  /**
   * Call when nothing else can refuse the connection. If the client did not choose its id, its address and user stand
   * in for that. Many may share them, so such a connection is refused only if it has given up.
   */
  admit({ connection, departure }: ConnectAttempt, { clientId, username }: Identity, isNamed: boolean): Refusal | null {
    const key = boundedKey(isNamed ? clientId : `${connection.remoteAddress}\0${username}`);
    const arrivedMs = this.arrivals.get(connection) ?? performance.now();
    this.arrivals.delete(connection);
    if (arrivedMs < (this.newer.clients.get(key) ?? this.older.clients.get(key) ?? this.older.sinceMs))
      return isNamed || departure === 'gave-up'
        ? { reasonCode: SERVER_UNAVAILABLE, why: 'overtaken by a later connection', silent: true }
        : null;
    if (this.newer.clients.set(key, arrivedMs).size === REMEMBERED)
      [this.older, this.newer] = [this.newer, { sinceMs: performance.now(), clients: new Map() }];
    return null;
  }

  /** If the client's last login is pending and its peer has left at once, this one waits until that one is served. */
  inOrder<T>(attempt: ConnectAttempt, clientId: string, result: T | Promise<T>): T | Promise<T> {
    // With the address, a stranger cannot delay a client by using its id.
    const key = `${attempt.connection.remoteAddress} ${clientId}`;
    const last = this.logins.get(key);
    if (last === undefined && !(result instanceof Promise)) return result;
    this.logins.set(key, attempt);
    return Promise.resolve(result).finally(async () => {
      if (last?.departure === 'at-once' && !last.isClosed())
        await new Promise<void>((go) => this.successors.set(last.connection, go));
      if (this.logins.get(key) === attempt) this.logins.delete(key);
    });
  }

  closed(connection: Connection): void {
    this.successors.get(connection)?.();
  }
}
