// A router that traces sampled messages. These are delivered individually and timed; all others take the normal path.
// Made by part.ts instead of Routes when tracing is configured, which keeps tracing out of the normal router.
import type { Clock } from '../../../core/base/clock.ts';
import type { Ledger } from '../../../core/base/flow/ledger.ts';
import type { Receiver, Target } from '../../../core/broker/delivery/delivery.ts';
import type { GroupTargets, Route, RouteTracer, TracedMessage } from '../../../core/broker/router/router.ts';
import { Routes } from '../../../core/broker/router/routes.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import type { Journal } from '../../../core/store/store.ts';

export class TracedRoutes extends Routes {
  private readonly tracer: RouteTracer;

  constructor(journal: Journal, clock: Clock, ledger: Ledger, tracer: RouteTracer, cachedTopics?: number) {
    super(journal, clock, ledger, cachedTopics);
    this.tracer = tracer;
  }

  override publish(publication: Publication, route: Route): number {
    const traced = this.tracer.begin(publication);
    if (traced === null) return super.publish(publication, route);
    const receivers = super.publish(publication, watched(route, traced));
    traced.routed(publication);
    return receivers;
  }

  refused(publication: Publication, reasonCode: number): void {
    this.tracer.begin(publication)?.refused(reasonCode);
  }

  override publishRun(
    publication: Publication,
    route: Route,
    start: number,
    _end: number,
    count: number,
    longest: number,
  ): number {
    let receivers = 0;
    let at = start;
    for (let left = count; left > 0; ) {
      const before = this.tracer.before(left);
      if (before > 0) {
        const next = pass(publication, at, before);
        receivers = this.untraced(publication, route, at, next, before, longest);
        at = next;
        left -= before;
      }
      if (left === 0) break;
      const next = publication.step(at);
      receivers = this.alone(publication, route);
      at = next;
      left--;
    }
    return receivers;
  }

  /** Delivers part of a run untraced, then restores the publication's buffer. */
  private untraced(
    publication: Publication,
    route: Route,
    start: number,
    end: number,
    count: number,
    longest: number,
  ): number {
    const { buffer, shared } = publication;
    publication.step(start);
    const receivers = super.publishRun(publication, route, start, end, count, longest);
    publication.buffer = buffer;
    publication.shared = shared;
    return receivers;
  }

  /** Delivers and traces the run's current packet. */
  private alone(publication: Publication, route: Route): number {
    const { buffer, shared } = publication;
    const traced = this.tracer.chosen(publication);
    // Its topic has been counted with the run.
    const once = { ...route, count: { messages: 0, bytes: 0, largestBytes: 0, keeping: false, keep: () => {} } };
    const receivers = super.publish(publication, traced === null ? once : watched(once, traced));
    traced?.routed(publication);
    publication.buffer = buffer;
    publication.shared = shared;
    publication.properties = null;
    return receivers;
  }
}

/** The offset after `count` packets, starting at `at`. */
function pass(publication: Publication, at: number, count: number): number {
  let next = at;
  for (let i = 0; i < count; i++) next = publication.step(next);
  return next;
}

/** The same route, with each receiver timed. */
function watched(route: Route, traced: TracedMessage): Route {
  return {
    ...route,
    targets: route.targets.map((target) => timed(target, traced)),
    groups: route.groups.map((group) => watchedGroup(group, traced)),
  };
}

function watchedGroup(group: GroupTargets, traced: TracedMessage): GroupTargets {
  return {
    pick: (publication) => {
      const target = group.pick(publication);
      return target === null ? null : timed(target, traced);
    },
    peek: (publication) => group.peek(publication),
  };
}

function timed(target: Target, traced: TracedMessage): Target {
  const { own } = target;
  const made: Target = { ...target, receiver: new TimedReceiver(target, traced), own: null };
  if (own !== null) made.own = own === target ? made : timed(own, traced);
  return made;
}

/** Wraps a receiver for one message: times the delivery and passes on the original target. */
class TimedReceiver implements Receiver {
  private readonly target: Target;
  private readonly traced: TracedMessage;

  constructor(target: Target, traced: TracedMessage) {
    this.target = target;
    this.traced = traced;
  }

  get clientId(): string {
    return this.target.receiver.clientId;
  }

  get online(): boolean {
    return this.target.receiver.online;
  }

  get ready(): boolean {
    return this.target.receiver.ready;
  }

  get stores(): boolean {
    return this.target.receiver.stores;
  }

  get costly(): boolean {
    return this.target.receiver.costly === true;
  }

  get control(): boolean {
    return this.target.receiver.control === true;
  }

  mayReceive(topic: string): boolean {
    return this.target.receiver.mayReceive(topic);
  }

  deliver(publication: Publication): void {
    const { target, traced } = this;
    traced.handing();
    target.receiver.deliver(publication, target);
    traced.handed(target.receiver);
  }

  deliverRun(): void {
    // Traced messages are never delivered as a run.
  }
}
