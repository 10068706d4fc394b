// Clients that stay connected through a reload count against the limit that it sets.
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../harness/port.ts';
import { Site } from './site.ts';

const listener = (most: number, more = '', name = 'limited'): string =>
  `listeners.tcp.${name} { bind = "127.0.0.1:{port}", max_connections = ${most}\n${more} }`;
const proxy = (most: number, more = ''): string =>
  `proxy.edge { bind = "127.0.0.1:{port}", default = local, max_connections = ${most}\n${more} }`;

test.each([
  ['a raised limit', 3, [listener(2), listener(3)]],
  ['a lowered limit', 2, [listener(5), listener(1)]],
  ['a new limit', 3, [listener(0), listener(3)]],
  ['another key of the listener', 3, [listener(3), listener(3, 'max_qos = 1')]],
  ['another name', 3, [listener(3), listener(3, '', 'renamed')]],
  ['a listener that was off', 3, [listener(3), listener(3, 'enable = false'), listener(3)]],
  ["a proxy's raised limit", 3, [proxy(2), proxy(3)]],
  ['another key of the proxy', 3, [proxy(3), proxy(3, 'preread_timeout = 9s')]],
  ['a proxy that was off', 3, [proxy(0, 'limit_conn.per_ip = 3'), '', proxy(0, 'limit_conn.per_ip = 3')]],
])('with two clients connected, %s leaves room for %i in all', async (_, wanted, [first, ...later]) => {
  const [port, site] = [await freePort(), new Site()];
  onTestFinished(() => site.remove());
  const conf = (text: string): string =>
    `persistence.enable = false, listeners.tcp.bind = "127.0.0.1:0"\n${text.replace('{port}', String(port))}`;
  let connected = 0;
  const knock = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) if ((await site.wire(port).connect(`c${connected}`)).startsWith('0 ')) connected++;
  };
  await site.start(conf(first));
  await knock(2);
  for (const text of later) expect(await site.reload(conf(text))).toMatchObject({ ok: true });
  await knock(4);
  expect(connected).toBe(wanted);
});
