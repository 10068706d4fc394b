// The jobs that wait for one busy worker, with `affinity = topic`. The dispatcher takes them for sent, and so goes on
// to the jobs of other workers. There is at most one of each topic, and the queue counts their memory.
// A job whose turn has come is not sent from here, since it may have expired or been replaced. It goes back to the
// dispatcher, and its topic is invited: that alone may pass the line.
import type { Delivery } from '../../queue/delivery.ts';
import { insertSorted, removeFrom } from '../../queue/sorted.ts';

export class JobLine {
  private readonly jobs: Delivery[] = [];
  /** The argument `together` with which each job came. */
  private readonly together = new WeakMap<Delivery, number>();
  private invited: string | null = null;
  /** The invited job has come back, because the worker could not take it after all. */
  private refused = false;

  /** Whether the job may go to the worker without passing another. */
  admits({ entry }: Delivery): boolean {
    return this.invited === null ? this.jobs.length === 0 : this.invited === entry.message.topic;
  }

  add(job: Delivery, together: number): void {
    this.refused ||= this.invited === job.entry.message.topic;
    this.together.set(job, together);
    insertSorted(this.jobs, job);
  }

  remove(job: Delivery): void {
    removeFrom(this.jobs, job);
  }

  /** Ends the last invitation. Takes the first job out and invites its topic, if the worker `takes` it now. */
  invite(takes: (job: Delivery, together: number) => boolean): Delivery | undefined {
    const [first] = this.jobs;
    const isDue = first !== undefined && !this.refused && takes(first, this.together.get(first) ?? 1);
    this.invited = isDue ? first.entry.message.topic : null;
    return isDue ? this.jobs.shift() : undefined;
  }

  /** The worker may have room again. */
  reopen(): void {
    this.refused = false;
  }

  takeAll(): Delivery[] {
    this.invited = null;
    return this.jobs.splice(0);
  }
}
