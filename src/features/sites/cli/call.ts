// One call to a site, as a connection from which node:http reads the response: the desk's side of
// protocol.ts. The request travels in its signed form, so what node:http writes is discarded.
import { randomBytes } from 'node:crypto';
import { Duplex } from 'node:stream';
import { GatewayError } from '../../../core/base/errors.ts';
import type { ApiRequest } from '../../../tools/admin/client.ts';
import { REFUSALS, type SiteAction, type SiteReply, type SiteRequest, TICKET_MS } from '../protocol.ts';

const POLL_MS = 2000;
/** A ticket of an earlier call saves a round trip, if most of its time is left. */
const REUSE_MS = 5000;
/** A site that the broker calls offline is still tried for this long, because the broker may be wrong. */
const ABSENT_MS = 3000;
/** The limit for the start of a response from a site that does answer polls. */
const RESPONSE_MS = 120_000;
/** How often one part is asked for again. That is enough for a site to halve it down to the smallest size. */
const MOST_REPEATS = 12;

/** The way to one site, shared by its calls. */
export interface SiteLine {
  readonly name: string;
  /** The latest one, with the time of its arrival. */
  ticket: { readonly text: string; readonly atMs: number } | null;
  /** Why no answer is to be expected; null if the site is said to be online. */
  absence(): string | null;
  /** Asks for a ticket. */
  greet(exchange: string): void;
  send(request: Omit<SiteRequest, 'aud' | 'jti'>): Promise<void>;
}

/** The site could not be reached, as opposed to a refusal. */
export class SiteUnreachable extends GatewayError {}

export function randomId(): string {
  return randomBytes(16).toString('base64url');
}

export class SiteCall extends Duplex {
  readonly id = randomId();
  private readonly line: SiteLine;
  private readonly request: ApiRequest;
  private state: 'greeting' | 'called' | 'over' = 'greeting';
  private received = 0;
  /** The part that has been asked for. It stays behind `received` while the reader has no room. */
  private wanted = 0;
  private repeats = 0;
  private readonly startedMs = performance.now();
  private heardMs = this.startedMs;
  private timer: NodeJS.Timeout | undefined;

  constructor(line: SiteLine, request: ApiRequest) {
    super();
    this.line = line;
    this.request = request;
  }

  start(): void {
    const { line } = this;
    this.timer = setInterval(() => this.tick(), POLL_MS);
    if (line.ticket !== null && performance.now() - line.ticket.atMs < REUSE_MS) this.call();
    else line.greet(this.id);
  }

  receive({ ticket, refused, sent = 0, last, part }: SiteReply): void {
    if (this.state === 'over') return;
    this.heardMs = performance.now();
    this.line.ticket = { text: ticket, atMs: this.heardMs };
    if (this.state === 'greeting') this.call();
    else if (refused === 'lost' || refused === 'late') this.giveUp(`says that ${REFUSALS[refused].text}`);
    else if (refused !== undefined)
      this.fail(new GatewayError('CLI-FAILED', `site ${this.line.name} refuses: ${REFUSALS[refused].text}`));
    else if (sent === this.received + 1) {
      if (part !== undefined) this.accept(part, last === true);
      else if (++this.repeats <= MOST_REPEATS) this.poll(true);
      else this.giveUp('answers, but its larger messages do not arrive: raise the limit of the broker to 33 KB');
    }
  }

  override _read(): void {
    if (this.state !== 'called' || this.wanted === this.received) return;
    this.wanted = this.received;
    this.poll(false);
  }

  override _write(_chunk: Buffer, _encoding: string, done: () => void): void {
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearInterval(this.timer);
    if (this.state === 'called') this.send({ kind: 'cancel' });
    this.state = 'over';
    done(error);
  }

  /** node:http calls this on its socket. A call has timeouts of its own. */
  setTimeout(): this {
    return this;
  }

  private call(): void {
    this.state = 'called';
    this.timer?.refresh();
    this.send({ kind: 'call', ...this.request });
  }

  private accept(part: Buffer, isLast: boolean): void {
    this.received++;
    this.repeats = 0;
    if (isLast) this.state = 'over';
    this.push(part);
    if (isLast) this.push(null);
  }

  private poll(again: boolean): void {
    this.timer?.refresh();
    this.send({ kind: 'poll', part: this.wanted, again });
  }

  private send(action: SiteAction): void {
    const { line, id: exchange } = this;
    line.send({ exchange, ticket: line.ticket?.text ?? '', action }).catch((error: Error) => this.fail(error));
  }

  private tick(): void {
    if (this.state === 'over') return;
    const nowMs = performance.now();
    const absence = this.state === 'greeting' && nowMs - this.startedMs >= ABSENT_MS ? this.line.absence() : null;
    const isOverdue = this.received === 0 && nowMs - this.startedMs > RESPONSE_MS;
    if (absence !== null) this.giveUp(absence);
    else if (nowMs - this.heardMs > TICKET_MS || isOverdue) this.giveUp('does not answer');
    else if (this.state === 'greeting') this.line.greet(this.id);
    else this.poll(false);
  }

  private giveUp(why: string): void {
    const isInDoubt = this.state === 'called' && this.request.method !== 'GET';
    const doubt = isInDoubt ? '; check whether the request was carried out before you repeat it' : '';
    this.fail(new SiteUnreachable('CLI-FAILED', `site ${this.line.name} ${why}${doubt}`));
  }

  private fail(error: Error): void {
    this.state = 'over';
    this.destroy(error);
  }
}
