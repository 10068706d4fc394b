// The no-op journal of a gateway without persistence. Never delays anything. The store when no persistence.path is set.
// Must not keep anything: the state lives in session/, router/ and delivery/.
import type { Journal } from './store.ts';

const nothing = (): void => {};

export function memoryJournal(): Journal {
  return {
    durable: false,
    accepting: true,
    writing: true,
    freeBytes: Number.POSITIVE_INFINITY,
    pendingBytes: 0,
    ackDelayMs: 0,
    steadyMs: null,
    load: async () => ({ sessions: [], retained: [], queues: new Map() }),
    close: async () => {},
    sessionPut: nothing,
    sessionDelete: nothing,
    subscriptionPut: nothing,
    subscriptionDelete: nothing,
    rowPut: nothing,
    messageQueued: nothing,
    messageState: nothing,
    messageDone: nothing,
    messagesDone: nothing,
    queueRename: nothing,
    queueDelete: nothing,
    read: nothing,
    inboundPut: nothing,
    inboundDelete: nothing,
    retainedPut: nothing,
    retainedDelete: nothing,
    willPut: nothing,
    willDelete: nothing,
    gather: nothing,
    join: nothing,
    hurry: nothing,
    lag: () => null,
    whenDurable: (then) => then(),
    barrier: nothing,
    barrierAll: nothing,
  };
}
