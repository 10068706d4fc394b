// A warning that repeats is logged at first, and then counted.
import { expect, test } from 'vitest';
import { budgetLog, type Fields, type Log } from '../../../src/core/base/log/log.ts';
import { logRefusal } from '../../../src/core/base/log/refusals.ts';
import { RepeatedWarnings } from '../../../src/core/base/log/repeats.ts';
import { allLogIds } from '../../../src/gateway/log-ids.ts';
import { FakeClock } from '../../harness/clock.ts';

function setUp() {
  const clock = new FakeClock();
  const [warnings, infos]: Fields[][] = [[], []];
  const target: Log = (level, _, fields = {}) => void (level === 'warn' ? warnings : infos).push(fields);
  const repeats = new RepeatedWarnings(
    budgetLog(target, () => clock.mono(), new Set(allLogIds().strangers)),
    clock,
    new Set(allLogIds().repeated),
  );
  let port = 0;
  const refuse = (clientId: string, reason = 'bad-password'): void =>
    logRefusal(repeats.log, { clientId, reason, remote: `192.0.2.1:${++port}` });
  return { clock, warnings, infos, repeats, refuse };
}

test('a fleet causes a few lines, which account for every refusal', () => {
  const { clock, warnings, repeats, refuse } = setUp();
  for (let round = 0; round < 10; round++) {
    for (let device = 0; device < 1000; device++) refuse(`d${device}`);
    clock.advance(30_000);
  }
  repeats.stop();
  expect(warnings.length).toBeLessThan(20);
  expect(warnings.reduce((sum, line) => sum + Number(line.repeats ?? 1), 0)).toBe(10_000);
});

test('one device is counted ever more rarely, hides no other, and is news again after a pause', () => {
  const { clock, warnings, infos, refuse } = setUp();
  for (let minute = 0; minute < 183; minute++) {
    refuse('a');
    refuse('a');
    clock.advance(60_000);
  }
  expect(warnings.map((line) => line.repeats)).toEqual([undefined, 1, 4, 8, 16, 32, 64, 120, 120]);
  expect(infos).toHaveLength(365);
  refuse('b');
  clock.advance(660_000);
  refuse('a');
  expect(warnings.slice(9).map((line) => line.clientId)).toEqual(['b', 'a']);
});

test('reasons that quote a peer cannot multiply the lines, or hide an ordinary mistake', () => {
  const { warnings, refuse } = setUp();
  for (let i = 0; i < 250; i++) refuse('scanner', 'x'.repeat(i));
  refuse('meter');
  expect(warnings.length).toBeLessThan(40);
  expect(warnings.at(-1)?.clientId).toBe('meter');
});

test('the port test of a load balancer is no warning', () => {
  const { warnings, refuse } = setUp();
  refuse('', 'silent');
  expect(warnings).toEqual([]);
});
