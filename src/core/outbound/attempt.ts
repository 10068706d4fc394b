// One attempt to connect: the deadline and abort signal that all its steps share, and the error it ends with.
import { systemClock } from '../base/clock.ts';
import { GatewayError } from '../base/errors.ts';
import { systemErrorText } from '../base/system/system-error.ts';

export interface AttemptOptions {
  /** Total for name lookup, connecting, tunnel and handshakes. Default 10,000. */
  readonly timeoutMs?: number;
  /** Aborts the attempt. */
  readonly signal?: AbortSignal;
}

const TIMEOUT_MS = 10_000;

/** The error for a failed attempt; `cause` has the errno name. */
export function dialError(where: string, cause: unknown): GatewayError {
  if (cause instanceof GatewayError) return cause;
  return new GatewayError('TRANSPORT-DIAL', `${where}: ${systemErrorText(cause)}`, cause);
}

export class Attempt {
  readonly options: AttemptOptions;
  /** The destination as errors show it. */
  private readonly where: string;
  private readonly startMs: number;

  constructor(where: string, options: AttemptOptions = {}, startMs = systemClock.mono()) {
    this.where = where;
    this.options = options;
    this.startMs = startMs;
  }

  get leftMs(): number {
    return Math.max(0, this.startMs + (this.options.timeoutMs ?? TIMEOUT_MS) - systemClock.mono());
  }

  /** The same attempt, with errors that also name the proxy. */
  through(proxy: string): Attempt {
    return new Attempt(`${this.where} through the proxy ${proxy}`, this.options, this.startMs);
  }

  /**
   * Awaits `step`. On timeout, abort or failure, destroys `held` and throws an error that names the destination.
   * @param awaited says what a timeout was waiting for, as in " from the name servers"
   */
  async within<T>(held: { destroy(): void }, step: Promise<T>, awaited?: () => string): Promise<T> {
    const { timeoutMs = TIMEOUT_MS, signal } = this.options;
    let stop: (why: Error) => void = () => {};
    const stopped = new Promise<never>((_, reject) => {
      stop = reject;
    });
    const onAbort = (): void => stop(new Error('given up'));
    const timer = systemClock.after(this.leftMs, () =>
      stop(new Error(`no answer within ${timeoutMs} ms${awaited?.() ?? ''}`)),
    );
    signal?.addEventListener('abort', onAbort, { once: true });
    if (signal?.aborted) onAbort();
    try {
      return await Promise.race([stopped, step]);
    } catch (error) {
      held.destroy();
      throw dialError(this.where, error);
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', onAbort);
    }
  }
}
