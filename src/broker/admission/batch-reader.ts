// Decodes a batch and clears the topics of its messages: the steps of unpacking that may take time. If they do, the
// source is asked to submit the batch again when they are done, as it is for any slow check of permissions.
import { Mutex } from '../../base/mutex.ts';
import { type BatchedMessage, type DecodedBatch, decodeBatch } from '../../mqtt/codec/batch.ts';
import type { Admitter, Clearance, Submitter } from './admission.ts';

/** Batches of one source that are read at a time. Only REST and the library submit more than one. */
const MOST_READINGS = 16;

export interface ClearedMessage {
  readonly message: BatchedMessage;
  readonly clearance: Clearance;
}

/** A text says why the batch cannot be read. null: no source of permissions could decide. */
type Contents = readonly ClearedMessage[] | string | null;

interface Reading {
  readonly batch: Buffer;
  /** Of the source's permissions. */
  readonly version: number | undefined;
  contents: Contents | Promise<void>;
}

export class BatchReader {
  private readonly admission: Admitter;
  private readonly readings = new WeakMap<Submitter, Reading[]>();
  /** Large batches are inflated one at a time, which bounds their memory however many sources send them. */
  private readonly inflating = new Mutex();

  constructor(admission: Admitter) {
    this.admission = admission;
  }

  /**
   * Returns the contents of a batch, or a promise for when to ask again.
   * @param keep the source will ask once more, even if the contents are ready
   */
  read(payload: Uint8Array, submitter: Submitter, mostBytes: number, keep: boolean): Contents | Promise<void> {
    const version = submitter.access()?.authorizer.version;
    const readings = (this.readings.get(submitter) ?? []).filter((one) => one.version === version);
    // The payload is copied, because it is valid only during this call.
    const reading =
      readings.find(({ batch }) => batch.equals(payload)) ??
      this.begin({ batch: Buffer.from(payload), version, contents: null }, submitter, mostBytes);
    const others = readings.filter((one) => one !== reading).slice(1 - MOST_READINGS);
    this.readings.set(submitter, keep || reading.contents instanceof Promise ? [...others, reading] : others);
    return reading.contents;
  }

  private begin(reading: Reading, submitter: Submitter, mostBytes: number): Reading {
    const clear = (decoded: DecodedBatch): Contents | Promise<Contents> =>
      typeof decoded === 'string' ? decoded : this.clear(decoded, submitter, [], new Map());
    const settle = (contents: Contents): void => {
      reading.contents = contents;
    };
    const decoded = decodeBatch(reading.batch, mostBytes, (work) => this.inflating.run(work));
    const contents = decoded instanceof Promise ? decoded.then(clear) : clear(decoded);
    reading.contents = contents instanceof Promise ? contents.then(settle, () => settle(null)) : contents;
    return reading;
  }

  /** Continues behind `cleared`. Slow checks are made one after the other, as they are for single messages. */
  private clear(
    messages: readonly BatchedMessage[],
    submitter: Submitter,
    cleared: ClearedMessage[],
    known: Map<string, Clearance>,
  ): Contents | Promise<Contents> {
    while (cleared.length < messages.length) {
      const message = messages[cleared.length];
      const { topic, qos, retain } = message;
      const key = `${qos} ${retain} ${topic}`;
      const clearance = known.get(key) ?? this.admission.clear(submitter, topic, qos, retain);
      if (clearance instanceof Promise)
        return clearance.then((decided) => this.clear(messages, submitter, cleared, known.set(key, decided)));
      known.set(key, clearance);
      // A batch inside a batch stays packed, or the limit on its size would multiply.
      cleared.push({ message, clearance: clearance.batchOf ? { ...clearance, batchOf: undefined } : clearance });
    }
    return cleared;
  }
}
