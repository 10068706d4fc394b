// Who waits behind a job of `tidegate/nng` that hangs: the other requests of its client, and another client.
import { rmSync } from 'node:fs';
import type * as nng from '../../../src/tools/library/nng/nng.ts';
import { tempFolder } from '../../harness/folders.ts';
import { poll, until } from '../../harness/wait.ts';

const COUNT = 16;

/**
 * Returns the complaints. The job hangs until they are known, and `graceMs` never passes.
 * @param event throw: a later job of its client throws. orphan: its client leaves
 */
export async function playBystanders(
  { listen, dial }: Pick<typeof nng, 'listen' | 'dial'>,
  event: 'throw' | 'orphan',
  concurrency: number,
  patienceMs = 60_000,
): Promise<string[]> {
  const folder = tempFolder();
  const rep = await listen('rep0', `ipc://${folder}/a`, { onError: () => {} });
  const [first, second] = [await dial('req0', rep.url), await dial('req0', rep.url)];
  const started: string[] = [];
  const answered: string[] = [];
  let hangs = true;
  const work = async (job: Buffer): Promise<void> => {
    if (started.push(String(job)) === 1) await until(() => !hangs);
    else if (String(job) === 'throws' && hangs) throw new Error('no');
  };
  const ask = (client: typeof first, job: string): Promise<unknown> =>
    client.request(job).then(
      () => answered.push(job),
      () => {},
    );
  void rep.serve(work, { concurrency, graceMs: 3_600_000 });
  const asked = [ask(first, 'slow')];
  await until(() => started.length === 1, 'the slow job runs');
  if (event === 'throw') asked.push(ask(first, 'throws'));
  else await first.close({ timeoutMs: 0 });
  // Its answer shows that the socket has seen the event.
  await until(() => event === 'orphan' || started.includes('throws'), 'the job has thrown');
  await second.request('ping');
  for (let i = 0; i < COUNT; i++)
    asked.push(event === 'throw' ? ask(first, `own ${i}`) : ask(second, 'slow'), ask(second, `other ${i}`));
  // One equal request may be the repeat of the orphan.
  const due = event === 'throw' ? 2 * COUNT : 2 * COUNT - 1;
  await poll(() => answered.length >= due, { patienceMs });
  const complaints = answered.length < due ? [`${answered.length} of ${due} answers while a job hangs`] : [];
  hangs = false;
  await Promise.all(asked);
  const quick = started.filter((job) => job.startsWith('o'));
  if (new Set(quick).size < quick.length) complaints.push('a quick job was repeated');
  await Promise.all([first, second, rep].map((socket) => socket.close({ timeoutMs: 0 })));
  rmSync(folder, { recursive: true });
  return complaints;
}
