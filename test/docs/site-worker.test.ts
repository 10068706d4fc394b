// The worker of etc/examples/site: bad input, mistakes in analyse(), its stop, its deletions and its lock.
import { copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { BAD_PAYLOADS, burstOf, PYTHON, type SampleProcess, SampleSite, sampleText } from '../harness/samples.ts';

function startSite(): Promise<SampleSite> {
  return SampleSite.start(`listeners.tcp.bind = "127.0.0.1:1883", persistence.path = "data/site.db"
    bridges.nng.req.database { enable = true, req_url = "ipc:///tmp/tidegate-site.ipc", window = 100
      work = [{ ${/local_topic = [\s\S]*?\n\n/.exec(sampleText('site/tidegate.toml'))?.[0]} }] }`);
}

/** Runs Python in the gateway's folder. Its lines include those of standard error. */
function python(site: SampleSite, source: string, ...args: string[]): SampleProcess {
  const start = `import os, sqlite3, sys; os.chdir("${site.gateway.folder}")
sys.stderr = sys.stdout; sys.stdout.reconfigure(line_buffering=True)\n`;
  return site.runText('.py', start + source, args);
}

/** The worker, with this line at the start of analyse(). */
const workerWith = (line: string): string => sampleText('site/worker.py').replace(/^def analyse.*/m, `$&\n    ${line}`);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i + 1));

async function rowsOf(site: SampleSite, columns: string, file = 'readings.db'): Promise<string[]> {
  const reader = python(site, `for row in sqlite3.connect("${file}").execute("SELECT ${columns}"): print(*row)`);
  await reader.ended;
  return reader.lines;
}

describe.skipIf(PYTHON === undefined)('the worker of the site (needs pynng)', () => {
  test('stores any payload, and answers numbers', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a b/t', [...BAD_PAYLOADS, ...burstOf('31\0')]);
    await site.burst('sensor/c', ['1']);
    python(site, sampleText('site/worker.py'));
    await expect
      .poll(() => results)
      .toEqual([
        ...burstOf({ topic: 'result/a b/t', text: '{"value": 31.0, "alarm": true}' }),
        { topic: 'result/c', text: '{"value": 1.0, "alarm": false}' },
      ]);
    const rows = await rowsOf(site, 'device, count(*), count(value), count(time) FROM readings GROUP BY device');
    expect(rows).toEqual([`a b ${500 + BAD_PAYLOADS.length} 500 ${500 + BAD_PAYLOADS.length}`, 'c 1 1 1']);
  });

  test('outlives mistakes in analyse(), and after SIGTERM has all rows in one file', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a', numbers(6));
    const worker = python(
      site,
      workerWith('if value < 6: return eval(["None", "\'text\'", "7", "1 / 0", "sys.exit()"][int(value) - 1])'),
    );
    await expect.poll(() => results).toEqual([{ topic: 'result/a', text: '{"value": 6.0, "alarm": false}' }]);
    worker.child.kill('SIGTERM');
    expect(await worker.ended).toBe(0);
    expect(worker.lines.filter((line) => line.endsWith('on sensor/a'))).toHaveLength(5);
    copyFileSync(`${site.gateway.folder}/readings.db`, `${site.gateway.folder}/copy.db`);
    expect(await rowsOf(site, 'count(*) FROM readings', 'copy.db')).toEqual(['6']);
  });

  test('ends at a second signal while analyse() hangs', async () => {
    const site = await startSite();
    await site.burst('sensor/a', ['1']);
    const worker = python(site, workerWith('while True: print("hangs", len(stop_signals)); time.sleep(0.02)'));
    for (const count of [0, 1]) {
      await expect.poll(() => worker.lines).toContain(`hangs ${count}`);
      worker.child.kill('SIGINT');
    }
    await expect.poll(() => worker.child.signalCode).toBe('SIGINT');
  });

  test('deletes its oldest rows in steps, and never below the number to keep', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a', numbers(325));
    python(
      site,
      sampleText('site/worker.py')
        .replace(/(?<=^KEEP_ROWS = )\w+/m, '200')
        .replace(/(?<=^DELETE_ROWS = )\w+/m, '50'),
    );
    await expect.poll(() => results.length).toBe(325);
    await expect
      .poll(() => rowsOf(site, 'count(*), min(value), max(value) FROM readings'))
      .toEqual(['225 101.0 325.0']);
  });

  test('holds no lock while it analyses', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    const { folder } = site.gateway;
    await site.burst('sensor/a', numbers(2));
    python(
      site,
      workerWith('while value == 2 and not os.path.exists("go"): open("busy", "w").close(); time.sleep(0.02)'),
    );
    await expect.poll(() => existsSync(`${folder}/busy`)).toBe(true);
    const outsider = python(
      site,
      'with sqlite3.connect("readings.db", timeout=0) as d: d.execute("DELETE FROM readings")',
    );
    expect(await outsider.ended).toBe(0);
    writeFileSync(`${folder}/go`, '');
    await expect.poll(() => results.length).toBe(2);
  });

  test('says once that it cannot connect, and connects when it can', async () => {
    const site = await startSite();
    const results = await site.watch('result/#');
    await site.burst('sensor/a', ['1']);
    // The address becomes the gateway's socket during the third pause.
    const pauses = `import time; pauses = []
time.sleep = lambda _: pauses.append(1) or len(pauses) == 3 and os.symlink("ipc:///tmp/tidegate-site.ipc"[6:], "late")\n`;
    const address = `ipc://${site.gateway.folder}/late`;
    const worker = python(site, pauses + sampleText('site/worker.py'), address);
    await expect.poll(() => results.length).toBe(1);
    await expect
      .poll(() => worker.lines)
      .toEqual([`cannot connect to ${address}: Connection refused; still trying`, `connected to ${address}`]);
  });
});
