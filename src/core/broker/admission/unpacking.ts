// Publishes the messages of one batch in its place, each with the rights of the batch's publisher. It decides first,
// and delivers afterwards:
//
//   1. While the store is known to fail, the batch is refused: its serials could not be recorded. Afterwards,
//      resumption.ts lets a box that gets no notice of this go on only with its oldest message.
//   2. batch-reader.ts decodes it and clears its topics. Messages that serials.ts has seen are left out.
//   3. All others are checked. One failure that the source would repeat refuses the whole batch.
//   4. The store has to show that it can write, since a quiet one knows nothing of its disk.
//   5. The messages are published, with pauses for their receivers (backpressure.ts), and committed together with
//      their serials. The batch is acknowledged after that.
//
// A write that fails in step 5, or a limit that the batch's own messages reach, refuses a batch that was delivered in
// whole or in part. Its serials are remembered, so its repeat only completes what is missing.
// A source that cannot repeat a batch would lose it in a refusal, so only the messages that fail are dropped.

import { partyOf } from '../../base/drops.ts';
import type { Cell } from '../../base/metrics.ts';
import { brief } from '../../base/text/brief.ts';
import { UNKNOWN_TIME } from '../../mqtt/arrival-time.ts';
import type { BatchedMessage } from '../../mqtt/codec/batch.ts';
import { lossesIn, withoutLosses } from '../../mqtt/codec/loss-report.ts';
import { Hold, Publication } from '../../mqtt/message.ts';
import { isMessageProperty } from '../../mqtt/message-property.ts';
import {
  accepted,
  BAD_BATCH,
  type Deferred,
  DISK_FULL,
  deferred,
  type PublishOutcome,
  type Rejected,
} from '../../mqtt/outcome.ts';
import { SUCCESS } from '../../mqtt/reason.ts';
import { withTime } from '../../mqtt/time-property.ts';
import type { Queue } from '../../queue/queue.ts';
import type { Core } from '../session/session.ts';
import type { Clearance, Recourse, Submitter } from './admission.ts';
import type { Backpressure } from './backpressure.ts';
import type { BatchContents, BatchReader, ClearedMessage } from './batch-reader.ts';
import type { Resumption } from './resumption.ts';
import type { SeenSerials } from './serials.ts';

const UNFIT: Clearance = { rejection: BAD_BATCH, plan: null };
/** A box is known by this much of its topic. */
const BOX_CHARACTERS = 256;

export interface UnpackingParts {
  readonly core: Core;
  readonly reader: BatchReader;
  readonly seen: SeenSerials;
  readonly resumption: Resumption;
  readonly backpressure: Backpressure;
  readonly messages: Cell;
  readonly repeats: Cell;
}

interface Unpacked {
  readonly message: BatchedMessage;
  readonly publication: Publication;
  clearance: Clearance;
}

type Failure = Rejected | Deferred;
/** Steps that yield what they wait for, and get its value back. Unlike an async function's, they may end at once. */
type Steps<Result> = Generator<Promise<unknown>, Result, unknown>;

export class Unpacking {
  /** A promise until the last step has ended. */
  outcome: PublishOutcome | Promise<PublishOutcome> = deferred('undecided');
  publishedCount = 0;
  private readonly parts: UnpackingParts;
  private readonly batch: Publication;
  private readonly submitter: Submitter;
  private readonly recourse: Recourse;
  /** Whether the source repeats the batch after a refusal. */
  private readonly repeatable: boolean;
  private readonly box: string;
  private readonly rightsVersion: number | undefined;

  constructor(parts: UnpackingParts, batch: Publication, submitter: Submitter, recourse: Recourse) {
    this.parts = parts;
    this.batch = batch;
    this.submitter = submitter;
    this.recourse = recourse;
    this.repeatable = recourse !== 'none' && batch.qos > 0;
    this.box = brief(batch.topic, BOX_CHARACTERS);
    this.rightsVersion = submitter.access()?.authorizer.version;
  }

  start(): this {
    const steps = this.steps();
    const resume = (value?: unknown): PublishOutcome | Promise<PublishOutcome> => {
      const step = steps.next(value);
      if (step.done !== true) return step.value.then(resume);
      this.outcome = step.value;
      return step.value;
    };
    this.outcome = resume();
    return this;
  }

  /** Whether a source has submitted the same batch again, with the same rights. */
  isOf(other: Publication): boolean {
    return (
      this.hasRights && other.topic === this.batch.topic && Buffer.compare(other.payload(), this.batch.payload()) === 0
    );
  }

