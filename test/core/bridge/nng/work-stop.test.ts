// What an orderly stop and a reload do to jobs, in a whole gateway on the fake clock.
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { createGateway } from '../../../../src/gateway/gateway.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { SP_DEFAULTS, Watch } from '../../../harness/sp-sockets.ts';
import { until } from '../../../harness/wait.ts';

/** Jobs on `slow` take `slowMs`, and their results are jobs on `quick`, which take 100 ms. */
async function plant(isStored: boolean, slowMs: number) {
  const folder = tempFolder();
  const state = { keys: '', slow: [] as string[], quick: [] as string[], heard: [] as string[] };
  const conf = () => `listeners.tcp.bind = "127.0.0.1:0", persistence { enable = ${isStored}, path = "${folder}/t.db" }
    bridges.nng.req.slow { enable = true, req_url = "inproc://slow", ${state.keys}
      work = [{ local_topic = slow, frame = payload, result_topic = "quick/result" }] }
    bridges.nng.req.quick { enable = true, req_url = "inproc://quick", window = 1
      work = [{ local_topic = "quick/#", frame = payload }] }`;
  const load = () => loadConfig({ text: { text: conf(), dialect: 'hocon' }, env: {} });
  const clock = new FakeClock();
  const gateway = createGateway(load(), { log: () => {}, clock, load, relog: () => {} });
  const advanceUntil = (isMet: () => boolean, each = () => {}): Promise<boolean> => {
    let round = 0;
    const look = (): boolean => {
      if (round++ > 0) {
        each();
        clock.advance(50);
      }
      return isMet();
    };
    return until(look, String(isMet), { everyMs: 3 });
  };
  const during = async (work: Promise<unknown>, each?: () => void) => {
    let isOver = false;
    await Promise.all([work.finally(() => (isOver = true)), advanceUntil(() => isOver, each)]);
  };
  await gateway.start();
  const workers = (['slow', 'quick'] as const).map((name) => {
    const socket = gateway.native.open('rep0', SP_DEFAULTS);
    socket.onRequest?.((bytes, start, end, reply) => {
      const job = Buffer.from(bytes.subarray(start, end));
      state[name].push(String(job));
      clock.after(name === 'slow' ? slowMs : 100, () => reply(job));
    });
    socket.dial(`inproc://${name}`);
    return { socket, watch: new Watch(socket) };
  });
  const will = { topic: 'quick/will', payload: Buffer.from('will'), qos: 1 } as const;
  const device = await connectAsync(`mqtt://${gateway.bound[0].address}`, { reconnectPeriod: 0, keepalive: 0, will });
  device.on('error', () => {}).on('message', (_, payload) => state.heard.push(String(payload)));
  await device.subscribeAsync('quick/result');
  onTestFinished(async () => {
    device.end(true);
    await during(Promise.all([gateway.stop(0), ...workers.map(({ socket }) => socket.stop(0))]));
  });
  device.publish('slow', 'job', { qos: 1 });
  await advanceUntil(() => state.slow.length > 0);
  return { gateway, device, state, advanceUntil, during, clock, slow: workers[0].watch };
}

test('without a store, a stop serves all that it has acknowledged, the results of other jobs, and wills', async () => {
  const { gateway, device, state, during } = await plant(false, 2200);
  const acknowledged = ['a', 'b', 'c', 'd'];
  for (const reading of acknowledged) await device.publishAsync('quick/reading', reading, { qos: 1 });
  let count = 0;
  await during(gateway.stop(5000), () => {
    // More than the worker can do.
    for (const reading of [`${count++}`, `${count++}`])
      device.publish('quick/reading', reading, { qos: 1 }, (error) => error || acknowledged.push(reading));
  });
  expect(state.quick).toEqual(expect.arrayContaining([...acknowledged, 'job', 'will']));
});

test.for([true, false])('a stop waits for a job of 4.5 s, and delivers its result (store: %s)', async (isStored) => {
  const { gateway, state, during } = await plant(isStored, 4500);
  await during(gateway.stop(5000));
  await expect.poll(() => state.heard).toEqual(['job']);
});

test('a worker that hangs delays a stop only once, and the others still get the wills', async () => {
  const { gateway, state, during, clock, slow } = await plant(false, 3_600_000);
  const beganMs = clock.mono();
  const closedMs = slow.until(() => slow.count('pipe-down') > 0).then(() => clock.mono() - beganMs);
  await during(gateway.stop(5000));
  expect(await closedMs).toBeLessThan(6000);
  expect(state.quick).toEqual(['will']);
});

test.for([
  ['window = 2', 0],
  ['recv_max_size = 2MB', 1],
] as const)('a reload with %s lets a job of 4 s finish, and disconnects %i workers', async ([keys, disconnects]) => {
  const { gateway, state, during, advanceUntil, slow } = await plant(false, 4000);
  state.keys = keys;
  await during(gateway.reload({}));
  await advanceUntil(() => state.heard.length > 0 && slow.count('pipe-down') >= disconnects);
  expect([state.slow, slow.count('pipe-down')]).toEqual([['job'], disconnects]);
});
