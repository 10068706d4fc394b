// The process of process.c on `tidegate/nng`, with the same arguments. It prints what its own function has finished.
// As a worker it runs several jobs at once, and some of them throw at their first attempt. SIGTERM closes its socket.
import { setTimeout as sleep } from 'node:timers/promises';
import { dial, listen, type NngSocket } from '../../../src/tools/library/nng/nng.ts';

const [pattern, mode, url, workMs, answers] = process.argv.slice(2);
const open = mode === 'dial' ? dial : listen;
const socket = (await open(pattern as 'pair0', url, { onError: () => {} })) as NngSocket<'pair0'> & NngSocket<'rep0'>;
const thrown = new Set<number>();
process.once('SIGTERM', () => void socket.close());

async function work(frame: Buffer): Promise<string> {
  const number = Number(String(frame));
  if (pattern === 'rep0' && number % 25 === 7 && !thrown.has(number)) {
    thrown.add(number);
    throw new Error('the database is locked');
  }
  if (workMs !== '0') await sleep(Number(workMs));
  console.log(String(number));
  return String(number);
}

if (pattern === 'rep0') await socket.serve(work, { concurrency: 8 });
else if (pattern === 'push0') for (let count = 0; ; count++) await socket.send(await sleep(Number(workMs), `${count}`));
else
  for await (const frame of socket) {
    const answer = await work(frame);
    // A socket that is closing refuses the answer.
    if (answers === '1') await socket.send(answer).catch(() => {});
  }
