// How topics are shared among workers. work.test.ts has the bridge around it.
import { expect, test } from 'vitest';
import { TopicAffinity } from '../../../../src/core/bridge/nng/affinity.ts';
import { Random } from '../../../harness/random.ts';

test.each([1, 8, 100, 20_000])(
  '%i topics are shared evenly, and move only to or from a worker that changes',
  (count) => {
    const random = new Random(count);
    const affinity = new TopicAffinity<number>();
    const workers = [0];
    const owners = () => Array.from({ length: count }, (_, i) => affinity.assign(`machine/${i}`, () => true));
    affinity.join(0);
    for (let step = 1, before = owners(); step < 12; step++) {
      const leaves = workers.length > 1 && random.below(3) === 0;
      const [changed] = leaves ? workers.splice(random.below(workers.length), 1) : [step];
      if (!leaves) workers.push(changed);
      affinity[leaves ? 'leave' : 'join'](changed);
      const after = owners();
      expect(after.filter((owner, i) => owner !== before[i] && owner !== changed && before[i] !== changed)).toEqual([]);
      const shares = workers.map((worker) => after.filter((owner) => owner === worker).length);
      expect(shares.reduce((a, b) => a + b)).toBe(count);
      expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(count <= 100 ? 1 : count / 50);
      before = after;
    }
    expect(Reflect.get(affinity, 'owners').size).toBe(Math.min(count, 4096));
  },
);
