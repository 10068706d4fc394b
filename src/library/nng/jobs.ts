// Runs a program's function on the requests of a rep0 or respondent0 socket. NNG cannot refuse a single request: a
// rep0 disconnects, and its peer repeats all that are unanswered. So that a failure repeats no other work:
//   1. After a job has thrown, no further job of its peer starts, and the running ones are answered first.
//   2. A job that outlives its connection is an *orphan*. An equal request may be its repeat, and waits for its end.
// `graceMs` limits both waits, and a job that has outlasted one is not waited for again.
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock, type Timer, waitWhile } from '../../base/clock.ts';
import type { SpPeer } from '../../sp/pattern.ts';
import { PROTOCOLS } from '../../sp/protocol.ts';
import type { PipeView, SendReply, SpSocket } from '../../sp/sp.ts';
import { bytesOf, NO_BYTES } from './frames.ts';
import { FrameInbox } from './inbox.ts';
import type { FrameOutbox } from './outbox.ts';
import type { JobFunction } from './types.ts';

const ROOM_MS = 10;
/** The time in which a peer must read the last answers before a disconnect. */
const FLUSH_MS = 5000;

interface ReceivedJob {
  readonly frame: Buffer;
  readonly length: number;
  readonly answer: SendReply;
  readonly peer: SpPeer;
}

interface PeerJobs {
  readonly running: Set<ReceivedJob>;
  /** Set once a job has thrown. It disconnects the peer if the other jobs take too long. */
  deadline: Timer | null;
}

export class JobRunner {
  readonly inbox: FrameInbox<ReceivedJob>;
  runningCount = 0;
  private readonly socket: SpSocket;
  private readonly outbox: FrameOutbox;
  private readonly report: (error: unknown) => void;
  /** The peers that can be answered. */
  private readonly peers = new Map<PipeView, PeerJobs>();
  private readonly orphans = new Set<ReceivedJob>();

  constructor(socket: SpSocket, outbox: FrameOutbox, report: (error: unknown) => void) {
    this.inbox = new FrameInbox(socket);
    this.socket = socket;
    this.outbox = outbox;
    this.report = report;
  }

  peerUp(peer: PipeView): void {
    this.peers.set(peer, { running: new Set(), deadline: null });
  }

  peerDown(peer: PipeView): void {
    const jobs = this.peers.get(peer);
    this.peers.delete(peer);
    jobs?.deadline?.cancel();
    for (const job of jobs?.running ?? []) this.orphans.add(job);
  }

  /** Runs one job at a time, until the inbox ends. */
  async run(work: JobFunction, graceMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { peers, socket } = this;
    for (;;) {
      const { value: job } = await this.inbox.next(signal);
      if (job === undefined) return;
      if (this.orphans.size > 0) await this.awaitOrphansLike(job, graceMs);
      const { peer } = job;
      const jobs = peers.get(peer);
      // Its peer sends an unanswered job again.
      if (jobs === undefined || !this.mayStart(job)) continue;
      this.runningCount++;
      jobs.running.add(job);
      try {
        const answer = bytesOf((await work(job.frame)) ?? NO_BYTES);
        const bytes = answer.length + PROTOCOLS[socket.protocol].headerBytes;
        while (peers.has(peer) && !peer.fits(bytes)) await sleep(ROOM_MS);
        if (peers.has(peer)) this.outbox.tryNow(answer, job.answer);
      } catch (error) {
        if (socket.protocol === 'rep0') jobs.deadline ??= systemClock.after(graceMs, () => this.abandon(peer));
        this.report(error);
      }
      this.runningCount--;
      jobs.running.delete(job);
      this.orphans.delete(job);
      if (jobs.deadline !== null && jobs.running.size === 0) this.disconnect(peer);
      await this.outbox.pause();
    }
  }

  private mayStart({ peer }: ReceivedJob): boolean {
    return !this.inbox.hasEnded && this.peers.get(peer)?.deadline === null;
  }

  private async awaitOrphansLike(job: ReceivedJob, graceMs: number): Promise<void> {
    const { orphans } = this;
    const alike = [...orphans].filter(({ frame }) => frame.equals(job.frame));
    await waitWhile(systemClock, graceMs, () => this.mayStart(job) && alike.some((one) => orphans.has(one)));
    // A job that hangs for good delays the equal ones only once.
    if (this.mayStart(job)) for (const one of alike) orphans.delete(one);
  }

  private abandon(peer: PipeView): void {
    this.peers.get(peer)?.running.clear();
    this.disconnect(peer);
  }

  private disconnect(peer: PipeView): void {
    if (!this.peers.has(peer)) return;
    this.peerDown(peer);
    this.socket.disconnect?.(peer, FLUSH_MS);
  }
}
