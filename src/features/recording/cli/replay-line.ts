// Reads one line of a file to replay. An export often passes through a table, as in pandas, which turns texts into
// numbers, missing values into null and times into ISO 8601. That is undone where the line still allows it.
import { isUtf8 } from 'node:buffer';
import { isDeepStrictEqual } from 'node:util';
import { strictBase64 } from '../../../core/base/bytes/base64.ts';
import { parseJson } from '../../../core/base/text/json.ts';
import { parseMembers, type ReadMessage, readMessageJson, shownNames } from '../../../core/mqtt/message-json.ts';

/** pandas writes ten decimals, or ten digits with an exponent. */
const [ROUNDING, RELATIVE_ROUNDING] = [1e-10, 1e-9];
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:?\d\d)?$/;

export interface ReplayLine {
  readonly message: ReadMessage;
  /** Also that of a clock that was not set, since it still gives the gaps. */
  readonly timeMs: number | null;
  readonly warnings: readonly string[];
}

/** A time without a zone is UTC, as pandas writes it. */
function millisecondsOf(time: unknown): number | null {
  const [, day, clock, zone = 'Z'] = (typeof time === 'string' && ISO_TIME.exec(time)) || [];
  const ms = day === undefined ? time : Date.parse(`${day}T${clock}${zone}`);
  return typeof ms === 'number' && Number.isFinite(ms) ? ms : null;
}

/** Whether `payload` is what a table makes of the recorded bytes, rather than an edit. */
function isConverted(payload: unknown, recorded: Buffer): boolean {
  if (typeof payload === 'string') return payload === '' && !isUtf8(recorded);
  const text = recorded.toString().trim();
  if (typeof payload !== 'number') return isDeepStrictEqual(parseJson(text, false), payload);
  const error = Math.abs(Number(text.replaceAll('_', '')) - payload);
  return (
    text !== '' &&
    error <=
      (Math.abs(payload) > Number.MAX_SAFE_INTEGER
        ? Math.abs(payload) * RELATIVE_ROUNDING
        : ROUNDING + Math.abs(payload) * Number.EPSILON)
  );
}

/** A text in place of the line says what is wrong with it. */
export function readReplayLine(line: string): ReplayLine | string {
  if (!line.startsWith('{')) return 'not a JSON object; only the format jsonl can be replayed';
  const given = parseMembers(line);
  if (typeof given === 'string') return given;
  const { payload, payload_base64: base64, bytes, cut, time, at } = given;
  if (cut === true) return 'it has only the beginning of its payload; use the output of "recording export"';
  const recorded = typeof base64 === 'string' ? strictBase64(base64) : null;
  const isBare = base64 === undefined || base64 === null;
  if (payload === null && isBare && (base64 === null || bytes !== undefined))
    return 'it has lost its payload: payload is null, and payload_base64 is missing';
  const timeMs = millisecondsOf(time ?? at);
  const restored = recorded !== null && isConverted(payload, recorded);
  const members = { ...given, payload: restored ? null : payload, time: timeMs ?? time };
  const message = readMessageJson(members, Buffer.from(line));
  if (typeof message === 'string') return message;
  const warnings = shownNames(message.ignored).map((name) => `the member ${JSON.stringify(name)} is ignored`);
  if (isBare && payload === null)
    warnings.push('payload is null and payload_base64 is missing, so "null" is published');
  else if (isBare && typeof bytes === 'number' && bytes !== message.payload.length)
    warnings.push('payload_base64 is missing, and payload does not have the size that was recorded');
  return { message, timeMs, warnings };
}
