// Every kind of part is reported when it stalls, and cleared when it moves. What is only slow is not reported.
import { once } from 'node:events';
import { readFileSync, readSync } from 'node:fs';
import { type AddressInfo, createServer, type ListenOptions } from 'node:net';
import { networkInterfaces } from 'node:os';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { parse } from 'yaml';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import type { QueueTotals } from '../../../src/core/queue/queue.ts';
import { formatHostPort } from '../../../src/core/transport/address.ts';
import { SocketPeerState } from '../../../src/core/transport/peer/state.ts';
import { descriptorOf } from '../../../src/core/transport/socket.ts';
import { UplinkTimeout } from '../../../src/gateway/stalls/uplink.ts';
import { testGateway } from '../../harness/gateway.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { needs } from '../../harness/system.ts';
import { CASES, PATIENT, StallRig, WORK } from './cases.ts';

const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === '::1'));
const COMPOSE = parse(readFileSync(new URL('../../../etc/docker/compose.site.yaml', import.meta.url), 'utf8'));
/** What follows "CMD tidegate ctl -c FILE". */
const CONTAINER_CHECK: string = COMPOSE.services.tidegate.healthcheck.test.slice(5).join(' ');

function logged({ site }: StallRig): string[] {
  return site.logged.flatMap(({ id, fields }) => (/^GW-(STALLED|MOVING)/.test(id) ? `${id} ${fields?.part}` : []));
}

test.for(CASES)('$name is reported and then cleared', async ({ name, part, seconds, stall }) => {
  if (/^a peer of \w+ that does not read$/.test(name)) await needs('sock_diag');
  const rig = new StallRig();
  const mend = await stall(rig);
  const metric = () => rig.site.gateway.metrics.value('tidegate_stalled', { component: part });
  await rig.pass(seconds - 1);
  expect([metric(), logged(rig)]).toEqual([0, []]);
  await rig.pass(10);
  expect([metric(), logged(rig)]).toEqual([1, [`GW-STALLED ${part}`]]);
  expect(await rig.ctl('status')).toContain(`${part}: it is stalled`);
  expect(await rig.ctl('wait --timeout 0 --for 0')).toMatch(/^1 .*it is stalled/);
  if (part.startsWith('bridges')) expect(await rig.ctl('bridges')).toMatch(/OLDEST.*\n.* stalled .* \d+ ?[sm]/);
  expect(await rig.ctl(CONTAINER_CHECK)).toMatch(/^0 /);
  for (const path of ['healthz', 'readyz']) expect((await fetch(`${rig.http}/${path}`)).status).toBe(200);
  await mend();
  await expect.poll(() => rig.pass(1).then(() => rig.site.gateway.faults()), PATIENT).toEqual([]);
  expect([metric(), logged(rig).at(-1)]).toEqual([0, `GW-MOVING ${part}`]);
  expect(await rig.ctl('wait --timeout 0 --for 0')).toBe('0 healthy\n');
});

describe('no stall is reported for', () => {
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

  test('a worker whose jobs have no time limit', async () => {
    const rig = new StallRig();
    await rig.start(`${WORK}, bridges.nng.req.b.work_timeout = 0`);
    await rig.peer(HELLO.rep);
    rig.publish(3);
    await rig.pass(300);
    expect(logged(rig)).toEqual([]);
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

describe('a process that works slowly through its spool', () => {
  /** Its socket reads only when the returned function is called, and does not read ahead, like that of libnng. */
  async function slowPeer(rig: StallRig, where: ListenOptions): Promise<() => void> {
    const server = createServer({ pauseOnConnect: true }).listen(where);
    await once(server, 'listening');
    const port = (server.address() as AddressInfo).port;
    const url = where.path ? `ipc://${where.path}` : `tcp://${formatHostPort(where.host ?? '127.0.0.1', port)}`;
    const accepted = once(server, 'connection');
    await rig.start(`bridges.nng.push.b { enable = true, push_url = "${url}", mode = dial
      spool = 8MB, forwards = [{ local_topic = "s/#", qos = 1 }] }`);
    const [socket] = await accepted;
    onTestFinished(() => void [socket.destroy(), server.close()]);
    socket.write(Buffer.from(HELLO.pull, 'hex'));
    await rig.connected();
    rig.publish(300, 5000);
    return () => readSync(descriptorOf(socket), Buffer.alloc(200));
  }

  test.for(['ipc', '127.0.0.1', ...(hasIpv6 ? ['::1'] : [])])(
    'on %s is stalled only if it stops reading',
    async (host) => {
      await needs('sock_diag');
      const rig = new StallRig();
      const read = await slowPeer(rig, host === 'ipc' ? { path: `${rig.site.folder}/b` } : { host, port: 0 });
      for (let i = 0; i < 5; i++) await rig.pass(25).then(read);
      expect(logged(rig)).toEqual([]);
      await expect.poll(() => rig.pass(32).then(() => logged(rig))).toEqual(['GW-STALLED bridges.nng.push.b']);
      read();
      await rig.pass(1);
      expect(rig.site.gateway.faults()).toEqual([]);
    },
  );

  test('is reported as taking nothing if the kernel does not say what it has read', async () => {
    const asking = vi.spyOn(SocketPeerState.prototype, 'unreadBytes').mockReturnValue(null);
    onTestFinished(() => asking.mockRestore());
    const rig = new StallRig();
    await slowPeer(rig, { path: `${rig.site.folder}/b` });
    await rig.pass(400);
    expect(rig.site.gateway.faults()).toEqual([{ part: 'bridges.nng.push.b', problem: PHRASES.nothingTaken }]);
  });
});

describe('the timeout of an uplink', () => {
  const queueWith = (depthBytes: number, delivered = 0, bytesOut = 0) => ({
    totals: { delivered, bytesOut } as QueueTotals,
    depthBytes,
    bytes: 0,
  });

  test('lets a slow line or a rate limit pass what is in flight, however much a tunnel has taken', () => {
    expect(new UplinkTimeout().next(queueWith(1_000_000), {})).toBe(1_000_000);
    expect(new UplinkTimeout().next(queueWith(100_000), { maxByteRate: 500 })).toBe(200_000);
  });

  test('allows for a picture that counts as delivered while it is still on the line', () => {
    const timeout = new UplinkTimeout();
    const looks = [queueWith(0, 1, 200_000), queueWith(0, 1, 400_000), queueWith(0, 1001, 500_000)];
    expect(looks.map((queue) => timeout.next(queue, {}))).toEqual([200_000, 200_000, 100]);
  });
});
