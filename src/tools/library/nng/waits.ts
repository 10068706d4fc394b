// The calls of a program that wait for something, in their order. Each ends with a value, its signal, or the socket.
export interface PendingCall<T> {
  resolve(value: T): void;
  reject(error: unknown): void;
}

export class PendingCalls<T> {
  private readonly calls = new Set<PendingCall<T>>();

  get size(): number {
    return this.calls.size;
  }

  get first(): PendingCall<T> | undefined {
    return this.calls.values().next().value;
  }

  /** @param begin may return a function that withdraws what it has begun, which is called if the wait fails */
  add(signal: AbortSignal | undefined, begin?: (call: PendingCall<T>) => (() => void) | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      let withdraw: (() => void) | undefined;
      const abort = (): void => call.reject(signal?.reason);
      const call: PendingCall<T> = {
        resolve: (value) => {
          this.calls.delete(call);
          signal?.removeEventListener('abort', abort);
          resolve(value);
        },
        reject: (error) => {
          if (!this.calls.delete(call)) return;
          signal?.removeEventListener('abort', abort);
          reject(error);
          withdraw?.();
        },
      };
      this.calls.add(call);
      signal?.addEventListener('abort', abort);
      try {
        withdraw = begin?.(call);
      } catch (error) {
        call.reject(error);
      }
    });
  }

  resolveAll(value: T): void {
    for (const call of this.calls) call.resolve(value);
  }

  rejectAll(error: unknown): void {
    for (const call of this.calls) call.reject(error);
  }
}