  private get hasRights(): boolean {
    return this.rightsVersion === this.submitter.access()?.authorizer.version;
  }

  /** No acknowledgement can say that RETAIN is turned off, so a message goes without it. */
  private get recourseOfEach(): Recourse {
    return this.recourse === 'tells' && !this.parts.core.limits.retainAvailable ? 'none' : this.recourse;
  }

  private *steps(): Steps<PublishOutcome> {
    const { parts, batch, recourse, repeatable } = this;
    const { admission, journal, policies } = parts.core;
    if (repeatable && !journal.writing) return this.refuseForDisk();
    const reading = parts.reader.read(Buffer.from(batch.payload()), this.submitter, policies?.unpackMaxBytes ?? 0);
    const contents = reading instanceof Promise ? ((yield reading) as BatchContents) : reading;
    if (contents === null) return admission.fail(batch, deferred('undecided'), recourse);
    if (typeof contents === 'string') {
      this.logRefusal({ reason: contents });
      return admission.fail(batch, BAD_BATCH, recourse);
    }
    const all = this.unseen(contents).map((one) => this.unpacked(one));
    const probes = all.length > 0 && this.submitter.notified !== true;
    if (probes && !parts.resumption.allows(this.box, all[0].message)) return DISK_FULL;
    const refusal = recourse === 'none' ? null : this.check(all);
    if (refusal !== null) return this.refuseForMessage(refusal);
    if (repeatable && journal.durable && !(yield* this.storeWrites())) return this.refuseForDisk();
    parts.repeats.value += contents.length - all.length;
    const failure = yield* this.publish(all);
    if (failure !== null) return this.refuseForMessage(failure);
    const losses = contents.flatMap(({ message }) => lossesIn(message));
    this.logGap(losses.reduce((sum, lost) => sum + parts.seen.expect(this.box, lost), 0));
    // A batch of repeats waits too: the first copies may not be stored yet.
    journal.barrierAll(batch.hold());
    return accepted(true, batch.held);
  }

  // ---- deciding

  /** Leaves out the messages that have come before, in an earlier batch or in this one. */
  private unseen(contents: readonly ClearedMessage[]): ClearedMessage[] {
    const here = new Set<string>();
    return contents.filter(({ message: { stream, serial } }) => {
      const isNew = !this.parts.seen.has(this.box, stream, serial) && !here.has(stream + serial);
      here.add(stream + serial);
      return isNew;
    });
  }

  private unpacked({ message, clearance }: ClearedMessage): Unpacked {
    const { limits, clock, slab } = this.parts.core;
    const { topic, payload, qos } = message;
    const properties = withoutLosses(message);
    const publication = new Publication(this.batch.origin, slab);
    publication.topic = clearance.plan?.topic ?? topic;
    publication.buffer = payload;
    publication.payloadEnd = payload.length;
    publication.qos = qos > limits.maxQos ? limits.maxQos : qos;
    publication.retain = message.retain;
    publication.commitLater = true;
    publication.properties = withTime(properties, message.timeMs);
    // It may have waited for days, so the time of its batch is not its own.
    if (message.timeMs === null) publication.arrived = UNKNOWN_TIME;
    const expiry = properties?.messageExpiryInterval;
    if (expiry !== undefined) publication.expiresAt = clock.steady() + expiry * 1000;
    // As a PUBLISH of its own, such a message would not have got past the decoder.
    const fits = limits.maxPacketSize === 0 || topic.length + payload.length <= limits.maxPacketSize;
    const isValid = Object.entries(properties ?? {}).every(([name, value]) => isMessageProperty(name, value));
    return { message, publication, clearance: fits && isValid ? clearance : UNFIT };
  }

  /** Returns the first failure that the source has to know of. */
  private check(all: readonly Unpacked[]): Failure | null {
    const { admission } = this.parts.core;
    for (const one of all) {
      const { publication, clearance } = one;
      const failure = admission.check(publication, clearance, this.recourseOfEach);
      if (failure !== null && this.comesAgain(failure)) {
        this.logRefusal({ reason: failure.reason, topic: brief(publication.topic, BOX_CHARACTERS) });
        return admission.fail(publication, failure, this.recourseOfEach);
      }
      // The checks of a payload count and tag it, so they must not run a second time.
      const rejection = failure?.kind === 'rejected' ? failure : null;
      if (clearance.plan?.checks)
        one.clearance = { ...clearance, rejection, plan: { ...clearance.plan, checks: null } };
    }
    return null;
  }

