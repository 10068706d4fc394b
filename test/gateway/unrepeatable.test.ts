// A process that feeds a `sub` bridge cannot send a frame again, so a full queue costs only its own copy.
import { expect, onTestFinished, test } from 'vitest';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { until } from '../harness/wait.ts';
import { Site } from './site.ts';

const BASE = `listeners.tcp.bind = "127.0.0.1:0"
  persistence { path = "{dir}/t.db", max_size = 4MB, ack_delay = 0, sync = off }
  bridges.nng.sub.s { enable = true, sub_url = "ipc://{dir}/s", subscription = [{ nng_delimiter = "#", qos = 1 }] }
  tables.t.path = "{dir}/rows.db", rules.store { from = [reading], to_table = t }`;
const work = (topic: string): string =>
  `bridges.nng.req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = fill }, { local_topic = ${topic} }] }`;
const SPOOL = 'bridges.nng.push.w { enable = true, push_url = "inproc://w", spool = 1GB';

test.for([
  ['a worker', 'nng:req:w', work('reading'), 'reading'],
  ['a worker behind a rule', 'nng:req:w', `${work('job')}, rules.feed { from = [reading], to = job }`, 'job'],
  [
    'a worker behind two rules',
    'nng:req:w',
    `${work('job')}, rules.a { from = [reading], to = half }, rules.b { from = [half], to = job }`,
    'job',
  ],
  [
    'a spool that a rule feeds',
    'nng:push:w',
    `${SPOOL}, overflow = drop_newest, forwards = [{ local_topic = fill }] }, rules.feed { from = [reading], to_nng = w }`,
    'reading',
  ],
])('beside %s with its share of the store, a table and a subscriber get every frame', async ([, name, conf, topic]) => {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`${BASE}\n${conf}`);
  const queueOf = (queue: string) => site.gateway.broker.queues.find(queue);
  const [device, reader] = [site.wire(), site.wire()];
  await Promise.all([device.connect('device'), reader.connect('reader')]);
  await reader.subscribe(topic);
  while ((await device.publish('fill', 'x'.repeat(100_000))) === 'puback 0');
  const depth = queueOf(name)?.depth;

  const process = await dial('pub0', `ipc://${site.folder}/s`);
  onTestFinished(() => process.close());
  await process.connected();
  for (let i = 0; i < 50; i++) await process.send(`reading#${i}`);
  await until(() => queueOf('table:t')?.totals.delivered === 50 && reader.messages.length === 50);
  expect(queueOf(name)?.depth).toBe(depth);
  // A device can send again, so it is still refused before anybody has its message.
  expect([await device.publish('reading', '1'), queueOf('table:t')?.totals.offered]).toEqual(['puback 151', 50]);
});
