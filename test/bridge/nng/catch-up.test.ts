// The step from stored messages back to direct ones (src/bridge/nng/catch-up.ts).
import { expect, test } from 'vitest';
import { CatchUp } from '../../../src/bridge/nng/catch-up.ts';
import { Publication } from '../../../src/mqtt/message.ts';
import { FakeClock } from '../../harness/clock.ts';
import { CLIENT } from '../../harness/stub-broker.ts';

test('a stop lets go of the publishers that wait for the commit', () => {
  const catchUp = new CatchUp({ depth: 1, whenStored() {} }, new FakeClock());
  const publication = Object.assign(new Publication(CLIENT), { qos: 1 });
  catchUp.sentStored();
  catchUp.sentDirectly(publication);
  const hold = publication.hold();
  const wasOpen = hold.open;
  catchUp.stop();
  expect([wasOpen, hold.open]).toEqual([true, false]);
});
