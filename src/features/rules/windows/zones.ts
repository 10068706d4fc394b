// Notices a device whose clock is steadily whole hours off, as it is when the device and the gateway differ in zone.
import { offsetText } from '../../../core/base/text/units.ts';

const MINUTE_MS = 60_000;
/** Some zones differ by half an hour. */
const UNIT_MS = 30 * MINUTE_MS;
/** The zones reach from UTC-12 to UTC+14. */
const MAX_UNITS = 52;
/** How far the device's clock may be from the right time of its zone. */
const ERROR_MS = 2 * MINUTE_MS;
/** The lag of a buffer passes through whole hours too, but it does not stay within this. */
const JITTER_MS = 5000;
const MAX_TOPICS = 1000;

export class ZoneWatch {
  private readonly steadyMs: number;
  /** By topic: how far its clock is ahead, and the monotonic time since when. Infinity once that has been reported. */
  private readonly suspects = new Map<string, { readonly aheadMs: number; sinceMs: number }>();

  constructor(windowMs: number) {
    this.steadyMs = Math.min(windowMs, MINUTE_MS);
  }

  /** Returns the fields of a warning, once, when a topic's clock has been ahead by about `aheadMs` for long enough. */
  note(topic: string, aheadMs: number, monoMs: number): Record<string, string | number> | null {
    const units = Math.round(aheadMs / UNIT_MS);
    if (units === 0 || !(Math.abs(units) <= MAX_UNITS) || Math.abs(aheadMs - units * UNIT_MS) > ERROR_MS) {
      this.suspects.delete(topic);
      return null;
    }
    const suspect = this.suspects.get(topic);
    if (suspect === undefined || (suspect.sinceMs < Infinity && Math.abs(aheadMs - suspect.aheadMs) > JITTER_MS)) {
      if (suspect !== undefined || this.suspects.size < MAX_TOPICS)
        this.suspects.set(topic, { aheadMs, sinceMs: monoMs });
      return null;
    }
    if (monoMs - suspect.sinceMs < this.steadyMs) return null;
    suspect.sinceMs = Infinity;
    const ownMinutes = -new Date().getTimezoneOffset();
    return {
      hours: units / 2,
      deviceZone: offsetText(ownMinutes + (units * UNIT_MS) / MINUTE_MS),
      gatewayZone: `${Intl.DateTimeFormat().resolvedOptions().timeZone} (${offsetText(ownMinutes)})`,
    };
  }
}
