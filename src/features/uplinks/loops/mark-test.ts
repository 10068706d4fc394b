// Finds out whether a remote takes the marks of trail.ts. They are a wish: some remotes refuse a message that has a
// User Property, or close the connection on it. A denied topic or a broken line looks the same. So until the remote has
// accepted a marked message, one that has failed is sent again without the mark. If that helps in several rounds, the
// marks are given up. A message of QoS 0 is never sent again, so the next one stands in for it.
import type { Clock } from '../../../core/base/clock.ts';
import type { RemoteConnection, RemoteMessage } from '../line/connection.ts';
import { isFresh, type RemoteNotes } from '../line/notes.ts';
import { hasMarks, withoutMarks } from './trail.ts';

const ROUNDS = 3;

export class MarkTest {
  private state: 'testing' | 'taken' | 'refused' = 'taken';
  private readonly notes: RemoteNotes;
  private readonly clock: Clock;
  private readonly onRefused: () => void;
  private key = '';
  /** How often it has helped to leave the mark out, and the round in which a marked message has failed. */
  private round = 0;
  private readonly failedIn = new WeakMap<object, number>();
  /**
   * The first message of QoS 0 on this connection or in this round: whether it goes without the mark, and where it has
   * ended in the output. The position is 0 until it is sent, and null once the remote has read it.
   */
  private first: { readonly isPlain: boolean; position: number | null } = { isPlain: false, position: 0 };

  constructor(notes: RemoteNotes, clock: Clock, onRefused: () => void) {
    this.notes = notes;
    this.clock = clock;
    this.onRefused = onRefused;
  }

  get isRefused(): boolean {
    return this.state === 'refused';
  }

  /** @param address that of the server; null if this connection carries no marks */
  attach(address: string | null): void {
    const key = `marks ${address}`;
    const [verdict, atMs] = this.notes.get(key)?.split(' ') ?? [];
    if (this.state !== 'testing') this.round = 0;
    if (address === null) this.state = 'taken';
    else if (isFresh(Number(atMs), this.clock.now())) this.state = verdict === 'refused' ? verdict : 'taken';
    else this.state = 'testing';
    this.key = key;
    this.first.position = 0;
  }

  /**
   * Takes the mark off a message that is to go without.
   * @param hasFailed the remote has failed on this very message
   * @param wasCut a connection has ended under it
   */
  shape(message: RemoteMessage, hasFailed: boolean, wasCut: boolean): void {
    if (this.state === 'taken') return;
    // A remote that refuses the marks may refuse any User Property.
    if (this.isRefused && hasFailed) message.properties = { ...message.properties, userProperties: undefined };
    else if (this.isRefused || hasFailed || wasCut || (message.qos === 0 && this.first.isPlain))
      message.properties = withoutMarks(message.properties);
  }

  /** A message of QoS 0 was sent. Only the answer to a ping shows that the remote has tolerated it. */
  sentUnanswered(connection: RemoteConnection): void {
    if (this.state !== 'testing' || this.first.position !== 0) return;
    this.first.position = connection.written;
    connection.mark();
  }

  /** The remote has read the output up to this position. */
  confirmed(position: number): void {
    const { first } = this;
    if (this.state !== 'testing' || !first.position || position < first.position) return;
    this.first = { isPlain: false, position: first.isPlain ? 0 : null };
    if (first.isPlain) this.helped();
    else this.round = 0;
  }

  /** The remote has closed the connection. */
  closed(): void {
    if (this.first.position) this.first = { isPlain: !this.first.isPlain, position: 0 };
  }

  /** @param entry stands for the message in all its attempts */
  failed(message: RemoteMessage, entry: object): void {
    if (this.state !== 'testing') return;
    if (hasMarks(message.properties)) this.failedIn.set(entry, this.round);
    else this.failedIn.delete(entry);
  }

  accepted(message: RemoteMessage, entry: object): void {
    if (this.state !== 'testing') return;
    if (hasMarks(message.properties)) this.end('taken');
    else if (this.failedIn.get(entry) === this.round) this.helped();
  }

  private helped(): void {
    if (++this.round < ROUNDS) return;
    this.end('refused');
    this.onRefused();
  }

  private end(verdict: 'taken' | 'refused'): void {
    this.state = verdict;
    this.notes.set(this.key, `${verdict} ${this.clock.now()}`);
  }
}
