// Publishes the messages of a batch in its place, each with the rights of the batch's publisher. Loaded only with
// topics.unpack. Source: docs/reference/batch-format.md.
//
//   1. batch-reader.ts decodes the batch and clears its topics.
//   2. Messages that serials.ts has seen are left out.
//   3. If the publisher can be told, all the others are checked first, and one failure refuses the whole batch.
//      Otherwise a refusal would lose them all, so only those that fail are dropped.
//   4. The messages and their serials are committed together, and the batch is acknowledged after that.
//
// A limit that the batch's own messages reach stops it halfway. It is then refused, and step 2 makes its resend safe.
// A batch of several that is refused takes those already on their way with it, so that they do not overtake it.
import { brief } from '../../base/brief.ts';
import { partyOf } from '../../base/drops.ts';
import type { Cell, MetricSpec, Metrics } from '../../base/metrics.ts';
import { type BatchedMessage, hasSeveral, isChained } from '../../mqtt/codec/batch.ts';
import { type Hold, Publication } from '../../mqtt/message.ts';
import { isMessageProperty } from '../../mqtt/message-property.ts';
import { accepted, type Deferred, deferred, type PublishOutcome, type Rejected } from '../../mqtt/outcome.ts';
import { PAYLOAD_FORMAT_INVALID, SUCCESS } from '../../mqtt/reason.ts';
import { withTime } from '../../mqtt/time-property.ts';
import type { BoxView, StateTables } from '../broker.ts';
import type { Core } from '../session/session.ts';
import type { BatchUnpacker, Clearance, Recourse, Submitter } from './admission.ts';
import { BatchReader, type ClearedMessage } from './batch-reader.ts';
import { SeenSerials } from './serials.ts';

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
    text: 'Messages in the gaps of all boxes that send batches; falls when one comes late',
    type: 'gauge',
    unit: 'messages',
  },
} as const satisfies Record<string, MetricSpec>;

const BAD_BATCH: Rejected = { kind: 'rejected', reason: 'bad-batch', reasonCode: PAYLOAD_FORMAT_INVALID };
const UNFIT: Clearance = { rejection: BAD_BATCH, plan: null };
/** A box is known by this much of its topic. */
const BOX_CHARACTERS = 256;

interface Unpacked {
  readonly message: BatchedMessage;
  readonly publication: Publication;
  clearance: Clearance;
}

export class Unpacker implements BatchUnpacker {
  private readonly core: Core;
  private readonly reader: BatchReader;
  private readonly seen: SeenSerials;
  /** The publishers whose latest batch was refused, and why. */
  private readonly refusals = new WeakMap<Submitter, Rejected | Deferred>();
  private readonly messages: Cell;
  private readonly repeats: Cell;

  constructor(core: Core, tables: StateTables, metrics: Metrics) {
    this.core = core;
    this.reader = new BatchReader(core.admission);
    this.seen = new SeenSerials(tables);
    this.seen.restore();
    this.messages = metrics.cell(UNPACK_METRICS.messages);
    this.repeats = metrics.cell(UNPACK_METRICS.repeats);
    metrics.read(UNPACK_METRICS.missing, () => this.boxes().reduce((sum, { missing }) => sum + missing, 0));
  }

  boxes(): BoxView[] {
    return this.seen.names().map((topic) => ({ topic, missing: this.seen.missing(topic) }));
  }

  prepare(batch: Publication, submitter: Submitter): Promise<void> | null {
    if (this.refusalAhead(batch, submitter) !== undefined) return null;
    const contents = this.reader.read(batch.payload(), submitter, this.mostBytes, true);
    return contents instanceof Promise ? contents : null;
  }

  unpack(batch: Publication, submitter: Submitter, recourse: Recourse): PublishOutcome {
    const ahead = this.refusalAhead(batch, submitter);
    if (ahead !== undefined) return ahead;
    const outcome = this.publish(batch, submitter, recourse);
    const resent = recourse === 'tells' && batch.origin.kind === 'client' && hasSeveral(batch.payload());
    if (outcome.kind !== 'accepted' && resent) this.refusals.set(submitter, outcome);
    else this.refusals.delete(submitter);
    return outcome;
  }

  private refusalAhead(batch: Publication, submitter: Submitter): Rejected | Deferred | undefined {
    return isChained(batch.payload()) ? this.refusals.get(submitter) : undefined;
  }

