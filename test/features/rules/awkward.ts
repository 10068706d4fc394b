// Payloads as devices really send them, and the one value that every kind of rule and every database must find in each.

/** `gone`: the device has no value. `broken`: the message is an error, and says nothing about the value. */
export type AwkwardValue = number | string | typeof GONE | typeof BROKEN;
export const GONE = Symbol('gone');
export const BROKEN = Symbol('broken');

/** Finds the value in a bare payload and in an object. */
export const READING = '(type(payload) == map ? payload.v : payload)';

const NON_NUMBERS = ['nan', '-nan', '-nan(ind)', 'NaN', 'inf', '-inf', '+Inf', 'Infinity', '-Infinity'];

export const AWKWARD: readonly (readonly [payload: Buffer, value: AwkwardValue])[] = (
  [
    ...['81.5', '81.5\0', '81.5\0\0\0', '81.5\r\n\0', '{"v":81.5}\0'].map((text) => [text, 81.5] as const),
    ['{"Heat":nan,"v":0}', 0],
    ['{"list":[inf,-Infinity],"v":-2}\0', -2],
    ...NON_NUMBERS.flatMap((word) => [word, `${word}\0`, `{"v": ${word}}`].map((text) => [text, GONE] as const)),
    ...['open', 'open\0', '"open"\0', '{"v":"open"}\0'].map((text) => [text, 'open'] as const),
    ...['[info] up', '{pump} on', 'info', 'nano', 'inf 3'].map((text) => [text, text] as const),
    ...['004400', '45E100', '1.10'].map((text) => [`{"v":"${text}"}`, text] as const),
    ...['{"v":1', '{"v":1,}\0', ' { "v":nano}', '{"v":1}{"v":2}', '{"v":1,"unit":"\xb0C"}'].map(
      (text) => [text, BROKEN] as const,
    ),
  ] satisfies (readonly [string, AwkwardValue])[]
).map(([text, value]) => [Buffer.from(text, 'latin1'), value]);

/** What a device's value is once each payload has followed 7, or "before" for a text; null if it has none. */
export const LAST_VALUES = AWKWARD.map(([, value]) => (value === BROKEN ? 7 : value === GONE ? null : value));

export function earlierOf(value: AwkwardValue): string {
  return typeof value === 'string' ? 'before' : '7';
}

/** Values that it takes an expression to find. null: the expression fails, so there is no value. */
export const MEANT: readonly (readonly [expression: string, payload: string, value: number | string | null])[] = [
  ...['1.10', '12E45678', '89490200001234567890', '21.50'].map((text) => ['string(payload)', text, text] as const),
  ['int(payload.v)', '{"v":""}', null],
  ['millis(timestamp(payload.v))', '{"v":"04.01.2027 10:00:00.123"}', null],
  ['timestamp(payload.v).getDayOfYear()', '{"v":"2027-07-01T12:00:00Z"}', 181],
  ["unpack(fromHex(payload.v), 0, 'f32be')", '{"v":"4141999a"}', 12.1],
  ["unpack(fromByteList(payload), 0, 'f32cdab')", '[153,154,65,65]', 12.1],
  ['payload == 65535 ? null : round(payload)', '21.4', 21],
  ['payload > 9 ? 5.5 : 6', '1', 6],
];
