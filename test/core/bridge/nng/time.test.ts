// What a worker makes of a message keeps the time of that message. A whole gateway runs on the fake clock, and a push
// bridge shows the time of each result.
import { statSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { withoutStamp } from '../../../../src/core/bridge/stamps.ts';
import type { Properties } from '../../../../src/core/mqtt/property.ts';
import { dial } from '../../../../src/tools/library/nng/nng.ts';
import { StallRig } from '../../../gateway/stalls/cases.ts';
import { until } from '../../../harness/wait.ts';

const WORK = 'work = [{ local_topic = reading, result_topic = result }]';
const REQUESTS = 'requests = [{ local_topic = reading, response_topic = result, timeout = 1h, qos = 1 }]';
const SHOW = `bridges.nng.push.show { enable = true, push_url = "ipc://{dir}/show"
  forwards = [{ local_topic = result, remote_topic = "{time}", nng_delimiter = " " }] }`;

function confOf(rules: string): string {
  return `persistence { enable = true, path = "{dir}/t.db" }, ${SHOW}
    bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w", ${rules} }`;
}

function publish({ site }: StallRig, text: string, properties: Properties | null = null): void {
  const { broker, turn } = site.gateway;
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  turn.enter();
  device.publish('reading', Buffer.from(text), 0, text.length, 1, false, properties);
  turn.leave();
}

/** Starts a worker, and returns the first results, each behind its time. */
async function results({ site, clock }: StallRig, count: number): Promise<string[]> {
  const [worker, viewer] = [
    await dial('rep0', `ipc://${site.folder}/w`),
    await dial('pull0', `ipc://${site.folder}/show`),
  ];
  onTestFinished(async () => void (await Promise.all([worker, viewer].map((one) => one.close({ timeoutMs: 0 })))));
  void worker.serve((frame) => `${frame}`.toUpperCase());
  const got: string[] = [];
  void (async () => {
    for await (const frame of viewer) got.push(`${frame}`);
  })();
  await until(() => {
    clock.advance(10);
    return got.length >= count;
  });
  return got;
}

test.for([
  ['a job', WORK, false],
  ['a job that has waited through a restart', WORK, true],
  ['a request', REQUESTS, false],
] as const)('the result of %s has the time of its reading', async ([, rules, restarts]) => {
  const rig = new StallRig();
  await rig.start(confOf(rules));
  const wanted: string[] = [];
  for (const text of ['a', 'b', 'c']) {
    wanted.push(`${rig.clock.now()} ${text.toUpperCase()}`);
    publish(rig, text);
    await rig.pass(5);
  }
  if (restarts) {
    await rig.site.stop();
    await rig.site.start(rig.withBase(confOf(rules)));
  }
  await rig.pass(60);
  expect(await results(rig, 3)).toEqual(wanted);
});

test.for([WORK, REQUESTS])('with %s, the time of an earlier gateway counts', async (rules) => {
  const rig = new StallRig();
  await rig.start(confOf(rules));
  publish(rig, 'a', { userProperties: [['tidegate-time', '2024-05-06T07:08:09.010Z']] });
  expect(await results(rig, 1)).toEqual([`${Date.parse('2024-05-06T07:08:09.010Z')} A`]);
});

test('the result of a job that was stored without a time has the time at which it was queued', async () => {
  const rig = new StallRig();
  await rig.start(confOf(WORK));
  const wanted = [`${rig.clock.now()} A`];
  publish(rig, 'a');
  const job = rig.site.gateway.broker.queues.find('nng:req:w')?.peek();
  Object.assign(job ?? {}, { label: withoutStamp(job?.label ?? null) });
  await rig.pass(60);
  expect([job?.label?.[0], await results(rig, 1)]).toEqual(['[', wanted]);
});

test('the time of a job takes next to no room in the store', async () => {
  const sizes: number[] = [];
  for (const rules of [WORK, 'work = [{ local_topic = reading }]']) {
    const rig = new StallRig();
    await rig.start(confOf(rules));
    for (let n = 0; n < 20_000; n++) {
      publish(rig, 'a reading');
      rig.clock.advance(1);
    }
    await rig.site.stop();
    sizes.push(statSync(`${rig.site.folder}/t.db`).size);
  }
  expect(sizes[0]).toBeLessThan(1.1 * sizes[1]);
});
