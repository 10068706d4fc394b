// The stamp of a queued message: when it arrived, and the serial by which the far end tells repeats and gaps.
// It goes in front of the entry's label, so it stays with the message through restarts, exports and dead letters.
//
//   @<boot>.<milliseconds since it>.<stream>.<serial> <label of the rule>
//
// Invariant: no two messages get the same stream and serial. Each start of a bridge draws new streams, so that holds
// after a crash and with a store that was restored or copied, where the queue's own sequence numbers are used again.
// Each priority has a stream of its own, so that overtaking does not look like a gap.
import { randomBytes } from 'node:crypto';
import type { MessageTimes } from '../broker/broker.ts';
import { type ArrivalTime, packTime, unpackTime } from '../mqtt/arrival-time.ts';
import type { Entry } from '../queue/queue.ts';

const MARK = '@';
/** Ends the label of a retained message that has been a dead letter. */
const DEAD = '\t';
const RADIX = 36;
/** As in mqtt/codec/batch.ts. */
const STREAM_BYTES = 8;
/** In place of a priority: the stream of the messages that were queued before the bridge sent batches. */
const UNSTAMPED = -1;

export interface MessageStamp {
  readonly stream: string;
  readonly serial: number;
  readonly timeMs: number | null;
}

/** The stamp at the start of a label, with its space; "" if there is none. */
export function stampIn(label: string | null): string {
  return label?.[0] === MARK ? label.slice(0, label.indexOf(' ') + 1) : '';
}

/** The label of the rule alone. */
export function withoutStamp(label: string | null): string | null {
  const rule = label?.[0] === MARK ? label.slice(label.indexOf(' ') + 1) || null : label;
  return rule !== null && wasDeadLetter(rule) ? rule.slice(0, -DEAD.length) : rule;
}

export function asDeadLetter(label: string | null): string | null {
  return withoutStamp(label) === null || wasDeadLetter(label) ? label : label + DEAD;
}

export function wasDeadLetter(label: string | null): boolean {
  return label?.at(-1) === DEAD;
}

/** A stamp for the front of a label. @param more its further fields, each behind a dot */
export function stampOf(arrived: ArrivalTime, more = ''): string {
  return `${MARK}${packTime(arrived)}${more} `;
}

/** The time in a label; null if it has no stamp. */
export function arrivalTimeIn(label: string | null): ArrivalTime | null {
  return label?.[0] === MARK ? unpackTime(stampIn(label).slice(MARK.length, -1)) : null;
}

export function fieldsOf(label: string | null): string[] {
  return stampIn(label).slice(MARK.length, -1).split('.');
}

/** The stream and serial in a label; null if its message has not been numbered. */
export function serialIn(label: string | null): Omit<MessageStamp, 'timeMs'> | null {
  const [, , stream, serial] = fieldsOf(label);
  return serial === undefined ? null : { stream, serial: Number.parseInt(serial, RADIX) };
}

/** The stream and serial in a label as one word; "" if it has none. All streams have names of the same length. */
export function jobIdIn(label: string | null): string {
  return jobIdOfFields(fieldsOf(label));
}

export function jobIdOfFields([, , stream, serial]: readonly string[]): string {
  return serial === undefined ? '' : stream + serial;
}

export class Stamper {
  private readonly times: MessageTimes;
  private readonly numbers: boolean;
  /** By priority. */
  private readonly streams = new Map<number, { readonly id: string; serial: number }>();

  /** @param numbers false if only times are wanted */
  constructor(times: MessageTimes, numbers: boolean) {
    this.times = times;
    this.numbers = numbers;
  }

  start(): void {
    this.times.keep();
  }

  /**
   * The stamp for the message that is queued next.
   * @param arrived null if it has just come
   * @param conflated it gets its serial only when it is sent, so that a replaced message leaves no gap
   */
  next(priority: number, arrived: ArrivalTime | null, conflated = false): string {
    return stampOf(arrived ?? this.times.now(), this.numbers && !conflated ? this.nextSerial(priority) : '');
  }

  /** Takes back the last stamp. Its message was refused and will be published again, so it leaves no gap. */
  undo(priority: number): void {
    const stream = this.streams.get(priority);
    if (stream !== undefined) stream.serial--;
  }

  /** The wall-clock time of a message that is not queued; null if it is unknown. */
  wallMs(arrived: ArrivalTime | null): number | null {
    return this.times.wallMs(arrived ?? this.times.now());
  }

  timeOf({ label }: Entry): number | null {
    const arrived = arrivalTimeIn(label);
    return arrived === null ? null : this.times.wallMs(arrived);
  }

  /** An entry without a serial gets one now, which lasts while the entry is in memory. */
  read(entry: Entry): MessageStamp {
    const known = serialIn(entry.label);
    if (known !== null) return { stream: known.stream, serial: known.serial, timeMs: this.timeOf(entry) };
    const [boot, sinceMs = ''] = fieldsOf(entry.label);
    const rest = entry.label?.slice(stampIn(entry.label).length) ?? '';
    const label = `${MARK}${boot}.${sinceMs}${this.nextSerial(UNSTAMPED)} ${rest}`;
    return this.read(Object.assign(entry, { label }));
  }

  /** The fields of a stamp that follow its time. */
  nextSerial(priority: number): string {
    const stream = this.streams.get(priority) ?? { id: randomBytes(STREAM_BYTES).toString('hex'), serial: 0 };
    this.streams.set(priority, stream);
    return `.${stream.id}.${(++stream.serial).toString(RADIX)}`;
  }
}
