// The watchdog of a running gateway: input that blocks the event loop is counted, and its client is named.
import { generate } from 'mqtt-packet';
import { expect, onTestFinished, test, vi } from 'vitest';
import { memoryPair } from '../../../src/core/transport/memory.ts';
import { testGateway } from '../../harness/gateway.ts';

const CONF = 'listeners.tcp { bind = "127.0.0.1:0" }\nmqtt { sys_interval = 0 }';

/** The report when the answer to a PINGREQ takes 80 ms, `cpuMs` of them on a processor. */
async function slowPing(cpuMs: number): Promise<{ named: unknown[]; counted: number[] }> {
  const { gateway, messages, stop } = await testGateway(CONF);
  let user = 0;
  const usage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user, system: 0 }));
  onTestFinished(() => stop().finally(() => usage.mockRestore()));
  const [near, far] = memoryPair();
  const ask = (bytes: Buffer): Promise<unknown> =>
    new Promise((resolve) => {
      near.onData(resolve);
      near.write(bytes, () => {});
    });
  gateway.accept(far, 'tcp');
  await ask(generate({ cmd: 'connect', clientId: 'heavy' }));
  const { turn } = gateway;
  const leave = turn.leave.bind(turn);
  vi.spyOn(turn, 'leave').mockImplementationOnce(() => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 80);
    user += cpuMs * 1000;
    leave();
  });
  await ask(generate({ cmd: 'pingreq' }));
  const metric = [...gateway.metrics.all()].find(({ spec }) => spec.name.startsWith('tidegate_loop_held'));
  return {
    named: messages.filter(({ id }) => id === 'CLI-HELD').map(({ fields }) => fields?.clientId),
    counted: [...(metric?.series.values() ?? [])].map((one) => one.read()),
  };
}

test('input that blocks the loop is counted, and its client is named', async () => {
  expect(await slowPing(80)).toEqual({ named: ['heavy'], counted: [1] });
});

test('time in which the process did not run is blamed on no client', async () => {
  expect(await slowPing(1)).toEqual({ named: [], counted: [0] });
});
