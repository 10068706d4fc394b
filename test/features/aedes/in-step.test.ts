// When a gateway of a shared broker may acknowledge again after it has lost Redis.
import { expect, test } from 'vitest';
import { IN_STEP, InStep } from '../../../src/features/aedes/in-step.ts';
import { FakeClock } from '../../harness/clock.ts';

class Place {
  readonly clock = new FakeClock();
  up = true;
  returned = 0;
  reading = Promise.resolve();
  readonly told: [string, string][] = [];
  readonly inStep = new InStep({
    clock: this.clock,
    log: () => {},
    ready: () => this.up,
    listen: async () => {},
    clients: () => this.reading.then(() => ['kept']),
    subscriptions: async () => [{ topic: 't', qos: 1 }],
    tell: async (topic, payload) => {
      this.told.push([topic, payload]);
    },
    onReturn: () => this.returned++,
  });

  /** Echoes its last message back to it. */
  echo(): void {
    this.inStep.heard(this.told[this.told.length - 1][1]);
  }
}

test('it is in step once the state in Redis has been broadcast and echoed back', async () => {
  const place = new Place();
  const { inStep, told } = place;
  place.up = false;
  inStep.lost();
  await inStep.catchUp();
  expect([inStep.now, told]).toEqual([false, []]);
  place.up = true;
  await inStep.catchUp();
  expect(told.map(([topic]) => topic)).toEqual(['$SYS/sub/add', IN_STEP]);
  expect(JSON.parse(told[0][1])).toEqual({ clientId: 'kept', subs: [{ topic: 't', qos: 1 }] });
  expect([inStep.now, place.returned]).toEqual([false, 0]);
  place.echo();
  expect([inStep.now, place.returned]).toEqual([true, 1]);
});

test('a missing echo is requested again, and a stale one is ignored', async () => {
  const place = new Place();
  const { inStep, told, clock } = place;
  inStep.lost();
  await inStep.catchUp();
  const [, before] = told[told.length - 1];
  await clock.advanceAsync(1000);
  inStep.heard(before);
  expect(inStep.now).toBe(false);
  place.echo();
  expect(inStep.now).toBe(true);
  expect(clock.waiting).toBe(0);
});

test('catching up may take longer than the time between two attempts', async () => {
  const place = new Place();
  place.reading = new Promise((resolve) => place.clock.after(2500, resolve));
  place.inStep.lost();
  const first = place.inStep.catchUp();
  await place.clock.advanceAsync(0);
  place.reading = new Promise(() => {});
  await place.clock.advanceAsync(2500);
  await first;
  place.echo();
  expect(place.inStep.now).toBe(true);
});
