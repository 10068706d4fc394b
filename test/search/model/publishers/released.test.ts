// The rules of mqtt/ack-delay.ts are frozen: drawn publishers get the same delays as in the commit that settled them.
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../../../src/core/mqtt/ack-delay.ts';
import { Hold } from '../../../../src/core/mqtt/message.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { Random } from '../../../harness/random.ts';
import { rounds } from '../../../harness/rounds.ts';
import { checkOut, hasCommit } from '../../../upgrade/checkout.ts';

const RELEASE = 'fe4ce451';
const SCRIPTS = rounds(300, 2000);

/** Publishers that change their habits now and then. Returns each delay, and -1 for each hurry(). */
function play({ AckDelay, SharedAckDelay }: typeof current, seed: number): number[] {
  const random = new Random(seed);
  const clock = new FakeClock();
  const trace: number[] = [];
  const open: Hold[] = [];
  const commit = (): void => {
    for (const hold of open.splice(0)) hold.done();
  };
  const hurry = (): unknown => trace.push(-1) && clock.after(1, commit);
  const parts = { clock, journal: { ackDelayMs: random.pick([250, 250, 50, 2000]), hurry } };
  const shared = new SharedAckDelay(parts);
  for (let doubts = random.pick([0, 0, 40]); doubts > 0; doubts--) shared.doubted();
  for (let publishers = random.pick([1, 1, 1, 3]); publishers > 0; publishers--) {
    const roundTripMs = random.pick([1, 1, 20, 100, 600]);
    const delay = new AckDelay(parts, roundTripMs, random.below(4) === 0 ? null : shared);
    let [left, habitLeft, window, everyMs, jitterMs] = [300, 0, 1, 0, 0];
    let [unanswered, inFlight, blocked] = [0, 0, false];
    const send = (): void => {
      blocked = inFlight >= window;
      if (blocked || left-- <= 0) return;
      if (habitLeft-- === 0) {
        habitLeft = random.pick([3, 30, 150]);
        window = random.pick([1, 1, 2, 5, 20, 1000]);
        everyMs = random.pick([0, 0, 2, 10, 60, 250, 700]);
        jitterMs = random.pick([0, 0, 4, 30, 2 * everyMs]);
      }
      // A stream that speeds up turns into a burst.
      if (seed % 4 === 0 && left % 25 === 0) everyMs = Math.floor(everyMs / 2);
      const hold = new Hold(delay.published(unanswered++));
      trace.push(hold.delayMs);
      inFlight++;
      hold.add();
      open.push(hold);
      delay.held(hold);
      hold.whenDone(() => {
        unanswered--;
        delay.answered();
        clock.after(roundTripMs, () => inFlight-- > 0 && blocked && send());
      });
      clock.after(hold.delayMs + 1, () => hold.open && commit());
      clock.after(everyMs + random.below(jitterMs + 1), send);
    };
    clock.after(random.below(500), send);
  }
  clock.advance(3_600_000);
  return trace;
}

test.skipIf(!hasCommit(RELEASE))(
  `drawn publishers get the delays of ${RELEASE} (needs the history)`,
  async () => {
    const { tree, remove } = await checkOut(RELEASE);
    onTestFinished(remove);
    const released = await import(join(tree, 'src/core/mqtt/ack-delay.ts'));
    for (let seed = 1; seed <= SCRIPTS; seed++) {
      const trace = play(current, seed);
      expect(trace.length).toBeGreaterThanOrEqual(300);
      expect(trace.join(), `seed ${seed}`).toBe(play(released, seed).join());
    }
  },
  300_000,
);
