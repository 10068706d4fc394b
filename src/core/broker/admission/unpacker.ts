// Takes the batches on the topics of topics.unpack from their sources, and gives each source its outcome. unpacking.ts
// does the work, which may have to wait: a source that can wait submits the batch again when it is done, and any other
// gets a hold. Loaded only with topics.unpack. Source: docs/reference/batch-format.md.
//
// A batch of several that is refused takes those already on their way with it, so that they do not overtake it. So
// does any batch that the disk refuses, if its box gets a notice of that.
import type { MetricSpec, Metrics } from '../../base/metrics.ts';
import { hasSeveral, isChained } from '../../mqtt/codec/batch.ts';
import { type Hold, Publication } from '../../mqtt/message.ts';
import {
  accepted,
  type Deferred,
  DISK_FULL,
  deferred,
  type PublishOutcome,
  type Rejected,
} from '../../mqtt/outcome.ts';
import type { QueueSet } from '../../queue/queue.ts';
import type { BoxView, StateTables } from '../broker.ts';
import type { Core } from '../session/session.ts';
import type { BatchUnpacker, Recourse, Submitter } from './admission.ts';
import { Backpressure } from './backpressure.ts';
import { BatchReader } from './batch-reader.ts';
import { Resumption } from './resumption.ts';
import { SeenSerials } from './serials.ts';
import { Unpacking, type UnpackingParts } from './unpacking.ts';

export const UNPACK_METRICS = {
  messages: {
    name: 'tidegate_unpacked_messages_total',
    text: 'Messages taken out of batches, without repeats',
    type: 'counter',
    unit: 'messages',
  },
  repeats: {
    name: 'tidegate_unpacked_repeats_total',
    text: 'Messages in batches that were dropped because they had come before',
    type: 'counter',
    unit: 'messages',
  },
  missing: {
    name: 'tidegate_unpacked_missing_messages',
    text: 'Messages in the gaps of all gateways that send batches; falls when one comes late',
    type: 'gauge',
    unit: 'messages',
  },
} as const satisfies Record<string, MetricSpec>;

/** Outcomes that are kept for one source. A bridge has one for each of its rules that a batch matches. */
const MOST_KEPT = 16;

export class Unpacker implements BatchUnpacker {
  private readonly parts: UnpackingParts;
  /** The batches that their sources will submit again. */
  private readonly kept = new WeakMap<Submitter, Unpacking[]>();
  /** The publishers whose latest batch was refused, and why. */
  private readonly refusals = new WeakMap<Submitter, Rejected | Deferred>();

  constructor(core: Core, tables: StateTables, queues: QueueSet, metrics: Metrics) {
    const seen = new SeenSerials(tables, core.journal.durable);
    seen.restore();
    this.parts = {
      core,
      reader: new BatchReader(core.admission),
      seen,
      resumption: new Resumption(seen),
      backpressure: new Backpressure(queues, core.clock),
      messages: metrics.cell(UNPACK_METRICS.messages),
      repeats: metrics.cell(UNPACK_METRICS.repeats),
    };
    metrics.read(UNPACK_METRICS.missing, () => this.boxes().reduce((sum, { missing }) => sum + missing, 0));
  }

  boxes(): BoxView[] {
    const { seen } = this.parts;
    return seen.names().map((topic) => ({ topic, missing: seen.missing(topic) }));
  }

  prepare(batch: Publication, submitter: Submitter, recourse: Recourse): Promise<void> | null {
    if (this.refusalAhead(batch, submitter) !== undefined) return null;
    const unpacking = this.find(batch, submitter, recourse);
    this.keep(submitter, unpacking);
    return unpacking.outcome instanceof Promise ? unpacking.outcome.then(() => {}) : null;
  }

  unpack(batch: Publication, submitter: Submitter, recourse: Recourse): PublishOutcome {
    const ahead = this.refusalAhead(batch, submitter);
    if (ahead !== undefined) return ahead;
    const unpacking = this.find(batch, submitter, recourse);
    const { outcome } = unpacking;
    if (outcome instanceof Promise && recourse === 'resends') {
      this.keep(submitter, unpacking);
      return deferred(
        'undecided',
        outcome.then(() => {}),
      );
    }
    if (batch.origin.kind === 'client') this.parts.core.stats.received += unpacking.publishedCount;
    if (outcome instanceof Promise || outcome.kind === 'accepted') {
      this.refusals.delete(submitter);
      // The messages have waited at the box already, which writes them to its flash if the answer is late.
      batch.delayMs = 0;
      return accepted(true, awaiting(batch.hold(), outcome));
    }
    const isAway = outcome === DISK_FULL && submitter.notified === true;
    const resent = recourse === 'tells' && batch.origin.kind === 'client' && (isAway || hasSeveral(batch.payload()));
    if (resent) this.refusals.set(submitter, outcome);
    else this.refusals.delete(submitter);
    return outcome;
  }

  private refusalAhead(batch: Publication, submitter: Submitter): Rejected | Deferred | undefined {
    return isChained(batch.payload()) ? this.refusals.get(submitter) : undefined;
  }

  /** Takes the batch from those that are kept, or begins to unpack it. */
  private find(batch: Publication, submitter: Submitter, recourse: Recourse): Unpacking {
    const kept = this.kept.get(submitter) ?? [];
    const at = kept.findIndex((one) => one.isOf(batch));
    if (at >= 0) return kept.splice(at, 1)[0];
    // The source's publication is valid only during this call.
    const copy = new Publication(batch.origin);
    copy.load(batch.message());
    return new Unpacking(this.parts, copy, submitter, recourse).start();
  }

  private keep(submitter: Submitter, unpacking: Unpacking): void {
    this.kept.set(submitter, [...(this.kept.get(submitter) ?? []).slice(1 - MOST_KEPT), unpacking]);
  }
}

/** Makes `hold` end as the batch does. */
function awaiting(hold: Hold, outcome: PublishOutcome | Promise<PublishOutcome>): Hold {
  const settle = (known: PublishOutcome): void => {
    if (known.kind !== 'accepted') hold.done(known.reasonCode);
    else {
      if (known.hold !== null) hold.follow(known.hold);
      hold.done();
    }
  };
  hold.add();
  if (outcome instanceof Promise) void outcome.then(settle);
  else settle(outcome);
  return hold;
}
