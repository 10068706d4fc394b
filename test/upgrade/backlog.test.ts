// What each release has stored in the middle of an outage (backlog.ts) is delivered in full: from its SQLite file, from
// its PostgreSQL database, and from its exports of both.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { gatewayProgram, type Program } from '../harness/kill-gateway.ts';
import { KillRemote } from '../harness/kill-remote.ts';
import { noPostgres, TestPostgres } from '../harness/postgres.ts';
import { sampled } from '../harness/rounds.ts';
import { ALARMS, Outage, READINGS, type RecordedBacklog, SHARED, Worker } from './backlog.ts';
import { readVector } from './scene.ts';
import { WITH_BACKLOG } from './stored.ts';

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program?.remove());

async function outage(url: string | null): Promise<{ site: Outage; remote: KillRemote }> {
  const remote = new KillRemote();
  const site = await Outage.create(program, await remote.start(), url);
  onTestFinished(() => site.remove().finally(() => remote.stop()));
  return { site, remote };
}

async function expectWhole(site: Outage, remote: KillRemote): Promise<void> {
  await site.gateway.start();
  await expect.poll(() => remote.received).toEqual([...ALARMS, ...READINGS, SHARED]);

  await expect.poll(() => site.events).toEqual(['waiting']);
  const dead = await site.call('GET', 'queues/webhook/dead-letters');
  expect(dead).toMatchObject([{ topic: 'events', reason: expect.stringContaining('400') }]);
  await site.call('POST', 'queues/webhook/dead-letters/retry', {});
  await expect.poll(() => site.events).toEqual(['waiting', 'refused']);

  const worker = await Worker.join(site.gateway);
  onTestFinished(() => worker.leave());
  for (const wanted of ['job 1', 'job 3', 'job 4', 'job 5']) {
    const { job, answer } = await worker.next();
    expect(job).toBe(wanted);
    answer();
  }
  const [away, slow, visitor] = ['away', 'slow', 'visitor'].map((name) => site.enter(name));
  await visitor.client.subscribeAsync('state');
  await expect
    .poll(() => [away.got, slow.got, visitor.got])
    .toEqual([
      [`readings/large ${SHARED}`, ...[2, 1, 3, 4, 5].map((n) => `results done job ${n}`)],
      ALARMS.map((alarm) => `alarms/fire ${alarm}`),
      ['state stored'],
    ]);
  expect(site.gateway.log).not.toMatch(/DAMAGED|FAILED|UNCLAIMED/);
}

describe.each(sampled(WITH_BACKLOG.toReversed(), 3))('the backlog of %s', (release) => {
  const { folder, dump, exports } = readVector<RecordedBacklog>(`backlog-${release}`);

  it('is delivered in full from SQLite', async () => {
    const { site, remote } = await outage(null);
    const data = path.join(site.gateway.folder, 'data');
    mkdirSync(data);
    for (const [file, bytes] of Object.entries(folder)) writeFileSync(path.join(data, file), bytes, 'latin1');
    await expectWhole(site, remote);
  });

  it('is delivered in full from an export of PostgreSQL, imported into SQLite', async () => {
    const { site, remote } = await outage(null);
    site.command('import', exports.postgres);
    await expectWhole(site, remote);
  });

  describe.skipIf(noPostgres() !== null)('in PostgreSQL (postgresql)', () => {
    let server: TestPostgres;
    beforeAll(async () => {
      server = await TestPostgres.start();
    });
    afterAll(() => server?.stop());

    it('is delivered in full, and its kept change is in force', async () => {
      await server.sql(`DROP SCHEMA IF EXISTS tidegate CASCADE; ${dump}`);
      const { site, remote } = await outage(server.url);
      await expectWhole(site, remote);
      expect(await site.call('GET', 'rules')).toMatchObject([{ name: 'copy' }]);
    });

    it('is delivered in full from an export of SQLite', async () => {
      await server.sql('DROP SCHEMA IF EXISTS tidegate CASCADE');
      const { site, remote } = await outage(server.url);
      site.command('import', exports.sqlite);
      await expectWhole(site, remote);
    });
  });
});
