// REST: sends a trial message to a webhook, past its queue.

import * as v from 'valibot';
import { fail } from '../../tools/admin/http/answer.ts';
import { route } from '../../tools/admin/http/route.ts';
import { annotated, FLAG, given, INT, TEXT } from '../../tools/admin/http/schema.ts';

const REQUEST = annotated(given(v.object({ name: v.optional(v.nullable(TEXT), null), payload: TEXT })), {
  example: { name: 'chat', payload: '{"text":"Hello"}' },
});

export const WEBHOOK_ROUTES = [
  route('POST /test_webhook', {
    text: "posts `payload` once to a webhook, and gives the service's answer; without `name`, to the block `webhook`",
    role: 'operator',
    body: REQUEST,
    reply: { data: v.object({ accepted: FLAG, status: v.nullable(INT), answer: TEXT }) },
    errors: ['webhook'],
    handle: async ({ body: { name, payload } }, { offers }) => {
      const webhook = offers.webhooks?.get(name);
      return webhook === undefined ? fail('webhook') : { data: await webhook.test(Buffer.from(payload)) };
    },
  }),
];
