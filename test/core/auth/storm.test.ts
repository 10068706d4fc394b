// Drawn storms of logins against the gate and its WaitingLine, on the fake clock. Devices hang up and try again.
import { expect, test } from 'vitest';
import { Gate } from '../../../src/core/auth/gate.ts';
import { sleep } from '../../../src/core/base/clock.ts';
import { WaitingLine } from '../../../src/core/base/flow/waiting-line.ts';
import { FakeClock } from '../../harness/clock.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';

const SEEDS = Array.from({ length: rounds(6, 100) }, (_, n) => n + 1);

test.each(SEEDS)('a storm takes at most twice as long as its logins would one by one (seed %d)', async (seed) => {
  const random = new Random(seed);
  const clock = new FakeClock();
  const count = 300 + random.below(300);
  const hashMs = 100 * (1 + random.below(3));
  const patienceMs = 2000 + random.below(8000);
  const addresses = [1, 7, count][seed % 3];
  const gate = new Gate(2, seed % 2 === 0 ? 1024 : 128, clock);
  let online = 0;
  const attempt = async (key: string): Promise<void> => {
    const endMs = clock.mono() + patienceMs;
    const gone = (): boolean => clock.mono() >= endMs;
    const again = clock.after(patienceMs + 1000 + random.below(1000), () => void attempt(key));
    if ((await gate.run(() => sleep(clock, hashMs), { key, gone })) === null || gone()) return;
    again.cancel();
    online++;
  };
  for (let n = 0; n < count; n++) clock.after(random.below(2000), () => void attempt(String(n % addresses)));
  // The last device may just have hung up when there is room for it.
  for (let ms = 0; online < count && ms < count * hashMs + patienceMs + 2000; ms += 100) {
    clock.advance(100);
    await new Promise(setImmediate);
  }
  expect(online).toBe(count);
});

test.each(['patient', 'heavy'])('one who waits as "%s" is served although newer ones never stop', (key) => {
  const line = new WaitingLine();
  const patient = { sinceMs: 0 };
  line.push(patient, key);
  const served = Array.from({ length: 8 }, () => {
    line.push({ sinceMs: 5000 }, 'heavy');
    return line.take(5000);
  });
  expect(served.indexOf(patient)).toBe(7);
});
