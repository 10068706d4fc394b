// An orderly stop, a reload and a start with an edited file keep what a kill would keep.
import { describe, expect, onTestFinished, test } from 'vitest';
import { SP_DEFAULTS, Watch } from '../harness/sp-sockets.ts';
import type { CrashChain } from '../search/chains/chain.ts';
import { ChainJudge } from '../search/chains/judge.ts';
import { ChainSite } from '../search/chains/site.ts';
import { Site } from './site.ts';

const PLAIN = { source: 'client', qos: 1 } as const;

test.each<Pick<CrashChain, 'links' | 'ends'>>([
  { links: ['work'], ends: ['uplink', 'spool', 'session', 'webhook'] },
  { links: ['work', 'work'], ends: ['uplink'] },
  { links: ['work', 'rule', 'batch'], ends: ['session'] },
  { links: ['work', 'delay'], ends: ['spool'] },
  { links: ['work'], ends: ['live'] },
])('a stop keeps the results of open jobs: $links to $ends', async (chain) => {
  await ChainSite.with({ ...PLAIN, ...chain }, async (site) => {
    site.workMs = 400;
    for (let i = 0; i < 30; i++) site.publish('a');
    await site.run(300);
    await site.restart();
    expect(await new ChainJudge(site).breaches()).toEqual([]);
  });
});

test('a job that outlasts a stop stays queued', async () => {
  await ChainSite.with({ ...PLAIN, links: ['work'], ends: ['uplink'] }, async (site) => {
    site.workMs = 4000;
    site.publish('a');
    await site.run(600);
    await site.restart();
    expect(await new ChainJudge(site).breaches()).toEqual([]);
  });
});

test('a picture that waits for the peer of a spool outlasts a change of its socket', async () => {
  const priorities = { a: 0, b: 0, picture: 0 };
  await ChainSite.with({ ...PLAIN, links: [], ends: ['spool'], priorities }, async (site) => {
    site.leave('spool');
    await site.run(100);
    site.publish('picture');
    await site.run(100);
    site.edit(0, { priorities, generation: 1 });
    await site.reload();
    site.comeBack();
    expect(await new ChainJudge(site).breaches()).toEqual([]);
  });
});

describe.each(['restart', 'crash', 'reload'] as const)('a priority that comes with a %s', (how) => {
  test.each(['uplink', 'spool'] as const)('moves up what waits for the %s', async (end) => {
    const priorities = { a: 0, b: 0, picture: 0 };
    await ChainSite.with({ ...PLAIN, links: [], ends: [end], priorities }, async (site) => {
      site.edit(0, { priorities, copies: 0 });
      await site.reload();
      site.leave(end);
      await site.run(100);
      site.publish('b');
      site.publish('a', true);
      await site.run(1000);
      site.edit(0, { priorities: { ...priorities, a: 9 }, copies: 0, reversed: true });
      await site[how]();
      site.publish('a', true);
      await site.run(1000);
      site.comeBack();
      await site.settle();
      expect(site.copiesAt(end).map(({ payload }) => payload)).toEqual(['1', '2', '0']);
    });
  });
});

describe.each([false, true])('the peer of a spool that has dropped messages (restart: %s)', (restarts) => {
  test.each([
    ['drop_oldest', ['old', 'OPEN', 'closed'], 'closed'],
    ['drop_oldest', ['OPEN', 'ajar', 'closed'], 'closed'],
    ['drop_newest', ['ajar', 'closed', 'OPEN'], 'OPEN'],
    ['drop_newest', ['AJAR', 'closed', 'OPEN'], 'OPEN'],
  ])('ends on the newest value: %s, %j with RETAIN in capitals', async (overflow, payloads, newest) => {
    const site = new Site();
    onTestFinished(() => site.remove());
    const conf = `persistence.path = "{dir}/site.db", listeners.tcp.bind = "127.0.0.1:0"
      bridges.nng.push.s { enable = true, push_url = "inproc://s", mode = listen, queue { max_count = 2, overflow = ${overflow} }
        forwards = [{ local_topic = "#", nng_delimiter = "#", qos = 1, retain = retained }] }`;
    await site.start(conf);
    const door = site.gateway.broker.attach({
      clientId: 'door',
      username: null,
      kind: 'api',
      bridge: null,
      trusted: true,
    });
    for (const text of payloads) door.publish('door', Buffer.from(text), 0, text.length, 1, /[A-Z]/.test(text));
    if (restarts) await site.start(conf);
    const peer = site.gateway.native.open('pull0', SP_DEFAULTS);
    onTestFinished(() => peer.stop(0));
    const { bodies } = new Watch(peer);
    peer.dial('inproc://s');
    await expect.poll(() => bodies.length).toBe(3);
    expect(bodies.at(-1)).toBe(`door#${newest}`);
  });
});
