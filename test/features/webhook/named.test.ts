// Named webhooks in a gateway: their keys, changes, dry runs and books.
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { Site } from '../../gateway/site.ts';
import { CHAT_SERVICES, ChatStandIn } from '../../harness/chat-stand-ins.ts';
import { problems } from '../../harness/config-files.ts';
import { onLoopback } from '../../harness/loopback.ts';

const CHAT = 'webhooks.chat.url = "http://127.0.0.1:1/hush"';

test.each([
  [`${CHAT}, rules.r { from = a, to_webhook = caht }`, 'there is no webhook named "caht"'],
  ['webhooks.on.url = "http://127.0.0.1:1/"', 'is not true or false'],
  ['webhooks.chat.url = "chat.invalid/hush"', 'webhooks.chat.url'],
  [`${CHAT}, webhooks.chat.headers.title = "hush 冷库"`, '"title" cannot be sent'],
  [`${CHAT}, tables.t.path = t.db, rules.r { from = a, to_webhook = chat, to_table = t }`, 'cannot be combined'],
])('%s is refused', (text, problem) => {
  expect(problems(text).join()).toContain(problem);
  expect(problems(text).join()).not.toContain('hush');
});

test('a change replaces only its own webhook, which then sends what has waited', async () => {
  const chat = new ChatStandIn(CHAT_SERVICES.ntfy);
  const origin = `http://127.0.0.1:${await onLoopback(chat.server)}`;
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
    webhooks { chat.url = "${origin}/hush-wrong", other.url = "${origin}/hush-other" }
    rules.tell { from = a, to_webhook = chat }`);
  for (const payload of ['one', 'two']) await site.call('POST', '/mqtt/publish', { topic: 'a', payload, qos: 1 });
  await expect.poll(async () => (await site.call('GET', '/queues/webhook:chat')).data.problem).toContain('status 404');

  const dryRun = async (values: object) => JSON.stringify(await site.call('POST', '/config?dry_run=true', { values }));
  expect(await dryRun({ 'webhooks.chat.enable': false })).toContain('the rule tell would lose');
  const values = { 'webhooks.chat.url': origin + CHAT_SERVICES.ntfy.path };
  expect(await dryRun(values)).toContain('["webhooks.chat"]');
  expect(await dryRun(values)).not.toContain('hush');
  await site.call('POST', '/config', { values });
  await expect.poll(() => chat.texts).toEqual(['one', 'two']);
  await expect
    .poll(async () => JSON.stringify(await site.call('GET', '/books')))
    .toMatch(/"webhook:chat"[^}]*"offered":2,"delivered":2/);
  expect(await site.call('PUT', '/rules/new', { from: 'b', to_webhook: 'gone' })).toMatchObject({
    pointer: '/to_webhook',
  });
  expect(await site.call('POST', '/test_webhook', { name: 'gone', payload: '' })).toMatchObject({ error: 'webhook' });
});

test.each([1, 3, 4, 6])('an all-clear does not overtake its alarm after %i answers of 404', async (count) => {
  const got: string[] = [];
  let left = count;
  const service = createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString();
    if (left <= 0) got.push(body);
    response.writeHead(left-- > 0 ? 404 : 200).end();
  });
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
    webhooks.chat.url = "http://127.0.0.1:${await onLoopback(service)}/", rules.tell { from = a, to_webhook = chat }`);
  const texts = ['too hot', 'cooled down'];
  for (const payload of texts) await site.call('POST', '/mqtt/publish', { topic: 'a', payload, qos: 1 });
  await expect.poll(() => got).toEqual(texts);
});

test('a rule may name a webhook that is switched off, as in a file', async () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0, ${CHAT}, webhooks.chat.enable = false`);
  const answer = await site.call('PUT', '/rules/new', { from: 'b', to_webhook: 'chat' });
  expect(answer).toMatchObject({ code: 0 });
  expect(JSON.stringify(answer)).not.toContain('no webhook');
});