  private publish(batch: Publication, submitter: Submitter, recourse: Recourse): PublishOutcome {
    const { admission, journal, log, limits } = this.core;
    const box = brief(batch.topic, BOX_CHARACTERS);
    const contents = this.reader.read(batch.payload(), submitter, this.mostBytes, false);
    if (contents === null || contents instanceof Promise)
      return admission.fail(batch, deferred('undecided', contents), recourse);
    if (typeof contents === 'string') {
      log('warn', 'BAT-REFUSED', { box, source: partyOf(batch.origin), reason: contents });
      return admission.fail(batch, BAD_BATCH, recourse);
    }
    const all = this.unseen(box, contents).map((one) => this.unpacked(batch, one));
    // No acknowledgement can say that RETAIN is turned off, so the message goes without it.
    const each = recourse === 'tells' && !limits.retainAvailable ? 'none' : recourse;
    const refusal = recourse === 'tells' ? this.check(box, all, each) : null;
    if (refusal !== null) return refusal;
    this.repeats.value += contents.length - all.length;
    // Its messages have waited at the box already, which writes them to its flash if the answer is late.
    batch.delayMs = 0;
    journal.gather(true);
    const taken: Unpacked[] = [];
    let failure: Rejected | Deferred | null = null;
    for (const one of all) {
      const outcome = admission.admit(one.publication, one.clearance, each, null);
      if (outcome.kind !== 'accepted' && comesAgain(outcome, recourse)) {
        failure = outcome;
        break;
      }
      taken.push(one);
    }
    this.record(box, batch, taken);
    journal.join();
    // A batch of repeats waits too: the first copies may not be stored yet.
    journal.barrierAll(batch.hold());
    return failure ?? accepted(true, batch.held);
  }

  private get mostBytes(): number {
    return this.core.policies?.unpackMaxBytes ?? 0;
  }

  /** Leaves out the messages that have come before, in an earlier batch or in this one. */
  private unseen(box: string, contents: readonly ClearedMessage[]): ClearedMessage[] {
    const here = new Set<string>();
    return contents.filter(({ message: { stream, serial } }) => {
      const isNew = !this.seen.has(box, stream, serial) && !here.has(stream + serial);
      here.add(stream + serial);
      return isNew;
    });
  }

  private unpacked(batch: Publication, { message, clearance }: ClearedMessage): Unpacked {
    const { limits, clock, slab } = this.core;
    const { topic, payload, qos, properties } = message;
    const publication = new Publication(batch.origin, slab);
    publication.topic = clearance.plan?.topic ?? topic;
    publication.buffer = payload;
    publication.payloadEnd = payload.length;
    publication.qos = qos > limits.maxQos ? limits.maxQos : qos;
    publication.retain = message.retain;
    publication.properties = withTime(properties, message.timeMs);
    const expiry = properties?.messageExpiryInterval;
    if (expiry !== undefined) publication.expiresAt = clock.steady() + expiry * 1000;
    // As a PUBLISH of its own, such a message would not have got past the decoder.
    const fits = limits.maxPacketSize === 0 || topic.length + payload.length <= limits.maxPacketSize;
    const isValid = Object.entries(properties ?? {}).every(([name, value]) => isMessageProperty(name, value));
    return { message, publication, clearance: fits && isValid ? clearance : UNFIT };
  }

  /** Returns the first failure that the publisher has to know of. */
  private check(box: string, all: readonly Unpacked[], recourse: Recourse): Rejected | Deferred | null {
    const { admission, log } = this.core;
    for (const one of all) {
      const { publication, clearance } = one;
      const failure = admission.check(publication, clearance, recourse);
      if (failure !== null && comesAgain(failure, 'tells')) {
        const topic = brief(publication.topic, BOX_CHARACTERS);
        log('warn', 'BAT-REFUSED', { box, source: partyOf(publication.origin), reason: failure.reason, topic });
        return admission.fail(publication, failure, recourse);
      }
      // The checks of a payload count and tag it, so they must not run a second time.
      const rejection = failure?.kind === 'rejected' ? failure : null;
      if (clearance.plan?.checks)
        one.clearance = { ...clearance, rejection, plan: { ...clearance.plan, checks: null } };
    }
    return null;
  }

  /** Notes the serials of the messages, and makes the acknowledgement of their batch wait for them. */
  private record(box: string, batch: Publication, taken: readonly Unpacked[]): void {
    const { seen, core } = this;
    let skipped = 0;
    let first = 0;
    for (const [i, { message }] of taken.entries()) {
      const next = taken.at(i + 1)?.message;
      first ||= message.serial;
      if (next?.stream === message.stream && next.serial === message.serial + 1) continue;
      skipped += seen.add(box, message.stream, first, message.serial);
      first = 0;
    }
    if (skipped > 0) core.log('warn', 'BAT-GAP', { box, messages: skipped, missing: seen.missing(box) });
    for (const { message, publication } of taken)
      if (publication.held !== null) this.await(box, message, publication.held, batch.hold());
    this.messages.value += taken.length;
    if (batch.origin.kind === 'client') core.stats.received += taken.length;
  }

  private await(box: string, { stream, serial }: BatchedMessage, own: Hold, whole: Hold): void {
    whole.add();
    own.whenDone((reasonCode) => {
      if (!own.refused) whole.unstored(reasonCode);
      else {
        this.seen.remove(box, stream, serial);
        whole.done(reasonCode);
      }
    });
  }
}

/** Whether the source keeps a message that has failed in this way, so that it must not count as seen. */
function comesAgain({ kind, reasonCode }: Rejected | Deferred, recourse: Recourse): boolean {
  return recourse === 'tells' ? reasonCode !== SUCCESS : recourse === 'resends' && kind === 'later';
}
