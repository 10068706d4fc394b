// offered = delivered + queued + dropped for every receiver, whatever operators, reloads and restarts do to its queue.
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import type { BooksJson } from '../../src/tools/admin/api/books.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { peerOf } from '../harness/nng-gateway.ts';
import { freePort } from '../harness/port.ts';
import { Random } from '../harness/random.ts';
import { rounds } from '../harness/rounds.ts';

const HEAD =
  'listeners.tcp { bind = "127.0.0.1:0" }\nhttp_server { port = 0, username = admin, password = "right-Pw" }\n';
const NOWHERE = await freePort();
const SEED = Number(process.env.SEED ?? 1);

function newStore(): string {
  const folder = tempFolder();
  return `persistence { path = "${folder}/t.db" }\n`;
}

function uplink(name: string, more = ''): string {
  const forwards = 'forwards = [ { local_topic = "d/#", remote_topic = "", qos = 1 } ]';
  return `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${NOWHERE}", ${forwards}${more} }\n`;
}

function push(name: string, more = ', spool = 1MB', topic = 'd/#'): string {
  const forwards = `forwards = [ { local_topic = "${topic}", nng_delimiter = "|", qos = 1 } ]`;
  return `bridges.nng.push.${name} { enable = true, push_url = "tcp://127.0.0.1:0", ${forwards}${more} }\n`;
}

/** A webhook whose service answers with `status`. */
async function webhook(): Promise<{ conf: string; status: number }> {
  const service = createServer(async (request, response) => {
    response.writeHead((await text(request)).includes('d/good') ? 200 : hook.status).end();
  });
  await new Promise<void>((resolve) => service.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void service.close());
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
  const events = 'events = [ { event = on_message_publish, topic = "d/#" } ]';
  const hook = { conf: `webhook { enable = true, url = "${url}", ${events} }\n`, status: 400 };
  return hook;
}

async function start(conf: string) {
  const made = await testGateway(HEAD + conf);
  const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${made.port}`, { reconnectPeriod: 0, protocolVersion: 5 });
  const stop = async (): Promise<void> => {
    await sensor.endAsync(true);
    await made.stop();
  };
  onTestFinished(stop);
  const url = `http://${String(made.messages.find(({ id }) => id === 'GW-READY')?.fields?.http)}/api/v4`;
  const ask = async (method: string, path: string, body?: object): Promise<unknown> => {
    const headers = { authorization: `Basic ${btoa('admin:right-Pw')}`, 'content-type': 'application/json' };
    const response = await fetch(url + path, { method, headers, body: body && JSON.stringify(body) });
    expect(response.status).toBeLessThan(500);
    return ((await response.json()) as { data?: unknown }).data;
  };
  const books = async () => (await ask('GET', '/books')) as BooksJson;
  return {
    ...made,
    stop,
    sensor,
    ask,
    books,
    /** Offered, delivered, queued and dropped. */
    row: async (name: string): Promise<number[]> => {
      const row = (await books()).receivers.find(({ receiver }) => receiver === name);
      return row === undefined ? [] : [row.offered, row.delivered, row.queued, row.dropped];
    },
    publish: async (count: number, topic = 'd/1'): Promise<void> => {
      await Promise.all(Array.from({ length: count }, (_, n) => sensor.publishAsync(topic, String(n), { qos: 1 })));
    },
    reload: async (next: string): Promise<void> => {
      writeFileSync(join(made.folder, 'test.conf'), HEAD + next);
      expect(await made.gateway.reload()).toMatchObject({ ok: true });
    },
  };
}

test.each([
  ['mqtt:a', 'mqtt:b', uplink('a') + uplink('b')],
  ['nng:push:a', 'nng:push:b', push('a') + push('b')],
])('messages that are moved from %s are offered to %s instead', async (from, to, conf) => {
  const g = await start(conf);
  await g.publish(3);
  await g.ask('POST', `/queues/${from}/move`, { to });
  expect(await g.row(from.replace('push:', ''))).toEqual([0, 0, 0, 0]);
  expect(await g.row(to.replace('push:', ''))).toEqual([6, 0, 6, 0]);
  expect(await g.ask('GET', `/queues/${from}`)).toMatchObject({ delivered: 0 });
});

test('a move from a bridge without a spool releases the publishers, and the frames arrive', async () => {
  const g = await start(push('a', '') + push('b', '', 'other'));
  const acknowledged = g.publish(2);
  await expect.poll(() => g.row('nng:a')).toEqual([2, 0, 2, 0]);
  await g.ask('POST', '/queues/nng:push:a/move', { to: 'nng:push:b' });
  await acknowledged;
  const { socket, watch } = await peerOf(g, 'push', 'b', 'pull0');
  onTestFinished(() => socket.stop(0));
  await expect.poll(() => watch.bodies).toEqual(['d/1|0', 'd/1|1']);
  await expect.poll(() => g.row('nng:b')).toEqual([2, 2, 0, 0]);
});

test('a frame that has left is not also queued while its receipt is open', async () => {
  const g = await start(push('a', ''));
  const acknowledged = g.publish(2);
  await expect.poll(() => g.row('nng:a')).toEqual([2, 0, 2, 0]);
  const { socket } = await peerOf(g, 'push', 'a', 'pull0');
  onTestFinished(() => socket.stop(0));
  await acknowledged;
  expect(await g.row('nng:a')).toEqual([2, 2, 0, 0]);
});

