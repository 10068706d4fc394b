// What a job that throws costs the other jobs of a rep0 socket, judged by what the program's function did.
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { until } from '../../../harness/wait.ts';
import { playBystanders } from '../../../search/workers/bystanders.ts';
import { dial, embedded, ipcUrl, listen, quietly, URLS, urlOf } from './sockets.ts';

/** A gateway with these jobs. The first word of a job is its topic. */
async function withJobs(url: string, mode: string, jobs: string[]) {
  const gateway = await embedded(`bridges.nng.req.w { enable = true, req_url = "${url}", mode = ${mode}
    order = topic, max_attempts = 2, work = [{ local_topic = "job/#" }] }`);
  for (const job of jobs) await gateway.publish(`job/${job.split(' ')[0]}`, job, { qos: 1 });
}

describe.for(URLS)('over %s', (url) => {
  test('seven running jobs commit once and in order, and the one that threw comes again', async () => {
    const jobs = ['open', 'shut'].flatMap((state) => [...'01234567'].map((door) => `${door} ${state}`));
    const rep = await listen('rep0', urlOf(url), quietly);
    await withJobs(rep.url, 'dial', jobs);
    const commits: string[] = [];
    let started = 0;
    const work = async (job: Buffer) => {
      if (++started === 8) throw new Error('the database is down');
      if (started < 8) await until(() => started >= 8).then(() => sleep(300));
      commits.push(String(job));
    };
    void rep.serve(work, { concurrency: 8 });
    await expect.poll(() => new Set(commits).size).toBe(16);
    await rep.close();
    expect(commits.sort((a, b) => a[0].localeCompare(b[0]))).toEqual(jobs.sort());
  });

  test('a large answer arrives whole before the disconnect', async () => {
    const rep = await listen('rep0', urlOf(url), quietly);
    const req = await dial('req0', rep.url);
    const seen: string[] = [];
    void rep.serve((job) => (seen.push(String(job)) === 2 ? Promise.reject(new Error('no')) : Buffer.alloc(3e6)));
    await Promise.all([req.request('good'), req.request('bad')]);
    expect(seen).toEqual(['good', 'bad', 'bad']);
  });
});

test('a job that hangs delays the others only for graceMs', async () => {
  const url = ipcUrl();
  await withJobs(url, 'listen', ['hangs', 'throws']);
  const seen: string[] = [];
  const work = async (job: Buffer) => {
    if (seen.push(String(job)) === 1) await new Promise(() => {});
    if (seen.length === 2) throw new Error('no');
  };
  void (await dial('rep0', url, quietly)).serve(work, { concurrency: 2, graceMs: 50 });
  await expect.poll(() => seen).toEqual(['hangs', 'throws', 'hangs', 'throws']);
});

test('a job that has outlasted graceMs does not delay its own repeat as well', async () => {
  const rep = await listen('rep0', ipcUrl(), quietly);
  const seen: string[] = [];
  const work = async (job: Buffer) => {
    if (seen.push(String(job)) === 1) await until(() => seen.length === 4);
    else if (seen.length === 2) throw new Error('no');
  };
  void rep.serve(work, { concurrency: 3, graceMs: 300 });
  const req = await dial('req0', rep.url);
  await Promise.all([req.request('hangs'), req.request('throws')]);
  expect(seen).toEqual(['hangs', 'throws', 'hangs', 'throws']);
});

test('the repeat of a job that has outlived its connection waits for it, and other jobs do not', async () => {
  const peerCounts: number[] = [];
  const rep = await listen('rep0', ipcUrl(), { onPeer: ({ peerCount }) => peerCounts.push(peerCount) });
  const steps: string[] = [];
  const work = async (job: Buffer) => {
    if (steps.push(`${job} begins`) === 1) await until(() => steps.includes('b ends'));
    steps.push(`${job} ends`);
  };
  void rep.serve(work, { concurrency: 3 });
  const killed = await dial('req0', rep.url);
  killed.request('a').catch(() => {});
  await expect.poll(() => steps).toEqual(['a begins']);
  await killed.close({ timeoutMs: 0 });
  await expect.poll(() => peerCounts).toEqual([1, 0]);
  const restarted = await dial('req0', rep.url);
  await Promise.all([restarted.request('a'), restarted.request('b')]);
  expect(steps).toEqual(['a begins', 'b begins', 'b ends', 'a ends', 'a begins', 'a ends']);
});

test('a worker dials again at once if it has answered a job, and backs off while all jobs throw', async () => {
  const req = await listen('req0', ipcUrl());
  const rep = await dial('rep0', req.url, quietly);
  void rep.serve((job) => (String(job) === 'good' ? job : Promise.reject(new Error('no'))));
  const after = vi.spyOn(systemClock, 'after');
  onTestFinished(() => after.mockRestore());
  await req.request('good');
  await expect(req.request('bad')).rejects.toThrow('disconnect');
  await req.request('good');
  const redialsMs = after.mock.calls.map(([delayMs]) => delayMs).filter((delayMs) => delayMs < 500);
  expect(redialsMs.map((delayMs) => delayMs >= 75)).toEqual([false, true, true]);
});

test.for(['throw', 'orphan'] as const)('a job that hangs holds up no other request (%s)', async (event) => {
  for (const concurrency of [2, 4, 16]) expect(await playBystanders({ listen, dial }, event, concurrency)).toEqual([]);
});

test('jobs that start after a throw get their own graceMs, and none is repeated', async () => {
  const rep = await listen('rep0', ipcUrl(), quietly);
  const after = vi.spyOn(systemClock, 'after');
  onTestFinished(() => after.mockRestore());
  const graces = () => after.mock.calls.filter(([delayMs]) => delayMs === 77_777);
  const seen: string[] = [];
  const work = async (job: Buffer) => {
    const nth = seen.push(String(job));
    if (nth === 1) await new Promise(() => {});
    if (nth === 2) throw new Error('no');
    if (nth === 3) await until(() => graces().length === 2).then(() => sleep(50));
  };
  void rep.serve(work, { concurrency: 4, graceMs: 77_777 });
  const req = await dial('req0', rep.url);
  const answers = ['hangs', 'throws'].map((job) => req.request(job));
  await until(() => graces().length === 1);
  answers.push(req.request('later'));
  await until(() => seen.length === 3);
  graces()[0][1]();
  await Promise.all(answers);
  expect(seen).toEqual(['hangs', 'throws', 'later', 'hangs', 'throws']);
});

test('an orphan delays the repeat of its repeat too', async () => {
  const peerCounts: number[] = [];
  const rep = await listen('rep0', ipcUrl(), { onPeer: ({ peerCount }) => peerCounts.push(peerCount) });
  const steps: string[] = [];
  const work = async (job: Buffer) => {
    if (steps.push(String(job)) === 1) await until(() => steps.length === 4).then(() => steps.push('end'));
  };
  void rep.serve(work, { concurrency: 2 });
  for (const round of [1, 2]) {
    const killed = await dial('req0', rep.url);
    killed.request('a').catch(() => {});
    await killed.request('b');
    await killed.close({ timeoutMs: 0 });
    await expect.poll(() => peerCounts.length).toBe(2 * round);
  }
  const last = await dial('req0', rep.url);
  await Promise.all([last.request('a'), last.request('b')]);
  expect(steps).toEqual(['a', 'b', 'b', 'b', 'end', 'a']);
});
