// Ties the acknowledgement of a message to the outcome of a subscriber's handler, for a limited time. One for each
// subscription of library.ts. Without the limit, a handler that waits for the publisher's next step would deadlock.
import type { Clock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Hold, Publication } from '../../core/mqtt/message.ts';
import { IMPLEMENTATION_SPECIFIC_ERROR, SUCCESS } from '../../core/mqtt/reason.ts';

export class HandlerAcks {
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly timeoutMs: number;
  private warns: boolean;
  /** Promises pending beyond the limit. Meanwhile no publisher waits, or each message would cost the whole limit. */
  private overdue = 0;

  /** @param warns log the first timeout, because the program has not chosen the limit */
  constructor(clock: Clock, log: Log, timeoutMs: number, warns: boolean) {
    this.clock = clock;
    this.log = log;
    this.timeoutMs = timeoutMs;
    this.warns = warns;
  }

  /** Calls a handler; at worst, its failure refuses the message. */
  call<M>(handler: (message: M) => unknown, message: M, publication: Publication): void {
    try {
      const answer = handler(message);
      if (!(answer instanceof Promise)) return;
      if (publication.qos > 0 && this.timeoutMs > 0 && this.overdue === 0) this.await(answer, publication.hold());
      else answer.catch((error: unknown) => this.failed(error));
    } catch (error) {
      this.failed(error);
      if (publication.qos === 0) return;
      publication.hold().add();
      publication.hold().done(IMPLEMENTATION_SPECIFIC_ERROR);
    }
  }

  private await(answer: Promise<unknown>, hold: Hold): void {
    hold.add();
    let late = false;
    const timeOut = (): void => {
      late = true;
      this.overdue++;
      if (this.warns) this.log('warn', 'HOOK-SLOW', { hook: 'subscribe', ackTimeoutMs: this.timeoutMs });
      this.warns = false;
      hold.done();
    };
    const timer = Number.isFinite(this.timeoutMs) ? this.clock.after(this.timeoutMs, timeOut) : null;
    // A publisher that waits for this timer must keep the process running.
    timer?.keepAlive?.();
    const settle = (reasonCode: number): void => {
      timer?.cancel();
      if (late) this.overdue--;
      else hold.done(reasonCode);
    };
    answer.then(
      () => settle(SUCCESS),
      (error: unknown) => {
        this.failed(error);
        settle(IMPLEMENTATION_SPECIFIC_ERROR);
      },
    );
  }

  private failed(error: unknown): void {
    this.log('error', 'HOOK-FAILED', { hook: 'subscribe', why: 'error', error: errorText(error) });
  }
}
