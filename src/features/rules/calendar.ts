// The parts of a time in a named zone, as in now.getHours('Europe/Berlin'). The library reads them from a date in the
// zone of this process, and so is wrong around that zone's summer time. Used by expression.ts.
import type { Environment } from '@marcbachmann/cel-js';
import { BoundedCache } from '../../core/base/collections/bounded.ts';
import { DAY_MS } from './keys/schema.ts';

/** Each gets a date that shows the local time as its UTC. */
const PARTS: Readonly<Record<string, (local: Date) => number>> = {
  getFullYear: (local) => local.getUTCFullYear(),
  getMonth: (local) => local.getUTCMonth(),
  getDate: (local) => local.getUTCDate(),
  getDayOfMonth: (local) => local.getUTCDate() - 1,
  getDayOfWeek: (local) => local.getUTCDay(),
  getDayOfYear: (local) => (local.getTime() - new Date(local).setUTCMonth(0, 1)) / DAY_MS,
  getHours: (local) => local.getUTCHours(),
  getMinutes: (local) => local.getUTCMinutes(),
  getSeconds: (local) => local.getUTCSeconds(),
};
/** The library does not let a function be replaced, so ours have this at the end of their names. */
export const IN_ZONE = 'InZone';
/** A message may name the zone. */
const MAX_ZONES = 64;

export function registerCalendar(environment: Environment): void {
  const formats = new BoundedCache<string, Intl.DateTimeFormat>(MAX_ZONES);
  const localOf = (time: Date, timeZone: string): Date => {
    const format = formats.get(timeZone) ?? Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
    if (!formats.has(timeZone)) formats.set(timeZone, format);
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT(\D)(\d+):(\d+)(?::(\d+))?/.exec(format.format(time)) ?? [];
    const offsetMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
    return new Date(time.getTime() + (sign === '+' ? offsetMs : -offsetMs));
  };
  for (const [name, partOf] of Object.entries(PARTS))
    environment.registerFunction(
      `google.protobuf.Timestamp.${name}${IN_ZONE}(string): int`,
      (time: Date, zone: string) => BigInt(partOf(localOf(time, zone))),
    );
  environment.registerFunction(`google.protobuf.Timestamp.getDayOfYear${IN_ZONE}(): int`, (time: Date) =>
    BigInt(PARTS.getDayOfYear(time)),
  );
}

/** The name under which a method with this many arguments is to be called. */
export function calendarName(method: string, argumentCount: number): string {
  return Object.hasOwn(PARTS, method) && (argumentCount > 0 || method === 'getDayOfYear') ? method + IN_ZONE : method;
}
