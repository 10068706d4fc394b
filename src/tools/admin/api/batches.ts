// REST: the boxes whose batches this gateway unpacks, and how many of their messages are missing.
import { route } from '../http/route.ts';
import { arrayOf, INT, open, TEXT } from '../http/schema.ts';

export const BATCH_ROUTES = [
  route('GET /batches', {
    text: 'topics on which batches were unpacked, with the number of messages that are missing from each',
    role: 'viewer',
    reply: { data: arrayOf(open({ topic: TEXT, missing: INT })) },
    handle: (_, { broker }) => ({ data: broker.boxes?.() ?? [] }),
  }),
];
