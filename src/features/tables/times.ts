// The time of a row's arrival. Its label has the stamp of bridge/stamps.ts with one more field: what the clock
// showed then. That stands in for the corrected time while the clock is not confirmed, so that every row has a time.
import type { Clock } from '../../core/base/clock.ts';
import { fieldsOf, jobIdOfFields, Stamper, stampOf } from '../../core/bridge/stamps.ts';
import type { MessageTimes } from '../../core/broker/broker.ts';
import { type ArrivalTime, givenTime, timeOfFields } from '../../core/mqtt/arrival-time.ts';
import type { Publication } from '../../core/mqtt/message.ts';
import { timeIn } from '../../core/mqtt/time-property.ts';

const RADIX = 36;
const SHOWN_FIELD = 4;
const TIME_FIELDS = [0, 1, SHOWN_FIELD];
/** A job id is the name of a stream, and a serial. */
const STREAM_CHARACTERS = 16;

/** Parallel lists. */
interface RowStamps {
  readonly jobIds: (string | null)[];
  readonly timesMs: number[];
  /** NaN if the row was queued by 1.3.0, or for another receiver. */
  readonly shownMs: number[];
}

/** The number of a row within its stream; 0 if it has no job id. */
export function serialOf(jobId: string | null): number {
  return Number.parseInt(jobId?.slice(STREAM_CHARACTERS) ?? '', RADIX) || 0;
}

export class RowTimes {
  private readonly times: MessageTimes;
  private readonly clock: Clock;
  private readonly stamper: Stamper;
  private readonly unconfirmed: () => void;
  /** The rows of a burst share their time, which is slow to look up and to format. */
  private last: { readonly arrived: ArrivalTime | null; readonly shown: string } = { arrived: null, shown: '' };

  /** @param unconfirmed called for each time that is not corrected */
  constructor(times: MessageTimes, clock: Clock, unconfirmed: () => void) {
    this.times = times;
    this.clock = clock;
    this.unconfirmed = unconfirmed;
    this.stamper = new Stamper(times, true);
    this.stamper.start();
  }

  /** The label of the next row, with a new job id. */
  labelOf({ properties }: Publication, own: ArrivalTime | null): string {
    const givenMs = timeIn(properties);
    const arrived = givenMs === null ? (own ?? this.times.now()) : givenTime(givenMs);
    if (arrived !== this.last.arrived) {
      const shownMs = this.times.wallMs(arrived) ?? this.clock.now();
      this.last = { arrived, shown: `.${shownMs.toString(RADIX)}` };
    }
    return stampOf(arrived, this.stamper.nextSerial(0) + this.last.shown);
  }

  read(labels: readonly (string | null)[]): RowStamps {
    const stamps: RowStamps = { jobIds: [], timesMs: [], shownMs: [] };
    let before: readonly string[] = [];
    let [timeMs, shownMs] = [0, 0];
    for (const label of labels) {
      const fields = fieldsOf(label);
      // The rows of a burst share their time.
      if (TIME_FIELDS.some((i) => fields[i] !== before[i])) {
        shownMs = Number.parseInt(fields[SHOWN_FIELD], RADIX);
        timeMs = this.times.wallMs(timeOfFields(fields)) ?? this.uncorrectedMs(shownMs);
      }
      before = fields;
      stamps.jobIds.push(jobIdOfFields(fields) || null);
      stamps.timesMs.push(timeMs);
      stamps.shownMs.push(shownMs);
    }
    return stamps;
  }

  private uncorrectedMs(shownMs: number): number {
    if (Number.isNaN(shownMs)) return this.clock.now();
    this.unconfirmed();
    return shownMs;
  }
}
