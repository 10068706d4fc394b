// A bridge's packets that expect an answer: SUBSCRIBE, UNSUBSCRIBE and its state notification.
import { expect, test } from 'vitest';
import type { RemoteConnection } from '../../../src/features/uplinks/line/connection.ts';
import { type RequestOutcome, Requests } from '../../../src/features/uplinks/line/requests.ts';

function notifying(): { requests: Requests; packetId: number; outcomes: RequestOutcome[] } {
  const requests = new Requests(1000, () => 0);
  const outcomes: RequestOutcome[] = [];
  let packetId = 0;
  requests.attach({} as RemoteConnection);
  requests.submit({
    what: 'the notification',
    publishes: true,
    send: (_connection, id) => {
      packetId = id;
    },
    wanted: () => true,
    done: (outcome) => outcomes.push(outcome),
  });
  requests.flush();
  return { requests, packetId, outcomes };
}

test('a notification takes a place in the send window until it is answered', () => {
  const { requests, packetId } = notifying();
  expect(requests.publishing).toBe(1);
  requests.answered(packetId, 0);
  expect(requests.publishing).toBe(0);
});

test('an answer that is repeated, or for an unknown packet id, is ignored', () => {
  const { requests, packetId, outcomes } = notifying();
  requests.answered(packetId + 1, 0x80);
  requests.answered(packetId, 0);
  requests.answered(packetId, 0x80);
  expect(outcomes).toEqual([0]);
});
