// How the receiver of a local subscription appears to the router: src/core/broker/local-target.ts.
import { expect, test } from 'vitest';
import type { LocalReceiver } from '../../../src/core/broker/broker.ts';
import { LocalTarget } from '../../../src/core/broker/local-target.ts';
import { Publication } from '../../../src/core/mqtt/message.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

const PUBLICATION = new Publication(CLIENT);

function targetOf(receiver: Partial<LocalReceiver>, bridge: string | null = null): LocalTarget {
  return new LocalTarget(
    { clientId: 'id', username: null, kind: 'bridge', bridge, trusted: true },
    { topicFilter: '#', qos: 1, retainHandling: 2, receiver: { receive() {}, ...receiver } },
  );
}

test('it is always there, and is named after its bridge or else its client id', () => {
  expect(targetOf({}, 'nng:b')).toMatchObject({ online: true, ready: true, local: 'nng:b' });
  expect(targetOf({}).local).toBe('id');
});

test.each([
  ['stores', false],
  ['accepting', true],
  ['costly', false],
  ['control', false],
] as const)("%s is its receiver's, and %s by default", (key, absent) => {
  expect([undefined, true, false].map((value) => targetOf({ [key]: value })[key])).toEqual([absent, true, false]);
});

test('a message passes a full store only if the receiver says so', () => {
  const answers = [undefined, () => false, () => true].map((passes) => targetOf({ passes }).passes(1, PUBLICATION));
  expect(answers).toEqual([false, false, true]);
});

test('it can refuse only if its receiver can', () => {
  expect(targetOf({}).refusal).toBeUndefined();
  expect(targetOf({ refusal: () => 'overflow' }).refusal?.(PUBLICATION, 1)).toBe('overflow');
});
