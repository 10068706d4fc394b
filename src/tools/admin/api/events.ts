// REST: live gateway events, as server-sent events.

import * as v from 'valibot';
import { EVENT_KINDS } from '../event-feed.ts';
import { fail } from '../http/answer.ts';
import { route } from '../http/route.ts';
import { commaList, parameter } from '../http/schema.ts';

export const EVENT_ROUTES = [
  route('GET /events', {
    text: 'server-sent events: what happens, live',
    role: 'viewer',
    query: {
      kinds: parameter(
        `any of ${EVENT_KINDS.join(', ')}, with commas`,
        commaList(v.picklist(EVENT_KINDS), 2 * EVENT_KINDS.length),
        'connected,disconnected,refused,dropped,bridge',
      ),
    },
    produces: 'text/event-stream',
    errors: ['readers'],
    handle: ({ query: { kinds }, caller }, { feed }) =>
      kinds.includes('log') && caller.role !== 'admin'
        ? fail('role', 'admin is needed for log')
        : feed.open(new Set(kinds)),
  }),
];
