// REST: listing and cancelling delayed messages ($delayed/<seconds>/<topic>).

import * as v from 'valibot';
import type { DelayedView } from '../../../core/broker/broker.ts';
import type { ConsoleOptions } from '../admin.ts';
import { done, fail } from '../http/answer.ts';
import { route } from '../http/route.ts';
import { FLAG, INT, MILLISECONDS, TEXT, type TypeOf } from '../http/schema.ts';
import { collect, PAGE_QUERY, paged, searchIn } from './paging.ts';

const DELAYED = v.object({
  id: INT,
  topic: TEXT,
  qos: INT,
  retain: FLAG,
  bytes: INT,
  from_client_id: TEXT,
  due_at: MILLISECONDS,
});
export type DelayedJson = TypeOf<typeof DELAYED>;

function row({ clock }: ConsoleOptions, message: DelayedView): DelayedJson {
  const { id, topic, qos, retain, bytes, clientId, inMs } = message;
  return { id, topic, qos, retain, bytes, from_client_id: clientId, due_at: clock.now() + inMs };
}

export const DELAYED_ROUTES = [
  route('GET /delayed', {
    text: 'pending delayed messages',
    role: 'viewer',
    query: { search: searchIn('the topic'), ...PAGE_QUERY },
    reply: paged(DELAYED),
    handle: ({ query }, parts) =>
      collect(
        parts.broker.delayedMessages?.() ?? [],
        ({ topic }) => query.search(topic),
        (message) => row(parts, message),
        query,
      ),
  }),
  route('DELETE /delayed/{id}', {
    text: 'cancels a delayed message',
    role: 'operator',
    errors: ['message'],
    handle: ({ params: { id } }, { broker }) =>
      /^\d{1,15}$/.test(id) && broker.removeDelayed?.(Number(id)) === true ? done() : fail('message'),
  }),
];
