// The webhook of a real gateway through an outage: its queue outlasts a reload and a kill.
import { createServer } from 'node:http';
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { gatewayProgram, KillGateway } from '../../harness/kill-gateway.ts';
import { onLoopback } from '../../harness/loopback.ts';

const COUNT = 600;
const PATIENT = { timeout: 60_000 };

it('every acknowledged event arrives, in order, also through a rule', async () => {
  const arrived: Record<string, string[]> = { direct: [], ruled: [], copied: [] };
  const asked = new Set<string | undefined>();
  let status = 503;
  const service = createServer(async (request, response) => {
    const events: { topic: string; payload: string }[] = JSON.parse((await request.toArray()).join(''));
    if (status === 200) for (const { topic, payload } of events) arrived[topic].push(payload);
    asked.add(request.url);
    response.writeHead(status).end();
  });
  const port = await onLoopback(service);
  const conf = (path: string): string => `listeners.tcp.bind = "127.0.0.1:0"
    persistence.path = "{dir}/t.db"
    rules.out { from = ["ruled"], to_webhook = true }
    rules.both { from = ["twice"], to = copied, to_webhook = true }
    webhook { url = "http://127.0.0.1:${port}${path}", batch.size = 50, events = [{ event = on_message_publish, topic = direct }] }`;
  const program = await gatewayProgram();
  const gateway = new KillGateway(program, conf('/first'));
  onTestFinished(async () => {
    await gateway.kill();
    await gateway.remove();
    program.remove();
  });
  await gateway.start();
  const client = await connectAsync({ host: '127.0.0.1', port: gateway.port, reconnectPeriod: 0 });
  client.on('error', () => {});
  const payloads = Array.from({ length: COUNT }, (_, i) => String(i));
  const publish = (topic: string, some: string[]) =>
    Promise.all(some.map((payload) => client.publishAsync(topic, payload, { qos: 1 })));
  await publish('direct', payloads.slice(0, COUNT / 2));
  gateway.conf = conf('/second');
  gateway.signal('SIGHUP');
  await expect.poll(() => asked.has('/second'), PATIENT).toBe(true);
  await publish('direct', payloads.slice(COUNT / 2));
  await publish('ruled', payloads);
  await publish('twice', payloads);
  await gateway.kill();
  client.end(true);
  await gateway.start();
  status = 200;
  await expect.poll(() => arrived, PATIENT).toEqual({ direct: payloads, ruled: payloads, copied: payloads });
});