  /** Whether the source keeps a message that has failed in this way, so that it must not count as seen. */
  private comesAgain({ kind, reasonCode }: Failure): boolean {
    if (this.recourse === 'tells') return reasonCode !== SUCCESS;
    return this.repeatable && kind === 'later';
  }

  /** Under load this shares the commit of the batch before. */
  private *storeWrites(): Steps<boolean> {
    const { core, seen } = this.parts;
    const hold = new Hold();
    seen.touch(core.clock.now());
    core.journal.barrierAll(hold);
    if (hold.open) yield new Promise((resolve) => hold.whenDone(resolve));
    return hold.outcome === SUCCESS;
  }

  private refuseForDisk(): Failure {
    this.interrupt();
    return this.parts.core.admission.fail(this.batch, DISK_FULL, this.recourse);
  }

  /** A full disk may still take the serials, and so shows only in the failure of a message. */
  private refuseForMessage(failure: Failure): Failure {
    const { journal, drops } = this.parts.core;
    if (failure.reason !== 'store-full' || !drops.diskLimits || journal.accepting) return failure;
    this.interrupt();
    return DISK_FULL;
  }

  private interrupt(): void {
    // Other sources offer the same message again.
    if (this.batch.origin.kind === 'client' && this.submitter.notified !== true)
      this.parts.resumption.interrupt(this.box);
  }

  private logRefusal(fields: { reason: string; topic?: string }): void {
    this.parts.core.log('warn', 'BAT-REFUSED', { box: this.box, source: partyOf(this.batch.origin), ...fields });
  }

  // ---- delivering

  private *publish(all: readonly Unpacked[]): Steps<Failure | null> {
    const { core, backpressure } = this.parts;
    const rest = all.toReversed();
    while (rest.length > 0) {
      if (this.repeatable && !this.hasRights) return deferred('undecided');
      if (this.repeatable && !core.journal.writing) return this.refuseForDisk();
      const congested = new Set<Queue>();
      const failure = backpressure.watch(congested, () => this.publishSome(rest, congested));
      if (failure !== null) return failure;
      if (this.repeatable && congested.size > 0) yield backpressure.relieved(congested);
    }
    return null;
  }

  /** Takes messages from the end of `rest` until a queue is congested. They are stored together with their serials. */
  private publishSome(rest: Unpacked[], congested: ReadonlySet<Queue>): Failure | null {
    const { core, seen } = this.parts;
    const taken: Unpacked[] = [];
    let failure: Failure | null = null;
    core.turn.enter();
    core.journal.gather(true);
    for (let one = rest.pop(); one !== undefined; one = rest.pop()) {
      // During a wait, the box may have sent it again on a new connection.
      if (seen.has(this.box, one.message.stream, one.message.serial)) continue;
      const outcome = core.admission.admit(one.publication, one.clearance, this.recourseOfEach, null);
      if (one.publication.stored && one.publication.qos > 0) core.journal.barrier(one.publication.hold());
      if (outcome.kind !== 'accepted' && this.comesAgain(outcome)) failure = outcome;
      else taken.push(one);
      if (failure !== null || (this.repeatable && congested.size > 0)) break;
    }
    this.record(taken);
    core.journal.join();
    core.turn.leave();
    return failure;
  }

  /** Notes the serials of the messages, and makes the acknowledgement of their batch wait for them. */
  private record(taken: readonly Unpacked[]): void {
    const { parts, box, batch } = this;
    let skipped = 0;
    let first = 0;
    for (const [i, { message }] of taken.entries()) {
      const next = taken.at(i + 1)?.message;
      first ||= message.serial;
      if (next?.stream === message.stream && next.serial === message.serial + 1) continue;
      skipped += parts.seen.add(box, message.stream, first, message.serial);
      first = 0;
    }
    this.logGap(skipped);
    for (const { message, publication } of taken) {
      const { held } = publication;
      if (held === null) continue;
      // A receiver that turns the message down, such as a handler of the library, must get it again.
      held.whenDone(() => held.refused && parts.seen.remove(box, message.stream, message.serial));
      batch.hold().follow(held);
    }
    parts.messages.value += taken.length;
    this.publishedCount += taken.length;
  }

  private logGap(messages: number): void {
    const { parts, box } = this;
    if (messages > 0) parts.core.log('warn', 'BAT-GAP', { box, messages, missing: parts.seen.missing(box) });
  }
}
