// Drawn stories of retained values that the remote refuses for a while, and that an operator retries.
import { expect, test } from 'vitest';
import { type BatchedMessage, decodeBatch } from '../../../src/core/mqtt/codec/batch.ts';
import { PUBLISH } from '../../../src/core/mqtt/packet-type.ts';
import { NOT_AUTHORIZED } from '../../../src/core/mqtt/reason.ts';
import { MqttBench, mqttForward, PUBACK, type Received } from '../../harness/mqtt-remote.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';

/** A step publishes a value, which the remote refuses if it begins with "bad", or else waits or retries. */
async function retainedAfter(steps: readonly string[], batches: boolean) {
  const batch = batches ? { topic: 'batches', maxDelayMs: 0, maxSize: 4096 } : null;
  const b = new MqttBench({ forwards: [mqttForward('#')], protoVer: 5, batch }, [], true);
  let [refuses, retained] = [true, ''];
  b.onCall = (call) => {
    call.pongs = true;
    call.script = (packet) => {
      if (packet.type !== PUBLISH) return;
      const message = packet as Received;
      const all = batches ? (decodeBatch(call.lastPayload, 1 << 20) as BatchedMessage[]) : [message];
      const isRefused = refuses && all.some(({ payload }) => String(payload).startsWith('bad'));
      for (const { retain, payload } of all) if (retain && !isRefused) retained = String(payload);
      if (message.qos > 0) call.ack(PUBACK, message.packetId, isRefused ? NOT_AUTHORIZED : 0);
    };
    call.accept();
  };
  const retry = async (): Promise<number> => (await b.queue.deadLetters?.moveTo(b.queue)) ?? 0;
  b.bridge.take();
  await b.bridge.start();
  await b.state('connected');
  for (const step of steps) {
    if (step === 'retry') await retry();
    else if (step !== 'wait') b.publish('door', step, step.startsWith('quick') ? 0 : 1, true);
    for (let count = step === 'wait' ? 3 : 0; count > 0; count--) {
      b.publish('other', 'witness', 1);
      await b.run(1000);
    }
  }
  refuses = false;
  const retried = await retry();
  await b.run(8000, 200);
  await retry();
  await b.run(1000);
  return { retained, retried };
}

test.each([false, true])(
  'a retried dead letter is retained only if it is the last value (batches: %s)',
  async (batches) => {
    expect(await retainedAfter(['bad', 'wait', 'closed', 'wait'], batches)).toEqual({ retained: 'closed', retried: 1 });
    expect(await retainedAfter(['closed', 'bad', 'wait'], batches)).toEqual({ retained: 'bad', retried: 1 });
    for (let seed = 1; seed <= rounds(20, 1000); seed++) {
      const random = new Random(seed);
      const draw = (i: number): string =>
        random.pick([`bad ${i}`, `bad ${i}`, `good ${i}`, `quick ${i}`, 'wait', 'wait', 'retry']);
      const steps = ['bad 0', ...Array.from({ length: 1 + random.below(8) }, (_, i) => draw(i + 1))];
      expect((await retainedAfter(steps, batches)).retained, steps.join()).toBe(
        steps.findLast((step) => /\d/.test(step)),
      );
    }
  },
  300_000,
);
