import { expect, test } from 'vitest';
import { HubOutages } from '../../../src/bridge/mqtt/outages.ts';

const bulk = (sequence: number) => ({ priority: 0, sequence });
const ALARM = { priority: 5, sequence: 1 };

function closedOn(...sequences: number[]): HubOutages {
  const outages = new HubOutages();
  for (const sequence of sequences) outages.failed('closed', bulk(sequence));
  return outages;
}

test.each([
  ['an alarm', [ALARM], true],
  ['the oldest message', [bulk(1)], true],
  ['all that failed', [bulk(1), bulk(2)], false],
  ['a later message', [bulk(2)], false],
])('a close after the hub took %s is a relapse or not', (_, taken, isRelapse) => {
  const outages = closedOn(1, 2);
  for (const one of taken) outages.delivered(one);
  expect(outages.takeRelapse()).toBe(isRelapse);
});

test('steady alarms excuse a message only a few times', () => {
  const outages = closedOn(1);
  const excused = Array.from({ length: 5 }, () => {
    outages.delivered(ALARM);
    const isRelapse = outages.takeRelapse();
    outages.failed('closed', bulk(1));
    return isRelapse;
  });
  expect(excused).toEqual([true, true, true, true, false]);
});

test('a message that brings the hub down is passed in the end', () => {
  const outages = new HubOutages();
  const staysFirst = Array.from({ length: 7 }, () => [outages.failed('closed', bulk(1)), outages.unreachable()]);
  expect(staysFirst.map((answers) => answers.includes(true))).toEqual([true, true, true, true, true, false, false]);
});

test('a long outage restarts the probes once, and only if something has failed', () => {
  const outages = closedOn(1, 2);
  expect([outages.unreachable(), outages.unreachable(), closedOn().unreachable()]).toEqual([true, false, false]);
});
