// A stream of server-sent events (HTML Living Standard, section 9.2) that is cheap whatever the traffic: above a rate,
// or while its reader does not read, events are skipped, and their count is reported each second.
import type { ServerResponse } from 'node:http';
import type { Clock, Timer } from '../../../core/base/clock.ts';
import { type Answer, fail } from './answer.ts';
import type { RouteParts } from './route.ts';

const MAX_UNSENT_BYTES = 512 * 1024;
const TICK_MS = 1000;
const HEARTBEAT_TICKS = 15;

export interface StreamLimits {
  /** The name under which open streams are counted. */
  readonly kind: string;
  readonly streams: number;
  /** Events per second and stream. */
  readonly rate: number;
}

export class EventStream {
  private readonly clock: Clock;
  private readonly response: ServerResponse;
  private readonly rate: number;
  private readonly timers: Timer[] = [];
  private release: (() => void) | null = null;
  private inSecond = 0;
  private skipped = 0;
  private ticks = 0;

  constructor(clock: Clock, response: ServerResponse, rate: number) {
    this.clock = clock;
    this.response = response;
    this.rate = rate;
  }

  /** @param feed starts the events, and returns what stops them */
  start(feed: (stream: EventStream) => (() => void) | undefined): void {
    this.timers.push(this.clock.every(TICK_MS, () => this.tick()));
    this.release = feed(this) ?? null;
  }

  stop(): void {
    for (const timer of this.timers.splice(0)) timer.cancel();
    this.release?.();
    this.release = null;
  }

  /** Whether an event may be sent now; if not, it counts as skipped. */
  hasRoom(): boolean {
    if (this.inSecond < this.rate && this.response.writableLength <= MAX_UNSENT_BYTES) return true;
    this.skipped++;
    return false;
  }

  /** Sends an event that counts against the rate. */
  take(event: string, value: object, fields = ''): void {
    this.inSecond++;
    this.send(event, value, fields);
  }

  /** @param fields whole lines before the event's name */
  send(event: string, value: object, fields = ''): void {
    this.response.write(`${fields}event: ${event}\ndata: ${JSON.stringify(value)}\n\n`);
  }

  /** @param last the data of a final `end` event */
  end(last?: object): void {
    this.stop();
    this.tellSkipped();
    if (last !== undefined) this.send('end', last);
    this.response.end();
  }

  endAfter(ms: number, last?: object): void {
    this.timers.push(this.clock.after(ms, () => this.end(last)));
  }

  private tick(): void {
    this.inSecond = 0;
    if (this.response.writableLength > MAX_UNSENT_BYTES) return;
    this.tellSkipped();
    if (++this.ticks % HEARTBEAT_TICKS === 0) this.response.write(':\n\n');
  }

  private tellSkipped(): void {
    if (this.skipped > 0) this.send('skipped', { count: this.skipped });
    this.skipped = 0;
  }
}

/** Responds with a stream, unless too many of its kind are open. */
export function eventStream(
  { clock, streams }: RouteParts,
  { kind, streams: most, rate }: StreamLimits,
  feed: Parameters<EventStream['start']>[0],
): Answer<'readers'> {
  const opened = (): number => streams.get(kind) ?? 0;
  if (opened() >= most) return fail('readers');
  return {
    status: 200,
    contentType: 'text/event-stream',
    body: '',
    stream: (response) => {
      const stream = new EventStream(clock, response, rate);
      streams.set(kind, opened() + 1);
      response.on('error', () => {});
      response.once('close', () => {
        streams.set(kind, opened() - 1);
        stream.stop();
      });
      stream.start(feed);
    },
  };
}
