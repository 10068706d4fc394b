// The rule and the worker of etc/examples/site: bad input, mistakes in analyse(), and the connection.
import { describe, expect, test } from 'vitest';
import { BAD_PAYLOADS, burstOf, PYTHON, type SampleProcess, SampleSite, sampleText } from '../harness/samples.ts';

/** The sample's rule and bridge. */
function startSite(): Promise<SampleSite> {
  const keys = (header: string): string =>
    (sampleText('site/tidegate.toml').split(`${header}\n`)[1].split('\n\n')[0] ?? '').replace(/'(.*)'$/gm, (_, text) =>
      JSON.stringify(text),
    );
  return SampleSite.start(`listeners.tcp.bind = "127.0.0.1:1883"
    tables.readings { ${keys('[tables.readings]').replaceAll('_000', '000')}\n}
    rules.store { ${keys('[rules.store]')}\n}
    bridges.nng.req.analytics { ${keys('[bridges.nng.req.analytics]')}
      work = [{ ${keys('[[bridges.nng.req.analytics.work]]')} }] }`);
}

/** Its lines include those of standard error. */
function python(site: SampleSite, source: string, ...args: string[]): SampleProcess {
  return site.runText('.py', `import os, sqlite3; os.dup2(1, 2)\n${source}`, args);
}

/** The worker, with this line at the start of analyse(). */
const workerWith = (line: string): string =>
  sampleText('site/worker/worker.py').replace(/^def analyse.*/m, `$&\n    ${line}`);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i + 1));

async function rowsOf(site: SampleSite, columns: string): Promise<string[]> {
  // The harness has moved the sample's data/ to the folder of its sockets.
  const database = 'os.path.dirname("ipc:///tmp/x"[6:]) + "/readings.db"';
  const reader = python(site, `for row in sqlite3.connect(${database}).execute("SELECT ${columns}"): print(*row)`);
  await reader.ended;
  return reader.lines;
}

describe.skipIf(PYTHON === undefined)('the site (needs pynng)', () => {
  test('stores any payload without a worker, which then answers the numbers', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a b/t', [...BAD_PAYLOADS, ...burstOf('31\0')]);
    await site.burst('sensor/c', ['1']);
    await expect
      .poll(() => rowsOf(site, 'device, count(payload), count(value), count(time) FROM readings GROUP BY device'))
      .toEqual([`a b ${500 + BAD_PAYLOADS.length} 500 ${500 + BAD_PAYLOADS.length}`, 'c 1 1 1']);
    python(site, sampleText('site/worker/worker.py'));
    await expect
      .poll(() => results)
      .toEqual([
        ...burstOf({ topic: 'result/a b/t', text: '{"value": 31.0, "alarm": true}' }),
        { topic: 'result/c', text: '{"value": 1.0, "alarm": false}' },
      ]);
  });

  test('answers each mistake in analyse() with an error, logs each kind once, and ends at Ctrl-C', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a', numbers(6));
    const mistakes = ['None', "int('x3')", "int('x4')", '1 / 0', 'sys.exit()'];
    const worker = python(site, workerWith(`if value < 6: return eval(${JSON.stringify(mistakes)}[int(value) - 1])`));
    await expect.poll(() => results.length).toBe(6);
    const kinds = results.map(({ text }) => JSON.parse(text).error?.split(':')[0]);
    expect(kinds).toEqual(['TypeError', 'ValueError', 'ValueError', 'ZeroDivisionError', 'SystemExit', undefined]);
    worker.child.kill('SIGINT');
    await worker.ended;
    expect(worker.lines.filter((line) => line === 'failed on sensor/a')).toHaveLength(4);
  });

  test('ends a worker that hangs, and shows where', async () => {
    const site = await startSite();
    await site.burst('sensor/a', ['1']);
    const worker = python(site, workerWith('time.sleep(1e6)').replace(/(?<=^TIME_LIMIT = )\d+/m, '1'));
    expect(await worker.ended).toBe(1);
    expect(worker.lines).toContainEqual(expect.stringMatching(/ in analyse$/));
  });

  test('has a worker that says once that it cannot connect, and connects when it can', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a', ['1']);
    // The address becomes the gateway's socket during the third pause.
    const late = `${site.gateway.folder}/late`;
    const pauses = `import time; pauses = []
time.sleep = lambda _: pauses.append(1) or len(pauses) == 3 and os.symlink("ipc:///tmp/tidegate-site.ipc"[6:], "${late}")\n`;
    const worker = python(site, pauses + sampleText('site/worker/worker.py'), `ipc://${late}`);
    await expect.poll(() => results.length).toBe(1);
    await expect
      .poll(() => worker.lines)
      .toEqual([`cannot connect to ipc://${late}: Connection refused; still trying`]);
  });
});
