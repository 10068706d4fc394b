// REST: listing and cancelling delayed messages ($delayed/<seconds>/<topic>). Called by routes.ts.
import type { DelayedView } from '../../broker/broker.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, data, done, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import type { TypeOf } from '../openapi/shape.ts';
import { arrayOf, FLAG, INT, MILLISECONDS, object, TEXT } from '../openapi/shape.ts';
import { collect, META, PAGE_QUERY, readPage } from './paging.ts';

const DELAYED = object({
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

async function list(options: ConsoleOptions, call: Call): Promise<Answer<DelayedJson[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  const search = call.query.get('search')?.toLowerCase();
  const { rows, meta } = await collect(
    options.broker.delayedMessages?.() ?? [],
    ({ topic }) => search === undefined || topic.toLowerCase().includes(search),
    (message) => row(options, message),
    page,
  );
  return data(rows, { meta });
}

function remove({ broker }: ConsoleOptions, call: Call): Answer {
  const id = param(call, 'id');
  const known = /^\d{1,15}$/.test(id) && broker.removeDelayed?.(Number(id)) === true;
  return known ? done() : fail('message');
}

export function delayedRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/delayed', {
      text: 'pending delayed messages',
      role: 'viewer',
      query: [{ name: 'search', text: 'part of the topic, case-insensitive', type: 'string' }, ...PAGE_QUERY],
      data: arrayOf(DELAYED),
      meta: META,
      handle: (call) => list(options, call),
    }),
    route('DELETE', '/api/v4/delayed/{id}', {
      text: 'cancels a delayed message',
      role: 'operator',
      handle: (call) => remove(options, call),
    }),
  ];
}
