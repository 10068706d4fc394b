// Flow control: who waits for whom. One event loop serves every peer, and four mechanisms share it and its memory.
//
// 1. Time slices: a busy source waits for the other sources. Work that has run for 4 ms yields, and goes on after the
//    sockets have been read again (pace.ts). An MQTT client yields between packets. The input of a process or a remote
//    broker is cut into pieces of one slice (paced-input.ts). No socket is read over and over (read-share.ts).
//    Output waits only for the end of the input that caused it, so that each peer gets one write (turn.ts).
// 2. Backpressure: a publisher waits for the store, or for a receiver that must not miss its message. Its
//    acknowledgement is held back. With too many of those, its socket is not read until half are sent (held.ts).
// 3. The memory budget: all sources wait for all receivers. The stages account for what they keep (ledger.ts). Above
//    the budget, every source is read slowly. None is stopped, since its acknowledgements free memory (budget.ts).
// 4. Backlogs: nobody waits for a slow receiver of messages that may be dropped. They collect in its backlog
//    (fair-backlog.ts), and a full backlog drops from the topic or publisher that takes the most room (flood.ts).
//
// Only the fourth loses messages. Those that must not be lost wait in a queue instead (queue/queue.ts).

/** An input that can be paused. */
export interface Source {
  pause(): void;
  resume(): void;
}
