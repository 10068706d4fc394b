// The count of pings against a remote that reads when it likes, and drops answers.
import { expect, test } from 'vitest';
import { OpenPings } from '../../../../src/features/uplinks/line/pings.ts';
import { Random } from '../../../harness/random.ts';

test('an answer never shows more than the remote has read, and all is shown in the end', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Random(seed);
    const pings = new OpenPings();
    const unread: { position: number; isPing: boolean }[] = [];
    let [nowMs, written, lossPercent] = [0, 0, random.pick([0, 5, 50])];
    const ping = (isRepeat: boolean): void => {
      for (let n = pings.send(written, nowMs, isRepeat); n > 0; n--) unread.push({ position: written, isPing: true });
    };
    const wait = (): void => {
      nowMs += random.pick([250, 5000]);
      pings.awaited = true;
      for (let n = pings.tick(nowMs, 20); n > 0; n--) ping(true);
    };
    const read = (count = random.below(6)): void => {
      for (const { position, isPing } of unread.splice(0, count)) {
        if (random.below(100) < lossPercent) continue;
        if (!isPing) pings.passed(position, nowMs);
        else if ((pings.answered(nowMs)?.position ?? 0) > position) expect.fail(`seed ${seed} at ${position}`);
      }
    };
    const publish = (): unknown => ++written % (seed + 1) === 0 && unread.push({ position: written, isPing: false });
    for (let step = 0; step < 200; step++) random.pick([publish, () => ping(false), wait, read, read])();
    lossPercent = 0;
    for (let step = 0; step < 100; step++) {
      read(unread.length);
      wait();
    }
    expect([pings.oldest, pings.recounting], `seed ${seed}`).toEqual([undefined, false]);
  }
});
