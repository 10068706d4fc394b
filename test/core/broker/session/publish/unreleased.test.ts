import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Unreleased } from '../../../../../src/core/broker/session/publish/unreleased.ts';
import { Hold } from '../../../../../src/core/mqtt/message.ts';

it('unreleased identifiers behave as a Map, also where they share a slot of the ring', () => {
  const packetId = fc.tuple(fc.integer({ min: 1, max: 70 }), fc.nat(2)).map(([low, lap]) => low + lap * 1024);
  const steps = fc.array(fc.tuple(fc.nat(99), packetId), { minLength: 400, maxLength: 600 });
  fc.assert(
    fc.property(steps, (script) => {
      const [ours, map] = [new Unreleased(), new Map<number, Hold | null>()];
      for (const [kind, id] of script) {
        expect(ours.get(id)).toBe(map.get(id));
        const hold = kind < 50 ? null : new Hold();
        if (kind < 65) for (const one of [ours, map]) one.set(id, hold);
        else if (kind < 99) expect(ours.delete(id)).toBe(map.delete(id));
        else ours.shrink();
        expect(ours.size).toBe(map.size);
      }
    }),
    { numRuns: 30 },
  );
});
