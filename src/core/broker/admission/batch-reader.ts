// Decodes a batch and clears the topics of its messages. Either step may take time.
import { Mutex } from '../../base/mutex.ts';
import { type BatchedMessage, type DecodedBatch, decodeBatch } from '../../mqtt/codec/batch.ts';
import type { Admitter, Clearance, Submitter } from './admission.ts';

export interface ClearedMessage {
  readonly message: BatchedMessage;
  readonly clearance: Clearance;
}

/** A text says why the batch cannot be read. null: no source of permissions could decide. */
export type BatchContents = readonly ClearedMessage[] | string | null;

export class BatchReader {
  private readonly admission: Admitter;
  /** Large batches are inflated one at a time, which bounds their memory however many sources send them. */
  private readonly inflating = new Mutex();

  constructor(admission: Admitter) {
    this.admission = admission;
  }

  /** Never throws or rejects. */
  read(batch: Buffer, submitter: Submitter, mostBytes: number): BatchContents | Promise<BatchContents> {
    const clear = (decoded: DecodedBatch): BatchContents | Promise<BatchContents> =>
      typeof decoded === 'string' ? decoded : this.clear(decoded, submitter, [], new Map());
    const decoded = decodeBatch(batch, mostBytes, (work) => this.inflating.run(work));
    const contents = decoded instanceof Promise ? decoded.then(clear) : clear(decoded);
    return contents instanceof Promise ? contents.catch(() => null) : contents;
  }

  /** Continues behind `cleared`. Slow checks are made one after the other, as they are for single messages. */
  private clear(
    messages: readonly BatchedMessage[],
    submitter: Submitter,
    cleared: ClearedMessage[],
    known: Map<string, Clearance>,
  ): BatchContents | Promise<BatchContents> {
    while (cleared.length < messages.length) {
      const message = messages[cleared.length];
      const { topic, qos, retain } = message;
      const key = `${qos} ${retain} ${topic}`;
      const clearance = known.get(key) ?? this.admission.clear(submitter, topic, qos, retain);
      if (clearance instanceof Promise)
        return clearance.then((decided) => this.clear(messages, submitter, cleared, known.set(key, decided)));
      known.set(key, clearance);
      // A batch inside a batch is not unpacked, or the limit on its size would multiply. The pipeline refuses it.
      cleared.push({ message, clearance: clearance.batchOf ? { ...clearance, batchOf: undefined } : clearance });
    }
    return cleared;
  }
}
