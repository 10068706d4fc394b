// The table "Who can make a publisher wait" of docs/reference/exceptions.md, for NNG peers whose machine is away.
import { describe, expect, test } from 'vitest';
import { bridgeOf, SENDING, SPOOL, upTo } from './placed-bridge.ts';

const DIAL = 'mode = dial, reconnect_max = 1s';

async function inOutage(...[kind, more]: Parameters<typeof bridgeOf>) {
  const bridge = await bridgeOf(kind, more);
  // The first reading waits for the peer, so the gateway follows the output of this connection.
  const early = bridge.offer();
  const peer = await bridge.join();
  const before = peer.got.length;
  expect(early()).toBe(true);
  peer.answers = false;
  await bridge.rig.pass(6);
  return { ...bridge, peer, got: () => peer.got.slice(before) };
}

describe.for(['mode = listen', DIAL])('with %s', (mode) => {
  describe.for(SENDING)('a %s bridge', (kind) => {
    test.for(['overflow = drop_oldest', 'overflow = drop_newest', SPOOL])(
      'with %s acknowledges at once, and sends only what has not expired',
      async (more) => {
        const { rig, offer, peer, got } = await inOutage(kind, `${mode}, ${more}`);
        const answers = [offer(5), offer(), offer(5), offer(600)];
        expect(answers.map((isAcknowledged) => isAcknowledged())).toEqual([true, true, true, true]);
        await rig.pass(25);
        peer.catchUp();
        await rig.pass(3);
        expect(got()).toEqual([2, 4]);
      },
    );

    test('with block makes publishers of readings that expire wait for a peer that does not read', async () => {
      const { rig, join, publish, offer } = await bridgeOf(kind, `${mode}, overflow = block`);
      const peer = await join();
      peer.reads = false;
      publish(20, 1, 30_000);
      const isAcknowledged = offer(600);
      await rig.pass(5);
      expect(isAcknowledged()).toBe(false);
      peer.reads = true;
      peer.catchUp();
      await rig.pass(3);
      expect([isAcknowledged(), peer.got]).toEqual([true, upTo(21)]);
    });
  });

  test.for([undefined, 600])('a plain pub without its subscriber is not degraded (expiry: %s)', async (expiry) => {
    const { rig, offer, told, problems } = await inOutage('pub', mode);
    offer(expiry);
    await rig.pass(40);
    expect([told(), problems(), (await fetch(`${rig.http}/readyz`)).status]).toEqual([['SILENT'], [], 200]);
  });

  test('a plain pub is connected only while its subscriber answers', async () => {
    const { rig, offer, peer } = await inOutage('pub', mode);
    const state = async (): Promise<string> => (await rig.site.call('GET', '/nng/bridges/b')).data.state;
    offer();
    await rig.pass(40);
    expect(await state()).toBe(mode === DIAL ? 'silent' : 'listening');
    peer.catchUp();
    await rig.pass(3);
    expect(await state()).toBe('connected');
  });
});

describe('a push that dials, without a spool', () => {
  test('makes publishers wait while its peer refuses the connection', async () => {
    const { rig, offer, join } = await bridgeOf('push', DIAL);
    const isAcknowledged = offer();
    await rig.pass(30);
    expect(isAcknowledged()).toBe(false);
    const peer = await join();
    expect([isAcknowledged(), peer.got]).toEqual([true, [0]]);
  });

  test('writes through an outage, and still reports the silent peer', async () => {
    const { rig, offer, peer, got, told } = await inOutage('push', DIAL);
    for (let second = 0; second < 25; second++) {
      expect(offer()()).toBe(true);
      await rig.pass(1);
    }
    peer.catchUp();
    await rig.pass(2);
    expect([got(), told()]).toEqual([upTo(26).slice(1), ['SILENT', 'ANSWERING']]);
  });

  test.for([5, 700])("counts what is lost when its peer's machine reboots, after %i frames", async (count) => {
    const { rig, join, publish, offer } = await bridgeOf('push', DIAL);
    const peer = await join();
    publish(count);
    await rig.pass(1);
    peer.answers = false;
    for (let second = 0; second < 30; second++) {
      for (let i = 0; i < 5; i++) expect(offer()()).toBe(true);
      await rig.pass(1);
    }
    peer.reboot();
    await rig.pass(1);
    const counted = rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'no-peer' });
    expect([peer.got.length, counted]).toEqual([count, 150]);
  });

  test('counts nothing if the peer had every frame before its machine rebooted', async () => {
    const { rig, join, publish } = await bridgeOf('push', DIAL);
    const peer = await join();
    publish(20);
    await rig.pass(1);
    peer.reboot();
    await rig.pass(1);
    expect(rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'no-peer' }) ?? 0).toBe(0);
  });

  test('keeps only the newest message through an outage if its rule conflates', async () => {
    const conflating = 'forwards = [{ local_topic = "s/#", qos = 1, frame = payload, conflate = true }]';
    const { rig, offer, peer, got } = await inOutage('push', `${DIAL}, ${conflating}`);
    for (let i = 0; i < 3; i++) expect(offer()()).toBe(true);
    peer.catchUp();
    await rig.pass(2);
    expect(got()).toEqual([3]);
  });

  test('leaves its frames to the kernel when it goes', async () => {
    const { rig, publish, peer } = await inOutage('push', DIAL);
    publish(3, 0);
    await Promise.all([rig.reload(''), rig.pass(10)]);
    expect([peer.isReset, peer.underway.length > 0]).toEqual([false, true]);
  });

  test('stops writing through once a reload has given it a spool', async () => {
    const { rig, reload, offer, peer } = await inOutage('push', DIAL);
    await reload(`${DIAL}, spool = 8MB`);
    await rig.pass(1);
    offer();
    await rig.pass(1);
    expect(peer.underway).toEqual([]);
  });
});

test.for(['push', 'pub'] as const)(
  'the reset of a spooling %s counts the QoS 0 frames that it discards',
  async (kind) => {
    const { rig, reload, join, publish } = await bridgeOf(kind, `${DIAL}, ${SPOOL}`);
    const peer = await join();
    publish(700, 0);
    await rig.pass(1);
    peer.answers = false;
    publish(7, 0);
    publish(2, 1);
    await rig.pass(6);
    await Promise.all([reload(`${DIAL}, ${SPOOL}, recv_max_size = 2MB`), rig.pass(10)]);
    const logged = rig.site.logged.filter(({ id }) => id === 'NNG-DROPPED').map(({ fields }) => fields?.messages);
    const counted = rig.site.gateway.metrics.value('tidegate_dropped_total', { reason: 'no-peer' });
    expect([peer.isReset, logged, counted]).toEqual([true, [7], 7]);
  },
);
