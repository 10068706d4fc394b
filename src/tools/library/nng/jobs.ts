// Runs a program's function on the requests of a rep0 or respondent0 socket. NNG cannot refuse a single request: a
// rep0 disconnects, and its peer repeats all that are unanswered. So that a failure repeats no other work:
//   1. After a job has thrown, its peer is disconnected only once the running jobs are answered. New jobs start for as
//      long as one from before the throw runs, so that a job that hangs holds up no other.
//   2. A job that outlives its connection is an *orphan*. One equal request may be its repeat, and waits for its end.
// `graceMs` limits the wait for each job, and a job that has outlasted it is not waited for again.
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock, type Timer } from '../../../core/base/clock.ts';
import type { SpPeer } from '../../../core/sp/pattern.ts';
import { PROTOCOLS } from '../../../core/sp/protocol.ts';
import type { PipeView, SendReply, SpSocket } from '../../../core/sp/sp.ts';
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
  /** failing: a job has thrown, and older ones still run. draining: no job starts, and the disconnect follows. */
  state: 'serving' | 'failing' | 'draining';
  readonly running: Set<ReceivedJob>;
  /** The running jobs whose end, or else the deadline, leads to the next state. */
  awaited: Set<ReceivedJob>;
  deadline: Timer | null;
}

/** A request that waits for an orphan. It is outside the inbox, and takes no share of the concurrency. */
interface WaitingRepeat {
  readonly job: ReceivedJob;
  readonly deadline: Timer;
}

export class JobRunner {
  readonly inbox: FrameInbox<ReceivedJob>;
  runningCount = 0;
  private readonly socket: SpSocket;
  private readonly outbox: FrameOutbox;
  private readonly report: (error: unknown) => void;
  /** The peers that can be answered. */
  private readonly peers = new Map<PipeView, PeerJobs>();
  private readonly orphans = new Map<ReceivedJob, WaitingRepeat | null>();

  constructor(socket: SpSocket, outbox: FrameOutbox, report: (error: unknown) => void) {
    this.inbox = new FrameInbox(socket);
    this.socket = socket;
    this.outbox = outbox;
    this.report = report;
  }

  peerUp(peer: PipeView): void {
    this.peers.set(peer, { state: 'serving', running: new Set(), awaited: new Set(), deadline: null });
  }

  peerDown(peer: PipeView): void {
    const jobs = this.peers.get(peer);
    this.peers.delete(peer);
    jobs?.deadline?.cancel();
    for (const [orphan, repeat] of this.orphans) {
      if (repeat?.job.peer !== peer) continue;
      repeat.deadline.cancel();
      this.orphans.set(orphan, null);
    }
    for (const job of jobs?.running ?? []) this.orphans.set(job, null);
  }

  /** Runs one job at a time, until the inbox ends. */
  async run(work: JobFunction, graceMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { peers, socket } = this;
    for (;;) {
      const { value: job } = await this.inbox.next(signal);
      if (job === undefined) return;
      const { peer } = job;
      const jobs = peers.get(peer);
      // Its peer sends an unanswered job again.
      if (jobs === undefined || jobs.state === 'draining' || this.inbox.hasEnded) continue;
      if (this.orphans.size > 0 && this.waitsForOrphan(job, graceMs)) continue;
      this.runningCount++;
      jobs.running.add(job);
      try {
        const answer = bytesOf((await work(job.frame)) ?? NO_BYTES);
        const bytes = answer.length + PROTOCOLS[socket.protocol].headerBytes;
        while (peers.has(peer) && !peer.fits(bytes)) await sleep(ROOM_MS);
        if (peers.has(peer)) this.outbox.tryNow(answer, job.answer);
      } catch (error) {
        if (socket.protocol === 'rep0' && jobs.state === 'serving') this.advance(peer, graceMs);
        this.report(error);
      }
      this.runningCount--;
      jobs.running.delete(job);
      this.forgetOrphan(job);
      if (jobs.awaited.delete(job) && jobs.awaited.size === 0) this.advance(peer, graceMs);
      await this.outbox.pause();
    }
  }

  /** Takes a peer one state towards its disconnect. */
  private advance(peer: PipeView, graceMs: number): void {
    const jobs = this.peers.get(peer);
    if (jobs === undefined) return;
    jobs.deadline?.cancel();
    for (const overdue of jobs.awaited) jobs.running.delete(overdue);
    if (jobs.running.size === 0) {
      this.peerDown(peer);
      this.socket.disconnect(peer, FLUSH_MS);
      return;
    }
    jobs.state = jobs.state === 'serving' ? 'failing' : 'draining';
    jobs.awaited = new Set(jobs.running);
    jobs.deadline = systemClock.after(graceMs, () => this.advance(peer, graceMs));
  }

  private waitsForOrphan(job: ReceivedJob, graceMs: number): boolean {
    for (const [orphan, repeat] of this.orphans) {
      if (repeat !== null || !orphan.frame.equals(job.frame)) continue;
      this.orphans.set(orphan, { job, deadline: systemClock.after(graceMs, () => this.forgetOrphan(orphan)) });
      return true;
    }
    return false;
  }

  private forgetOrphan(orphan: ReceivedJob): void {
    const repeat = this.orphans.get(orphan);
    this.orphans.delete(orphan);
    repeat?.deadline.cancel();
    if (repeat) this.inbox.put(repeat.job);
  }
}