test('a retried dead letter is no longer a drop, and one from an earlier run is offered', async () => {
  const hook = await webhook();
  const conf = newStore() + hook.conf;
  const first = await start(conf);
  await first.publish(2);
  await first.publish(1, 'd/good');
  await expect.poll(() => first.row('webhook')).toEqual([3, 1, 0, 2]);
  await first.stop();
  const g = await start(conf);
  await g.publish(1);
  await g.publish(1, 'd/good');
  await expect.poll(() => g.row('webhook')).toEqual([2, 1, 0, 1]);
  hook.status = 200;
  await g.ask('POST', '/queues/webhook/dead-letters/retry');
  await expect.poll(() => g.row('webhook')).toEqual([4, 4, 0, 0]);
});

test('a purge counts while the bridge is disabled or missing, also after a restart', async () => {
  const store = newStore();
  const first = await start(store + uplink('a') + uplink('b'));
  await first.publish(3);
  await first.reload(store + uplink('a', ', enable = false') + uplink('b'));
  await first.ask('DELETE', '/queues/mqtt:a/messages');
  expect(await first.row('mqtt:a')).toEqual([3, 0, 0, 3]);
  await first.stop();
  const g = await start(store + uplink('b', ', enable = false'));
  expect(await g.row('mqtt:b')).toEqual([3, 0, 3, 0]);
  await g.ask('DELETE', '/queues/mqtt:b/messages');
  expect(await g.row('mqtt:b')).toEqual([3, 0, 0, 3]);
});

test('a bridge that comes back starts with its queue, and the totals keep what a removed one delivered', async () => {
  const g = await start(uplink('a') + push('p'));
  const { socket } = await peerOf(g, 'push', 'p', 'pull0');
  onTestFinished(() => socket.stop(0));
  await g.publish(3);
  await expect.poll(() => g.row('nng:p')).toEqual([3, 3, 0, 0]);
  await g.reload('');
  await g.reload(uplink('a'));
  expect(await g.row('mqtt:a')).toEqual([3, 0, 3, 0]);
  expect(await g.books()).toMatchObject({ received: 3, delivered: 3, queued: 3 });
});

test('what a rule sends to a bridge is offered to it, and what its throttle holds is queued', async () => {
  const g = await start(`${push('p', ', spool = 1MB', 'other')}rules.r { from = "d/#", to_nng = p, throttle = 1h }`);
  await g.publish(4);
  expect([await g.row('rule:r'), await g.row('nng:p')]).toEqual([
    [4, 1, 1, 2],
    [1, 0, 1, 0],
  ]);
});

test('a request is queued until it is answered', async () => {
  const requests = 'requests = [ { local_topic = "d/#", response_topic = "answer", timeout = 1h } ]';
  const g = await start(`bridges.nng.req.q { enable = true, req_url = "tcp://127.0.0.1:0", ${requests} }`);
  await g.publish(2);
  expect(await g.row('nng:q')).toEqual([2, 0, 2, 0]);
  await g.reload(`bridges.nng.req.q { enable = false, req_url = "tcp://127.0.0.1:0", ${requests} }`);
  expect(await g.row('nng:q')).toEqual([2, 0, 0, 2]);
});

test.each([SEED, SEED + 1].slice(0, rounds(1, 2)))(
  'the books balance after every random action, seed %i',
  async (seed) => {
    const random = new Random(seed);
    const [store, hook] = [newStore(), await webhook()];
    const forms = [
      ...['a', 'b'].flatMap((name) => [
        ['', uplink(name), uplink(name, ', enable = false'), uplink(name, ', queue.max_count = 4')],
        [
          '',
          push(name),
          push(name).replace('true', 'false'),
          push(name, ', queue { max_count = 4, overflow = drop_oldest }'),
        ],
      ]),
      ['', hook.conf, hook.conf],
    ];
    const queues = ['mqtt:a', 'mqtt:b', 'nng:push:a', 'nng:push:b', 'webhook', 'client:away'];
    const randomConf = (): string => store + forms.map((list) => random.pick(list)).join('');
    let g = await start(store + forms.map((list) => list[1]).join(''));
    const away = await mqtt.connectAsync(`mqtt://127.0.0.1:${g.port}`, { clientId: 'away', clean: false });
    await away.subscribeAsync('d/#', { qos: 1 });
    await away.endAsync();
    const actions: Record<string, (queue: string) => Promise<unknown>> = {
      publish: () => g.publish(1 + random.below(4), random.pick(['d/1', 'd/1', 'd/good'])),
      move: (queue) =>
        g.ask('POST', `/queues/${queue}/move`, { to: queue.replace(/.$/, (c) => (c === 'a' ? 'b' : 'a')) }),
      purge: (queue) => g.ask('DELETE', `/queues/${queue}/${random.pick(['messages', 'dead-letters'])}`),
      delete: (queue) => g.ask('DELETE', `/queues/${queue}`),
      retry: () => {
        hook.status = random.pick([200, 400]);
        return g.ask('POST', '/queues/webhook/dead-letters/retry');
      },
      reload: () => g.reload(randomConf()),
      restart: async () => {
        await g.stop();
        g = await start(randomConf());
      },
    };
    const done: string[] = [];
    for (let step = 0; step < 60; step++) {
      const action = random.pick([...Object.keys(actions), 'publish', 'publish', 'publish', 'move', 'move', 'reload']);
      const queue = random.pick(queues);
      await actions[action](queue);
      done.push(`${action} ${queue}`);
      const wrong = (await g.books()).receivers.filter(
        ({ offered, delivered, queued, dropped }) =>
          offered !== delivered + queued + dropped || Math.min(delivered, queued, dropped) < 0,
      );
      expect(wrong, done.join(', ')).toEqual([]);
    }
  },
);
