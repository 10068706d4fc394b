// What `ctl`, REST and the metrics say about work whose results are all denied.
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../src/tools/cli/cli.ts';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { testGateway } from '../harness/gateway.ts';
import { fakeIo } from '../harness/io.ts';
import { HEAD } from '../harness/nng-gateway.ts';

const CONF = `${HEAD}
http_server { port = 0, auth_type = no_auth }
auth.no_match = allow
auth.acl.rules = [ { permit = deny, username = "#", action = publish, topics = [ "result/#", "valve/#" ] } ]
bridges.nng.req.w { enable = true, req_url = "tcp://127.0.0.1:0", work = [ { local_topic = "job/#", result_topic = "result/{1}" } ] }
`;

test('the queue is shown as paused, and its jobs not as lost', async () => {
  const { gateway, port, messages, stop } = await testGateway(CONF, 0);
  onTestFinished(stop);
  const url = `http://${messages.find(({ id }) => id === 'GW-READY')?.fields?.http}`;
  const ctl = async (...words: string[]): Promise<string> => {
    const io = fakeIo();
    await runCli(['ctl', '--url', url, ...words], io);
    return io.stdout.text();
  };
  const rest = async (path: string): Promise<unknown> =>
    Object(await (await fetch(`${url}/api/v4/${path}`)).json()).data;
  const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { clientId: 'sensor', username: 'u' });
  for (const topic of ['valve/1', 'job/1', 'job/2', 'job/3']) await sensor.publishAsync(topic, '21', { qos: 1 });
  await sensor.endAsync();
  expect(await ctl('queue', 'list')).toMatch(/nng:req:w +offline +3 .* -\n/);

  const worker = await dial('rep0', String(gateway.bridges.get('req', 'w')?.endpoints[0].bound));
  onTestFinished(() => worker.close());
  void worker.serve(() => 'done');
  await expect.poll(() => ctl('queue', 'list')).toMatch(/nng:req:w +paused +3 .*its result was rejected: .*may not/);
  expect(await ctl('drops', '--limit', '1')).toMatch(/^TIME.*\n.* 1 +valve\/1 .*\n\nResults of work were rejected/);
  expect(await ctl('books')).toMatch(/queued +3\ndropped +1\n/);

  expect(await rest('queues')).toMatchObject([{ state: 'offline', paused: true, messages: 3 }]);
  const { dropped, kept } = Object(await rest('books'));
  expect([dropped - kept, kept > 2]).toEqual([1, true]);
  expect(gateway.metrics.drops.count('denied')).toBeGreaterThanOrEqual(dropped);
});
