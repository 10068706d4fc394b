// How long a reload waits for the hung peer of a pair, in a whole gateway on the fake clock.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { PROTOCOLS } from '../../../../src/core/sp/protocol.ts';
import { encodeGreeting } from '../../../../src/core/sp/wire.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { createGateway } from '../../../../src/gateway/gateway.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { tempFolder } from '../../../harness/folders.ts';

test.each([
  ['spool = 1MB', 5000],
  // Its successor would drop messages meanwhile.
  ['overflow = drop_newest', 1000],
])('a pair with %s waits for %i ms', async (keys, waitMs) => {
  const [path, clock] = [`${tempFolder({})}/p`, new FakeClock()];
  let reconnect = '1s';
  const conf = () => `listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false
    bridges.nng.pair.p { enable = true, pair_url = "ipc://${path}", mode = listen, reconnect_max = ${reconnect}
      ${keys}, forwards = [{ local_topic = a, qos = 1 }] }`;
  const load = () => loadConfig({ text: { text: conf(), dialect: 'hocon' }, env: {} });
  const gateway = createGateway(load(), { log: () => {}, clock, load, relog: () => {} });
  await gateway.start();
  const peer = connect({ path, allowHalfOpen: true }).on('error', () => {});
  const device = await connectAsync(`mqtt://${gateway.bound[0].address}`, { reconnectPeriod: 0, keepalive: 0 });
  const tickUntil = async (work: Promise<unknown>) => {
    const ticking = setInterval(() => clock.advance(10), 10);
    await work.finally(() => clearInterval(ticking));
  };
  onTestFinished(async () => {
    peer.destroy();
    device.end(true);
    await tickUntil(gateway.stop(0));
  });
  peer.write(encodeGreeting(PROTOCOLS.pair0.peer));
  await once(peer, 'data');
  await expect.poll(() => gateway.bridges.get('pair', 'p')?.peers.length).toBe(1);
  device.publish('a', 'x');
  await tickUntil(once(peer, 'data'));
  // The bridge polls for the receipt.
  clock.advance(1000);

  reconnect = '2s';
  let isOver = false;
  void gateway.reload().finally(() => (isOver = true));
  await once(peer, 'end');
  clock.advance(waitMs - 100);
  await sleep(100);
  expect(isOver).toBe(false);
  clock.advance(200);
  await expect.poll(() => isOver).toBe(true);
});
