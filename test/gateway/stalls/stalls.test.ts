// Every kind of part is reported when it stalls, and cleared when it moves. What is only slow is not reported.
import { readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { runCli } from '../../../src/cli/cli.ts';
import { UplinkProgress } from '../../../src/gateway/stalls/uplink.ts';
import type { QueueTotals } from '../../../src/queue/queue.ts';
import { testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { CASES, PATIENT, StallRig } from './cases.ts';

const SLOW = { timeout: 120_000 };
const COMPOSE = parse(readFileSync(new URL('../../../etc/docker/compose.site.yaml', import.meta.url), 'utf8'));
/** What follows "CMD tidegate ctl -c FILE". */
const CONTAINER_CHECK: string = COMPOSE.services.tidegate.healthcheck.test.slice(5).join(' ');

async function ctl({ http }: StallRig, words: string): Promise<string> {
  const io = fakeIo();
  return `${await runCli(['ctl', '--url', http, ...words.split(' ')], io)} ${io.stdout.text()}${io.stderr.text()}`;
}

function logged({ site }: StallRig): string[] {
  return site.logged.flatMap(({ id, fields }) => (/^GW-(STALLED|MOVING)/.test(id) ? `${id} ${fields?.part}` : []));
}

test.for(CASES)('$name is reported and then cleared', SLOW, async ({ part, seconds, stall }) => {
  const rig = new StallRig();
  const mend = await stall(rig);
  const metric = () => rig.site.gateway.metrics.value('tidegate_stalled', { component: part });
  await rig.pass(seconds - 1);
  expect([metric(), logged(rig)]).toEqual([0, []]);
  await rig.pass(10);
  expect([metric(), logged(rig)]).toEqual([1, [`GW-STALLED ${part}`]]);
  expect(await ctl(rig, 'status')).toContain(`${part}: it is stalled`);
  expect(await ctl(rig, 'wait --timeout 0 --for 0')).toMatch(/^1 .*it is stalled/);
  if (part.startsWith('bridges')) expect(await ctl(rig, 'bridges')).toMatch(/OLDEST.*\n.* stalled .* \d+ ?[sm]/);
  expect(await ctl(rig, CONTAINER_CHECK)).toMatch(/^0 /);
  for (const path of ['healthz', 'readyz']) expect((await fetch(`${rig.http}/${path}`)).status).toBe(200);
  await mend();
  await expect.poll(() => rig.pass(1).then(() => rig.site.gateway.faults()), PATIENT).toEqual([]);
  expect([metric(), logged(rig).at(-1)]).toEqual([0, `GW-MOVING ${part}`]);
  expect(await ctl(rig, 'wait --timeout 0 --for 0')).toBe('0 healthy\n');
});

describe('no stall is reported for', SLOW, () => {
  test('a batch that is gathering', async () => {
    const [rig, hub] = [new StallRig(), await testGateway()];
    onTestFinished(() => hub.stop());
    await rig.start(`bridges.mqtt.b { server = "mqtt-tcp://127.0.0.1:${hub.port}", keepalive = 0, batch { topic = b, max_delay = 5m }
      forwards = [{ local_topic = "s/#", qos = 1 }] }`);
    await rig.connected();
    rig.publish(3);
    await rig.pass(290);
    expect([logged(rig), rig.site.gateway.bridges.list()[0].remote?.queued]).toEqual([[], 3]);
  });

  test('a peer that needs minutes for one frame', async () => {
    const rig = new StallRig();
    await rig.start(
      'bridges.nng.push.b { enable = true, push_url = "ipc://{dir}/b", send_buffer = 64MB, forwards = [{ local_topic = "s/#" }] }',
    );
    const peer = await rig.peer(HELLO.pull);
    const view = () => rig.site.gateway.bridges.list()[0].peers[0];
    rig.publish(3, 9_000_000);
    for (let i = 0; i < 4; i++) {
      await rig.pass(25);
      const { wireBytes } = view();
      await expect.poll(() => [peer.read(), view().wireBytes][1], PATIENT).not.toBe(wireBytes);
    }
    expect([logged(rig), view().queuedBytes > 0]).toEqual([[], true]);
  });
});

describe('an uplink with a picture in flight', () => {
  function given(depthBytes: number) {
    const progress = new UplinkProgress();
    const wire = { connects: 1, sentBytes: 0, receivedBytes: 0 };
    const moves = (sentBytes: number, receivedBytes = 0): boolean => {
      const { moved } = progress;
      wire.sentBytes += sentBytes;
      wire.receivedBytes += receivedBytes;
      progress.update({ totals: { delivered: 0, bytesOut: 0 } as QueueTotals, depthBytes, bytes: 0 }, wire);
      return progress.moved > moved;
    };
    return { progress, wire, moves };
  }

  test('moves with its bytes, but not with pings, repeats or reports', () => {
    const { wire, moves } = given(100_000);
    expect([moves(30_000), moves(2), moves(30_000)]).toEqual([true, false, true]);
    wire.connects++;
    expect([moves(60_000), moves(40_000), moves(1000)]).toEqual([false, true, false]);
  });

  test('gets time for what the system has taken, until pings have passed it', () => {
    const { progress, moves } = given(100_000);
    moves(100_000);
    expect(progress.timeoutMs({})).toBe(100_000);
    for (let i = 0; i < 3; i++) moves(2, 2);
    expect([progress.timeoutMs({}), progress.timeoutMs({ maxByteRate: 500 })]).toEqual([0, 200_000]);
  });
});
