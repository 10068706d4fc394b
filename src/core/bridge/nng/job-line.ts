// The jobs that wait for one busy worker, with `affinity = topic`. The dispatcher takes them for sent, and so goes on
// to the jobs of other workers. There is at most one of each topic. They are parked in the queue, so its limits drop
// them like any other waiting job.
// When the worker has room, the first job goes back to the dispatcher, which checks that it has not expired or been
// replaced. Meanwhile, the worker is reserved for that job's topic, so no other job can take the place.
import type { Delivery } from '../../queue/delivery.ts';
import type { Queue } from '../../queue/queue.ts';
import { insertSorted, removeFrom } from '../../queue/sorted.ts';

/** False once the queue has dropped the job, or moved it to a higher priority. */
function isWaiting({ entry, state }: Delivery): boolean {
  return entry.parked && state === 'sent';
}

export class JobLine {
  private readonly queue: Queue;
  private jobs: Delivery[] = [];
  /** The argument `together` with which each job came. */
  private readonly together = new WeakMap<Delivery, number>();
  private reservedTopic: string | null = null;
  /** The job with the reservation has come back, because the worker could not take it after all. */
  private refused = false;

  constructor(queue: Queue) {
    this.queue = queue;
  }

  /** Whether the job may go to the worker without passing another. */
  admits({ entry }: Delivery): boolean {
    return this.reservedTopic === null ? this.jobs.length === 0 : this.reservedTopic === entry.message.topic;
  }

  add(job: Delivery, together: number): void {
    this.refused ||= this.reservedTopic === job.entry.message.topic;
    this.together.set(job, together);
    this.queue.park(job.entry);
    if (this.jobs.length > 2 * this.queue.length) this.jobs = this.jobs.filter(isWaiting);
    insertSorted(this.jobs, job);
  }

  remove(job: Delivery): void {
    if (isWaiting(job) && this.jobs.includes(job)) this.queue.takeParked(job.entry);
    removeFrom(this.jobs, job);
  }

  /**
   * If the worker `takes` the first job now, removes it and reserves the worker for it. Ends any earlier reservation.
   */
  reserveNext(takes: (job: Delivery, together: number) => boolean): Delivery | undefined {
    while (this.jobs.length > 0 && !isWaiting(this.jobs[0])) this.jobs.shift();
    const [first] = this.jobs;
    const isDue = first !== undefined && !this.refused && takes(first, this.together.get(first) ?? 1);
    this.reservedTopic = isDue ? first.entry.message.topic : null;
    if (isDue) this.remove(first);
    return isDue ? first : undefined;
  }

  /** The worker may have room again. */
  reopen(): void {
    this.refused = false;
  }

  takeAll(): Delivery[] {
    this.reservedTopic = null;
    const jobs = this.jobs.splice(0).filter(isWaiting);
    for (const { entry } of jobs) this.queue.takeParked(entry);
    return jobs;
  }
}
