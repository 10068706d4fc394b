// Lines of an export, as pandas and editors leave them.
import { expect, test } from 'vitest';
import { type ReplayLine, readReplayLine } from '../../../../src/features/recording/cli/replay-line.ts';

const read = (members: string) => readReplayLine(`{"topic":"a",${members}}`) as ReplayLine;

test.each([
  ['0012345', '12345', '0012345'],
  ['21.50', '21.5', '21.50'],
  ['7', '7.0', '7'],
  ['0.123456789012345', '0.123456789', '0.123456789012345'],
  ['12345678901234567890123', '1.23456789e+22', '12345678901234567890123'],
  ['{"a": 1.0}', '{"a":1}', '{"a": 1.0}'],
  ['\xff', 'null', '\xff'],
  ['\xff', '""', '\xff'],
  ['0012345', '"12345"', '12345'],
  ['21.5', '22.0', '22.0'],
  ['1780000000000', '1780000000001', '1780000000001'],
  ['', '0', '0'],
])('%j with the payload %s plays as %j', (recorded, payload, played) => {
  const { message, warnings } = read(`"payload":${payload},"payload_base64":"${btoa(recorded)}"`);
  expect([Buffer.from(message.payload).toString('latin1'), warnings.length]).toEqual([
    played,
    Number(played !== recorded),
  ]);
});

test.each([
  ['"payload":null,"bytes":3', 'lost its payload'],
  ['"payload":null,"payload_base64":null', 'lost its payload'],
  ['"payload_base64":"AAAA","cut":true', 'only the beginning'],
  ['"payload":-Infinity', 'column 24: JSON has no NaN'],
  ['"payload":None', 'true, false and null'],
  ["'payload':1", 'double quotes'],
  ['"payload":"', 'ends too early'],
])('%s is refused', (members, problem) => {
  expect(read(members)).toContain(problem);
});

test.each(['"payload":null', '"payload":12345,"bytes":7'])('%s plays with a warning', (members) => {
  expect(read(members).warnings).toEqual([expect.stringContaining('payload_base64 is missing')]);
});

test.each([
  '"time":"2026-05-28T20:26:40.250"',
  '"time":"2026-05-28 22:26:40.250000+02:00"',
  '"at":"2026-05-28T20:26:40.250Z"',
])('%s is a time', (member) => {
  expect(read(`"payload":"",${member}`)).toMatchObject({ timeMs: 1_780_000_000_250, warnings: [] });
});
