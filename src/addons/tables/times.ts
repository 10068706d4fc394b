// The time of a row's arrival. Its label has the stamp of bridge/mqtt/stamps.ts with one more field: what the clock
// showed then. That stands in for the corrected time while the clock is not confirmed, so that every row has a time.
import type { Clock } from '../../base/clock.ts';
import { arrivalTimeIn, fieldsOf, Stamper, stampOf } from '../../bridge/mqtt/stamps.ts';
import type { MessageTimes } from '../../broker/broker.ts';
import { type ArrivalTime, givenTime, UNKNOWN_TIME } from '../../mqtt/arrival-time.ts';
import type { Publication } from '../../mqtt/message.ts';
import { timeIn } from '../../mqtt/time-property.ts';

const RADIX = 36;
const SHOWN_FIELD = 4;

export class RowTimes {
  private readonly times: MessageTimes;
  private readonly clock: Clock;
  private readonly stamper: Stamper;
  private readonly unconfirmed: () => void;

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
    const shownMs = this.times.wallMs(arrived) ?? this.clock.now();
    return stampOf(arrived, `${this.stamper.nextSerial(0)}.${shownMs.toString(RADIX)}`);
  }

  /** NaN if the row was queued by 1.3.0, or for another receiver. */
  shownMs(label: string | null): number {
    return Number.parseInt(fieldsOf(label)[SHOWN_FIELD], RADIX);
  }

  timeMs(label: string | null, shownMs: number): number {
    const correctedMs = this.times.wallMs(arrivalTimeIn(label) ?? UNKNOWN_TIME);
    if (correctedMs !== null) return correctedMs;
    if (Number.isNaN(shownMs)) return this.clock.now();
    this.unconfirmed();
    return shownMs;
  }
}
